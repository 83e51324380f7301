/**
 * The objects that a cluster has without an add-on. Missing ones are created; existing ones are never
 * modified.
 */
import { admissionFailureHeader } from '../../lib/api/admissionregistration/admission-failure.ts'
import type { Status } from '../../lib/api/types.ts'
import { type ClusterFile, isWorker } from '../definition/cluster-file.ts'
import type { AdminRequest } from './admin-requests.ts'

interface Addon {
  /** The collection's URL path. */
  readonly path: string
  /** An optional object is created only while the cluster starts, and the cluster is Ready without it. */
  readonly isOptional?: boolean
  readonly object: Readonly<Record<string, unknown>> & {
    readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> }
  }
}

export function addonsOf(cluster: ClusterFile): readonly Addon[] {
  if (cluster.network === undefined || isWorker(cluster)) return []
  return [dnsService(cluster.network.dnsAddress), ...(cluster.machine ? [] : [registryHosting])]
}

/** @throws Error if an object is missing and cannot be created */
export async function ensureAddons(
  request: AdminRequest,
  cluster: ClusterFile,
  { isStarting = false } = {},
): Promise<void> {
  for (const { path, object, isOptional } of addonsOf(cluster)) {
    if (isOptional && !isStarting) continue
    const { name } = object.metadata
    // Check for the object first. Creating a Service that exists would be refused for its address, and not as
    // a duplicate.
    if ((await request('GET', `${path}/${name}`)).status === 200) continue
    const { status, text, headers } = await request('POST', path, object)
    // A conflict means that another machine was faster, and "already allocated" that the user's own DNS
    // Service has the address. As in Kubernetes, only the message distinguishes an allocated address from an
    // invalid one.
    if (status === 201 || status === 409 || text.includes('already allocated')) continue
    const { message = `${status}`, reason }: Status = text.startsWith('{') ? JSON.parse(text) : {}
    // A webhook can deny with any code, so only the transient failures can be listed.
    const isTransient = [401, 404, 429].includes(status) || status > 500 || reason === 'InternalError'
    const isFinal = !isTransient || admissionFailureHeader in headers
    if (!isOptional || !isFinal) throw new AddonRefused(`${name} was refused: ${message}`, isFinal)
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
  /** The cluster's own policies refuse the object, so waiting does not help. */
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
