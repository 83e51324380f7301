/** Creates add-on objects at every start, once the API is ready. Existing objects are never modified. */
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import type { TlsIdentity } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { fetchText } from '../health/http-text.ts'

interface Addon {
  /** The collection's URL path. */
  readonly path: string
  readonly object: Readonly<Record<string, unknown>> & {
    readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> }
  }
}

/** Generous, because a dozen processes start at the same time. */
const timeoutMs = 20_000
const retryMs = 100
const created = 201
const alreadyExists = 409

export function addonsOf({ network }: ClusterFile): readonly Addon[] {
  return network === undefined ? [] : [dnsService(network.dnsAddress)]
}

/** Returns one message per object that could not be created. Never throws. */
export async function writeAddons(
  platform: Pick<Platform, 'clock' | 'network'>,
  cluster: ClusterFile,
  adminTls: TlsIdentity,
): Promise<readonly string[]> {
  const client = platform.network.httpClient({ tls: adminTls, connectTimeoutMs: timeoutMs })
  const deadlineMs = platform.clock.monotonicMs() + timeoutMs
  const write = async (addon: Addon): Promise<string | undefined> => {
    const { path, object } = addon
    const name = `${path}/${object.metadata.name}`
    try {
      const { status, text } = await fetchText(platform, client, {
        method: 'POST',
        url: `${endpointOf(cluster)}${path}`,
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(object),
        timeoutMs,
      })
      return status === created || status === alreadyExists ? undefined : `${name} was refused: ${text}`
    } catch (error) {
      // A retry is safe: a duplicate gets 409.
      if (platform.clock.monotonicMs() > deadlineMs)
        return `${name} could not be written: ${messageOf(error)}`
      await sleep(platform.clock, retryMs)
      return write(addon)
    }
  }
  const problems = await Promise.all(addonsOf(cluster).map(write))
  client.close()
  return problems.filter((problem) => problem !== undefined)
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
