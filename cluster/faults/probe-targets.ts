/** What the probes of `faults/progress/` send their work to in a cluster of real processes. */
import { httpProbeClient } from '../../faults/progress/probe-client.ts'
import type { ProgressTarget } from '../../faults/progress/progress-probe.ts'
import { writeTimeoutMs } from '../../faults/progress/write-probe.ts'
import type { Platform } from '../../platform/platform.ts'
import { prefixEnd } from '../../store/client/index.ts'
import { processesOfKind } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { fetchText } from '../../platform/http-text.ts'
import type { FoundCluster } from '../directory/location.ts'
import { clusterIdentity } from '../pki/identities.ts'
import { openStoreOf } from '../store/open-store.ts'
import type { StoredWrite } from '../../faults/progress/write-record.ts'

/** After this, the probe's few keys are left behind. */
const cleanUpTimeoutMs = 3_000

export interface ProbeTarget {
  /** Resolves when the write is acknowledged. */
  write(sequence: number, signal: AbortSignal): Promise<void>
  /** Reads all writes of this run from the leader. */
  readBack(): Promise<readonly StoredWrite[]>
  /** Removes what was written. */
  close(): Promise<void>
}

/**
 * Each write has its own key under `/skedia/probe/<run>/`, so the key's version counts how often it was
 * applied.
 */
export function storeTarget(platform: Platform, found: FoundCluster, run: string): ProbeTarget {
  const encode = (text: string) => new TextEncoder().encode(text)
  const prefix = `/skedia/probe/${run}/`
  const range = { key: encode(prefix), rangeEnd: prefixEnd(encode(prefix)) }
  const client = openStoreOf(platform, found)
  return {
    write: async (sequence, signal) => {
      const put = { type: 'put' as const, key: encode(`${prefix}${sequence}`), value: encode(`${sequence}`) }
      await client.txn({ compare: [], success: [put], failure: [] }, { timeoutMs: writeTimeoutMs, signal })
    },
    readBack: async () => {
      const { kvs } = await client.range(range, { timeoutMs: writeTimeoutMs })
      return kvs.map((kv) => ({ sequence: Number(new TextDecoder().decode(kv.value)), version: kv.version }))
    },
    close: async () => {
      try {
        await client.txn(
          { compare: [], success: [{ type: 'delete', ...range }], failure: [] },
          { timeoutMs: cleanUpTimeoutMs },
        )
      } finally {
        await client.close()
      }
    },
  }
}

/** Each write creates a ConfigMap in kube-system. */
export function apiTarget(platform: Platform, found: FoundCluster, run: string): ProbeTarget {
  const client = platform.network.httpClient({
    tls: clusterIdentity(platform.files, found.dir, 'admin'),
    // A shorter timeout would abandon the handshakes of a slow apiserver, and give it new ones.
    connectTimeoutMs: writeTimeoutMs,
  })
  const url = `${endpointOf(found.cluster)}/api/v1/namespaces/kube-system/configmaps`
  const label = `skedia.local/probe=${run}`
  const call = async (method: string, suffix: string, body: unknown, signal?: AbortSignal) => {
    const response = await fetchText(platform, client, {
      method,
      url: `${url}${suffix}`,
      headers: { 'content-type': 'application/json', accept: 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      timeoutMs: writeTimeoutMs,
      signal,
    })
    if (response.status >= 300)
      throw new Error(`${method} configmaps: ${response.status} ${response.text.slice(0, 300)}`)
    return response.text
  }
  return {
    write: async (sequence, signal) => {
      const metadata = { name: `probe-${run}-${sequence}`, labels: { 'skedia.local/probe': run } }
      await call('POST', '', { apiVersion: 'v1', kind: 'ConfigMap', metadata }, signal)
    },
    readBack: async () => {
      const list: unknown = JSON.parse(
        await call('GET', `?labelSelector=${encodeURIComponent(label)}`, undefined),
      )
      return namesIn(list).map((name) => ({
        sequence: Number(name.slice(name.lastIndexOf('-') + 1)),
        version: 1,
      }))
    },
    close: async () => {
      try {
        await call('DELETE', `?labelSelector=${encodeURIComponent(label)}`, undefined)
      } finally {
        client.close()
      }
    },
  }
}

function namesIn(list: unknown): readonly string[] {
  if (typeof list !== 'object' || list === null || !('items' in list) || !Array.isArray(list.items)) return []
  return list.items.flatMap((item: unknown) => {
    if (typeof item !== 'object' || item === null || !('metadata' in item)) return []
    const { metadata } = item
    if (typeof metadata !== 'object' || metadata === null || !('name' in metadata)) return []
    return typeof metadata.name === 'string' ? [metadata.name] : []
  })
}

/** Through the load balancer, with enough connections to have one to each apiserver. */
export function progressTargetOf(
  { files, network }: Pick<Platform, 'files' | 'network'>,
  { cluster, dir }: FoundCluster,
): ProgressTarget {
  const connections = processesOfKind(cluster, 'apiserver').length + 1
  const tls = clusterIdentity(files, dir, 'admin')
  return { connect: () => httpProbeClient(network, endpointOf(cluster), tls), connections }
}
