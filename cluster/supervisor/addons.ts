/**
 * The objects that a cluster has without an add-on. Missing ones are created; existing ones are never
 * modified.
 */
import { admissionFailureHeader } from '../../api/admissionregistration/admission-failure.ts'
import type { Status } from '../../api/types.ts'
import type { Platform } from '../../platform/platform.ts'
import { type ClusterFile, isWorker } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import type { FoundCluster } from '../directory/location.ts'
import { fetchText } from '../../platform/http-text.ts'
import { clusterIdentity } from '../pki/identities.ts'

interface Addon {
  /** The collection's URL path. */
  readonly path: string
  /** It is created only while the cluster starts, and the cluster is Ready without it. */
  readonly isOptional?: boolean
  readonly object: Readonly<Record<string, unknown>> & {
    readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> }
  }
}

const timeoutMs = 30_000

export function addonsOf(cluster: ClusterFile): readonly Addon[] {
  if (cluster.network === undefined || isWorker(cluster)) return []
  return [dnsService(cluster.network.dnsAddress), ...(cluster.machine ? [] : [registryHosting])]
}

/** @throws Error if an object is missing and cannot be created */
export async function ensureAddons(
  platform: Pick<Platform, 'clock' | 'files' | 'network'>,
  { cluster, dir }: FoundCluster,
  signal: AbortSignal,
  { isStarting = false } = {},
): Promise<void> {
  const addons = addonsOf(cluster).filter(({ isOptional }) => isStarting || !isOptional)
  if (addons.length === 0) return
  const tls = clusterIdentity(platform.files, dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: timeoutMs })
  const ensure = async ({ path, object, isOptional }: Addon): Promise<void> => {
    const [url, { name }] = [endpointOf(cluster) + path, object.metadata]
    // A duplicate Service would be refused for its address, before its name is checked.
    if ((await fetchText(platform, client, { url: `${url}/${name}`, timeoutMs, signal })).status === 200)
      return
    const headers = { 'content-type': 'application/json' }
    const request = { method: 'POST', url, headers, body: JSON.stringify(object), timeoutMs, signal }
    const { status, text, headers: received } = await fetchText(platform, client, request)
    // Another machine was faster, or the user's own DNS Service has the address. As in Kubernetes, only the
    // message tells a taken address from another invalid one.
    if (status === 201 || status === 409 || text.includes('already allocated')) return
    const { message = `${status}`, reason }: Status = text.startsWith('{') ? JSON.parse(text) : {}
    // A webhook can deny with any code, so the list is of the failures that pass.
    const isTransient = [401, 404, 429].includes(status) || status > 500 || reason === 'InternalError'
    const isFinal = !isTransient || admissionFailureHeader in received
    if (!isOptional || !isFinal) throw new AddonRefused(`${name} was refused: ${message}`, isFinal)
  }
  try {
    for (const addon of addons) await ensure(addon)
  } finally {
    client.close()
  }
}

/** Tells Tilt, Skaffold and other tools where to push images (KEP-1755). */
const registryHosting: Addon = {
  path: '/api/v1/namespaces/kube-public/configmaps',
  isOptional: true,
  object: {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'local-registry-hosting' },
    data: { 'localRegistryHosting.v1': 'host: "localhost:5000"\n' },
  },
}

export class AddonRefused extends Error {
  /** The cluster's own policies refuse it, so waiting does not help. */
  readonly isFinal: boolean
  constructor(message: string, isFinal: boolean) {
    super(message)
    this.name = 'AddonRefused'
    this.isFinal = isFinal
  }
}

/**
 * The kube-dns Service, as kubeadm and CoreDNS define it. Each node serves its address until pods match its
 * selector.
 */
function dnsService(clusterIP: string): Addon {
  return {
    path: '/api/v1/namespaces/kube-system/services',
    object: {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: {
        name: 'kube-dns',
        labels: {
          'k8s-app': 'kube-dns',
          'kubernetes.io/cluster-service': 'true',
          'kubernetes.io/name': 'CoreDNS',
        },
      },
      spec: {
        selector: { 'k8s-app': 'kube-dns' },
        clusterIP,
        ports: [
          { name: 'dns', port: 53, protocol: 'UDP' },
          { name: 'dns-tcp', port: 53, protocol: 'TCP' },
        ],
      },
    },
  }
}
