/** Connects the probes of `lib/faults/progress/` to a cluster of real processes. */
import type { ConfigMap } from '../../../lib/api/types.ts'
import { httpProbeClient } from '../../../lib/faults/progress/probe-client.ts'
import type { ProgressOptions } from '../../../lib/faults/progress/progress-probe.ts'
import { WriteProbe, writeTimeoutMs } from '../../../lib/faults/progress/write-probe.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { prefixEnd } from '../../../store/client/index.ts'
import { processesOfKind } from '../../definition/cluster-file.ts'
import { endpointOf } from '../../definition/configuration.ts'
import { fetchText } from '../../../lib/platform/connections/http-text.ts'
import type { FoundCluster } from '../../state/directory/location.ts'
import { clusterIdentity } from '../../state/pki/identities.ts'
import { openStoreOf } from '../../state/store/open-store.ts'
import type { StoredWrite } from '../../../lib/faults/progress/write-record.ts'
import { putSequence, storedWritesOf } from '../../state/store/sequence-writes.ts'

/** If the store does not delete the probe's few keys within this time, they are left behind. */
const cleanUpTimeoutMs = 3_000

export interface ProbeWriter {
  readonly probe: WriteProbe
  /** Reads all writes of this run from the leader. */
  readBack(): Promise<readonly StoredWrite[]>
  /** Removes what was written. */
  close(): Promise<unknown>
}

/** The writer's keys are below `/skedia/probe/<run>/`. */
export function storeWriter(platform: Platform, found: FoundCluster, run: string): ProbeWriter {
  const prefix = `/skedia/probe/${run}/`
  const key = new TextEncoder().encode(prefix)
  const range = { key, rangeEnd: prefixEnd(key) }
  const client = openStoreOf(platform, found)
  return {
    probe: new WriteProbe(platform.clock, { inFlightMax: 250, backoffAfter: 50 }, (sequence, signal) =>
      putSequence(client, `${prefix}${sequence}`, sequence, { timeoutMs: writeTimeoutMs, signal }),
    ),
    readBack: async () => storedWritesOf(await client.range(range, { timeoutMs: writeTimeoutMs })),
    close: () =>
      client
        .txn(
          { compare: [], success: [{ type: 'delete', ...range }], failure: [] },
          { timeoutMs: cleanUpTimeoutMs },
        )
        .finally(() => client.close()),
  }
}

/** Each write creates a ConfigMap in kube-system. */
export function apiWriter(platform: Platform, found: FoundCluster, run: string): ProbeWriter {
  const client = platform.network.httpClient({
    tls: clusterIdentity(platform.files, found.dir, 'admin'),
    // A shorter timeout would abandon the handshakes of a slow apiserver, and give it new ones.
    connectTimeoutMs: writeTimeoutMs,
  })
  const url = `${endpointOf(found.cluster)}/api/v1/namespaces/kube-system/configmaps`
  const ownOnly = `?labelSelector=${encodeURIComponent(`skedia.local/probe=${run}`)}`
  const call = async (method: string, suffix: string, body?: unknown, signal?: AbortSignal) => {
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
    // Each concurrent write opens a connection, and costs the server a TLS handshake.
    probe: new WriteProbe(platform.clock, { inFlightMax: 16, backoffAfter: 4 }, (sequence, signal) => {
      const metadata = { name: `probe-${run}-${sequence}`, labels: { 'skedia.local/probe': run } }
      return call('POST', '', { apiVersion: 'v1', kind: 'ConfigMap', metadata }, signal)
    }),
    readBack: async () => {
      const { items }: { items: readonly ConfigMap[] } = JSON.parse(await call('GET', ownOnly))
      return items.map(({ metadata }) => ({
        sequence: Number(metadata?.name?.split('-').at(-1)),
        version: 1,
      }))
    },
    close: () => call('DELETE', ownOnly).finally(() => client.close()),
  }
}

/** The probe goes through the load balancer, with enough connections to have one to each apiserver. */
export function progressOptionsOf(
  { files, network }: Pick<Platform, 'files' | 'network'>,
  { cluster, dir }: FoundCluster,
): ProgressOptions {
  const connections = processesOfKind(cluster, 'apiserver').length + 1
  const tls = clusterIdentity(files, dir, 'admin')
  return { connect: () => httpProbeClient(network, endpointOf(cluster), tls), connections }
}
