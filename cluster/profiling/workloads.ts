/**
 * The built-in load of `skedia profile`. It is safe on a cluster in use: it writes only under its own key
 * prefix or namespace, and its pods can never be scheduled.
 */
import { sleep } from '../../platform/clock.ts'
import { formatAddress } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { prefixEnd } from '../../store/client/index.ts'
import { type ProcessKind, type ProcessSpec, portOf } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import { openStoreOf } from '../faults/probe-targets.ts'
import { fetchText } from '../health/http-text.ts'
import type { FoundCluster } from '../directory/location.ts'
import { clusterIdentity } from '../pki/identities.ts'

export interface Workload {
  readonly description: string
  /** Performs operation number `sequence`. */
  run(sequence: number): Promise<unknown>
  /** Deletes everything that was written. */
  close(): Promise<void>
}

interface Api {
  call(method: string, path: string, body?: unknown): Promise<string>
  /** Polls an object until its JSON contains `text`. */
  waitFor(path: string, text: string): Promise<void>
}

interface ApiScenario {
  readonly description: string
  run(api: Api, namespace: string, name: string): Promise<void>
}

const timeoutMs = 30_000
const pollMs = 100
const keyCount = 1_000
const valueBytes = 256

/** Returns undefined if there is no built-in load for this kind of process. */
export async function openWorkload(
  platform: Platform,
  found: FoundCluster,
  spec: ProcessSpec,
): Promise<Workload | undefined> {
  const id = `skedia-profile-${platform.random.int(1_000_000_000)}`
  if (spec.kind === 'store') return openPuts(platform, found, id)
  const scenario = apiScenarios[spec.kind]
  if (scenario === undefined) return undefined
  const api = openApi(platform, found, spec)
  await api.call('POST', '/api/v1/namespaces', { metadata: { name: id } })
  return {
    description: scenario.description,
    run: (sequence) => scenario.run(api, id, `load-${sequence}`),
    close: async () => {
      await api.call('DELETE', `/api/v1/namespaces/${id}`).finally(api.close)
    },
  }
}

function openPuts(platform: Platform, found: FoundCluster, id: string): Workload {
  const store = openStoreOf(platform, found)
  const encoder = new TextEncoder()
  const keyOf = (suffix: string | number): Uint8Array => encoder.encode(`/skedia/profile/${id}/${suffix}`)
  const value = new Uint8Array(valueBytes)
  return {
    description: `putting ${valueBytes}-byte values`,
    run: (sequence) => {
      const put = { type: 'put' as const, key: keyOf(sequence % keyCount), value }
      return store.txn({ compare: [], success: [put], failure: [] }, { timeoutMs })
    },
    close: async () => {
      const deletion = { type: 'delete' as const, key: keyOf(''), rangeEnd: prefixEnd(keyOf('')) }
      await store
        .txn({ compare: [], success: [deletion], failure: [] }, { timeoutMs })
        .finally(() => store.close())
    },
  }
}

function openApi(platform: Platform, found: FoundCluster, spec: ProcessSpec): Api & { close(): void } {
  const server =
    spec.kind === 'apiserver'
      ? `https://${formatAddress({ host: spec.host, port: portOf(spec, 'secure') })}`
      : endpointOf(found.cluster)
  const tls = clusterIdentity(platform.files, found.dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: timeoutMs })
  const call: Api['call'] = async (method, path, body) => {
    const { status, text } = await fetchText(platform, client, {
      method,
      url: server + path,
      headers: { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' },
      body: JSON.stringify(body),
      timeoutMs,
    })
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${text.slice(0, 300)}`)
    return text
  }
  const waitFor: Api['waitFor'] = async (path, text) => {
    const deadlineMs = platform.clock.monotonicMs() + timeoutMs
    while (!(await call('GET', path)).includes(text)) {
      if (platform.clock.monotonicMs() > deadlineMs)
        throw new Error(`timed out waiting for ${text} in ${path}`)
      await sleep(platform.clock, pollMs)
    }
  }
  return { call, waitFor, close: () => client.close() }
}

const unschedulableSpec = {
  containers: [{ name: 'main', image: 'skedia.local/web:1', resources: { requests: { cpu: '1M' } } }],
}

const apiScenarios: Partial<Record<ProcessKind, ApiScenario>> = {
  apiserver: {
    description: 'creating, reading, patching and deleting ConfigMaps',
    run: async (api, namespace, name) => {
      const path = `/api/v1/namespaces/${namespace}/configmaps`
      await api.call('POST', path, { metadata: { name }, data: { value: 'x'.repeat(valueBytes) } })
      await api.call('GET', `${path}/${name}`)
      await api.call('PATCH', `${path}/${name}`, { data: { patched: 'true' } })
      await api.call('DELETE', `${path}/${name}`)
    },
  },
  'controller-manager': {
    description: 'creating and deleting Deployments',
    run: async (api, namespace, name) => {
      const path = `/apis/apps/v1/namespaces/${namespace}/deployments`
      const labels = { app: name }
      const template = { metadata: { labels }, spec: { ...unschedulableSpec, schedulerName: namespace } }
      await api.call('POST', path, {
        metadata: { name },
        spec: { selector: { matchLabels: labels }, template },
      })
      await api.waitFor(`${path}/${name}`, '"updatedReplicas":1')
      await api.call('DELETE', `${path}/${name}`)
    },
  },
  scheduler: {
    description: 'creating and deleting pods that fit no node',
    run: async (api, namespace, name) => {
      const path = `/api/v1/namespaces/${namespace}/pods`
      await api.waitFor(`/api/v1/namespaces/${namespace}/serviceaccounts`, '"name":"default"')
      await api.call('POST', path, { metadata: { name }, spec: unschedulableSpec })
      await api.waitFor(`${path}/${name}`, '"PodScheduled"')
      await api.call('DELETE', `${path}/${name}`)
    },
  },
}
