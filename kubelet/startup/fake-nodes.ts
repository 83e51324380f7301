/**
 * Many simulated nodes in one process. `--kubeconfig` names a directory of credentials:
 *
 * - With `fake.kubeconfig` and `fake-server.crt`, all nodes share those and a few connections, and
 *   impersonate their own users. Certificates and handshakes would otherwise take half of their start time.
 * - Without, node N has `fake-N.kubeconfig`, `fake-N-server.crt` and a connection of its own.
 */
import { createInformers, EventCorrelator } from '../../lib/client/index.ts'
import { createFakeNodeHost, type KubeletConfig, startKubelet } from '../index.ts'
import { coalescingClock, sleep } from '../../lib/platform/clock.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { HttpClient, TlsIdentity } from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { type ApiAccess, clientFromSettings, readApiAccess } from '../../lib/component/api-access.ts'
import { samplingPeriodMsDefault } from '../kubelet-config.ts'
import type { KubeletFlags } from './flags.ts'

/** Hundreds of simultaneous starts in one process would all time out. */
const startsMax = 32
/** Bounds the responses that one event loop iteration handles, so that all nodes renew their Leases. */
const requestsMax = 128
/** Likewise for watch events. Otherwise the response to a renewal waits while thousands of pods start. */
const watchReadsMax = 16
/**
 * After a pause of the process, all nodes renew their Leases at once. An apiserver would refuse most of them,
 * and an unlucky node would become NotReady during its backoff. So they wait here, in order.
 */
const renewalsMax = 800
/** Each node has two watches, and an apiserver allows 1,000 streams per connection. */
const nodesPerConnection = 100

/**
 * The process samples at most this many nodes in a second. A fake machine's usage never changes, and sampling
 * thousands of them every 10 s would delay their heartbeats.
 */
const samplesPerSecond = 100

interface Credentials {
  readonly access: ApiAccess
  readonly serverTls: TlsIdentity
}

/** `readServerTls` takes the path of a certificate and its key, without their extensions. */
export async function startFakeNodes(
  platform: Platform,
  flags: KubeletFlags,
  common: Omit<KubeletConfig, 'client' | 'serverTls'>,
  readServerTls: (prefix: string) => TlsIdentity,
): Promise<Component> {
  const read = async (name: string): Promise<Credentials> => ({
    access: await readApiAccess(platform.files, {
      ...flags,
      kubeconfig: `${flags.kubeconfig}/${name}.kubeconfig`,
    }),
    serverTls: readServerTls(`${flags.kubeconfig}/${name}-server`),
  })
  const shared = platform.files.exists(`${flags.kubeconfig}/fake.kubeconfig`) ? await read('fake') : undefined
  const connections: HttpClient[] = []
  const starting = new Semaphore(startsMax)
  const sharedInFlight = new Semaphore(requestsMax)
  const reading = new Semaphore(watchReadsMax)
  // A watch event also waits behind the queued requests. Otherwise pods would start faster than their
  // statuses can be written, and the backlog would fill the heap.
  const nextTurn = (): Promise<void> => reading.run(() => sharedInFlight.run(() => sleep(platform.clock, 0)))
  const connect = async (index: number): Promise<Pick<KubeletConfig, 'client' | 'serverTls'>> => {
    const { access, serverTls } = shared ?? (await read(nameOf(index)))
    const options = { tls: access.context.tls, connectTimeoutMs: deadlinesMs.handshake, prefersHttp2: true }
    const at = shared ? Math.floor(index / nodesPerConnection) : index
    const connection = (connections[at] ??= pacingWatches(platform.network.httpClient(options), nextTurn))
    const http = shared ? impersonating(connection, nameOf(index)) : connection
    // The client can probe the apiserver rarely, because the Lease renewal every 10 s already shows whether
    // the apiserver is alive.
    const tuning = { http, inFlightMax: 1, sharedInFlight, probeAfterMs: 60_000, isEager: false }
    return {
      client: clientFromSettings(platformOf(platform, index), access, 'skedia-kubelet', tuning),
      serverTls,
    }
  }
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const { client } = await connect(0)
  const informers = createInformers(platform, client, tasks)
  informers.start()
  const count = flags.fakeNodes ?? 0
  const config = {
    ...common,
    shared: {
      informers,
      eventCorrelator: new EventCorrelator(platform.clock),
      rootCaReads: new Map(),
      renewals: new Semaphore(renewalsMax),
    },
    samplingPeriodMs: Math.max(samplingPeriodMsDefault, (count / samplesPerSecond) * 1000),
  }
  const started = await Promise.all(
    Array.from({ length: count }, (_, index) =>
      starting.run(async () => startNode(platform, index, { ...config, ...(await connect(index)) })),
    ),
  )
  return {
    close: async () => {
      await Promise.all([...started, tasks].map((one) => one.close()))
      for (const one of [client, ...connections]) one.close()
    },
  }
}

function nameOf(index: number): string {
  return `fake-${index + 1}`
}

/**
 * Gives a node its own random stream, because with a shared one all nodes would pick the same apiserver and
 * retry at the same time. Their timers are coalesced to whole seconds, so that the store commits the
 * heartbeats in a few batches.
 */
function platformOf(platform: Platform, index: number): Platform {
  return {
    ...platform,
    clock: coalescingClock(platform.clock, 1000),
    random: platform.random.fork(`node/${index}`),
  }
}

function pacingWatches(http: HttpClient, nextTurn: () => Promise<void>): HttpClient {
  const request: HttpClient['request'] = async (call) => {
    const response = await http.request(call)
    if (!call.url.includes('watch=true')) return response
    const { body } = response
    return { ...response, body: { read: () => body.read().finally(nextTurn), cancel: () => body.cancel() } }
  }
  return { ...http, request }
}

function impersonating(http: HttpClient, nodeName: string): HttpClient {
  const user = { 'impersonate-user': `system:node:${nodeName}`, 'impersonate-group': 'system:nodes' }
  return { ...http, request: (call) => http.request({ ...call, headers: { ...call.headers, ...user } }) }
}

/** Resolves when the node has registered, or after two seconds. */
async function startNode(platform: Platform, index: number, config: KubeletConfig): Promise<Component> {
  const own = platformOf(platform, index)
  const nodeName = nameOf(index)
  const podCidr = `10.${200 + Math.floor(index / 256)}.${index % 256}.0/24`
  const running = await startKubelet(
    own,
    {
      ...config,
      nodeName,
      podCidr,
      rootDir: `${config.rootDir}/${nodeName}`,
      port: 0,
      pendingStatusDelayMs: 3_000,
      syncPeriodMs: 300_000,
      skipsTokens: true,
      parksPlainPods: true,
    },
    createFakeNodeHost(own, { podCidr }),
  )
  for (let polls = 0; polls < 20 && !running.isRegistered(); polls += 1) await sleep(platform.clock, 100)
  return { close: () => running.close().then(() => config.client.close()) }
}
