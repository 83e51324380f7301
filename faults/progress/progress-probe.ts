/**
 * Measures whether a cluster does its work: a write, its watch event, the scaling of a Deployment, and the
 * binding of a pod. It works in a namespace of its own, and starts no container.
 *
 * Like client-go, it keeps each HTTP/2 connection until the other side closes it. Skedia's own client would
 * leave a failed apiserver sooner, and so hide what other clients suffer.
 */
import { type Clock, sleep, withDeadline } from '../../platform/clock.ts'
import { messageOf } from '../../platform/assert.ts'
import { toHex } from '../../platform/hex.ts'
import type { HttpClient, TlsIdentity } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { stretched } from '../../platform/slowdown.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import type { ConfigMap, Deployment, Pod } from '../../api/types.ts'
import { fetchText, readWatch } from '../../platform/http-text.ts'
import { describeGap, type Gap, type ProgressKind, progressKinds, ProgressRecord } from './progress-record.ts'
import { writeTimeoutMs } from './write-probe.ts'

export interface ProgressTarget {
  readonly url: string
  readonly tls: Partial<TlsIdentity>
  /** Each has its own writes and watch, and the worst one counts. */
  readonly connections: number
  readonly kinds?: readonly ProgressKind[]
}

type ProbePlatform = Pick<Platform, 'clock' | 'network' | 'random'>

/** The pause between two attempts, and therefore the resolution of a gap. */
const stepMs = 50

export class ProgressProbe {
  readonly namespace: string
  readonly #platform: ProbePlatform
  readonly #clock: Clock
  readonly #target: ProgressTarget
  readonly #record = new ProgressRecord()
  readonly #tasks = new TaskGroup(() => {})
  readonly #clients = new Map<number, HttpClient>()
  readonly #core: string
  #hasBound = false
  #lostWrites = 0

  constructor(platform: ProbePlatform, target: ProgressTarget) {
    this.namespace = `skedia-probe-${toHex(platform.random.bytes(4))}`
    this.#platform = platform
    this.#clock = stretched(platform.clock)
    this.#target = target
    this.#core = `/api/v1/namespaces/${this.namespace}`
  }

  /** Acknowledged writes that a later response did not contain. */
  get lostWrites(): number {
    return this.#lostWrites
  }

  /** Creates the namespace and starts all loops. Call `close` even if this fails. @throws Error */
  async start(): Promise<void> {
    const { kinds = progressKinds, connections } = this.#target
    await this.#call(0, 'POST /api/v1/namespaces', { metadata: { name: this.namespace } })
    await this.#call(0, `POST ${this.#core}/serviceaccounts`, { metadata: { name: 'probe' } })
    for (let lane = 0; kinds.includes('write') && lane < connections; lane += 1) await this.#startWrites(lane)
    if (kinds.includes('scale')) await this.#startScaling()
    if (kinds.includes('bind')) this.#repeat('bind', () => this.#bind(connections - 1))
  }

  /** For each kind, the longest time without progress since `sinceMs`, on the monotonic clock. */
  gaps(sinceMs: number): readonly Gap[] {
    return this.#record.gaps(sinceMs, this.#clock.monotonicMs())
  }

  /** Waits until each kind has finished work that began after `sinceMs`. Returns those that have not. */
  async awaitProgress(sinceMs: number, timeoutMs: number, parent?: AbortSignal): Promise<readonly Gap[]> {
    const stalled = () => this.gaps(sinceMs).filter(({ resumedMs }) => resumedMs === undefined)
    await withDeadline(
      { clock: this.#clock, timeoutMs, parent, attempted: 'wait for progress' },
      async (signal) => {
        while (!signal.aborted && stalled().length > 0) await sleep(this.#platform.clock, stepMs)
      },
    )
    return stalled()
  }

  /** For a cluster that has no fault. @throws Error if some work does not go on */
  async requireProgress(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const stalled = await this.awaitProgress(this.#clock.monotonicMs(), timeoutMs, signal)
    signal?.throwIfAborted()
    if (stalled.length > 0)
      throw new Error(`without a fault, there was ${stalled.map(describeGap).join(', ')}`)
  }

  /** After a failover all connections go to the survivors. This spreads them again. */
  reconnect(): void {
    for (const client of this.#clients.values()) client.close()
    this.#clients.clear()
  }

  /** Ends the loops, and leaves the namespace. */
  async stop(): Promise<void> {
    const closing = this.#tasks.close()
    this.reconnect()
    await closing
    this.reconnect()
  }

  /** Returns when the namespace is gone, which needs a controller-manager. @throws Error if it remains */
  async close(): Promise<void> {
    await this.stop()
    const attempted = `delete the namespace ${this.namespace}`
    await withDeadline({ clock: this.#clock, timeoutMs: writeTimeoutMs, attempted }, async (signal) => {
      const send = (request: string) => this.#send(0, request, undefined, signal)
      await send(`DELETE /apis/apps/v1/namespaces/${this.namespace}/deployments/scaled`)
      await send(`DELETE ${this.#core}/pods`)
      await send(`DELETE ${this.#core}`)
      while ((await send(`GET ${this.#core}`)).status !== 404) await sleep(this.#clock, stepMs, signal)
    }).finally(() => this.reconnect())
  }

  /** `attempt` may report progress itself, with the time at which that work began. */
  #repeat(kind: ProgressKind, attempt: (done: (startMs: number) => void) => Promise<void>): void {
    const track = this.#record.add(kind)
    const succeed = (startMs: number) => track.succeed(startMs, this.#clock.monotonicMs())
    this.#tasks.run(kind, async (signal) => {
      for (; ; await sleep(this.#clock, stepMs, signal)) {
        const startMs = this.#clock.monotonicMs()
        await attempt(succeed).then(
          () => succeed(startMs),
          (error: unknown) => track.fail(messageOf(error)),
        )
      }
    })
  }

  async #startWrites(lane: number): Promise<void> {
    const [maps, name] = [`${this.#core}/configmaps`, `written-${lane}`]
    let { metadata } = await this.#call<ConfigMap>(lane, `POST ${maps}`, { metadata: { name } })
    // Each write adds a key. The next response must contain it, and the write after that removes it.
    let acknowledged: readonly string[] = []
    this.#repeat('write', async () => {
      const sentMs = `${this.#clock.monotonicMs()}`
      const [last, checked = 'none'] = acknowledged
      const { data } = await this.#call<ConfigMap>(lane, `PATCH ${maps}/${name}`, {
        data: { sentMs, [sentMs]: '', [checked]: null },
      })
      if (last !== undefined && data?.[last] === undefined) this.#lostWrites += 1
      acknowledged = [sentMs, ...acknowledged.slice(0, 1)]
    })
    this.#repeat('watch', async (done) => {
      const query = `watch=1&fieldSelector=metadata.name%3D${name}&resourceVersion=${metadata?.resourceVersion ?? ''}`
      const url = `${this.#target.url}${maps}?${query}`
      const { status, body } = await this.#client(lane).request({
        method: 'GET',
        url,
        signal: this.#tasks.signal,
      })
      try {
        if (status === 200)
          await readWatch<ConfigMap>(body, (object) => {
            // An error has no resource version, so the next watch starts from the present.
            metadata = object.metadata
            if (object.data) done(Number(object.data['sentMs']))
          })
      } finally {
        body.cancel()
      }
      throw new Error(`the watch ended with status ${status}`)
    })
  }

  async #startScaling(): Promise<void> {
    const deployments = `/apis/apps/v1/namespaces/${this.namespace}/deployments`
    const labels = { app: 'scaled' }
    const template = { metadata: { labels }, spec: { ...inertPodSpec, schedulerName: 'none' } }
    await this.#call(0, `POST ${deployments}`, {
      metadata: { name: 'scaled' },
      spec: { replicas: 0, selector: { matchLabels: labels }, template },
    })
    let replicas = 1
    this.#repeat('scale', async () => {
      await this.#call(0, `PATCH ${deployments}/scaled`, { spec: { replicas } })
      await this.#poll<Deployment>(0, `${deployments}/scaled`, ({ metadata, spec, status }) => {
        if (spec?.replicas !== replicas) throw new Error('an abandoned request was applied late')
        return status?.observedGeneration === metadata?.generation && (status?.replicas ?? 0) === replicas
      })
      replicas = 1 - replicas
    })
  }

  async #bind(lane: number): Promise<void> {
    const pods = `${this.#core}/pods`
    await this.#call(lane, `DELETE ${pods}?labelSelector=app%3Dbound`)
    const { metadata } = await this.#call<Pod>(lane, `POST ${pods}`, {
      metadata: { generateName: 'bound-', labels: { app: 'bound' } },
      spec: inertPodSpec,
    })
    await this.#poll<Pod>(lane, `${pods}/${metadata?.name}`, ({ spec, status }) => {
      this.#hasBound ||= Boolean(spec?.nodeName)
      // Where no node has ever had room, a refusal is all that a scheduler can achieve.
      return this.#hasBound ? Boolean(spec?.nodeName) : status?.conditions?.[0]?.reason === 'Unschedulable'
    })
  }

  async #poll<T>(lane: number, path: string, isDone: (object: T) => boolean): Promise<void> {
    do await sleep(this.#clock, stepMs, this.#tasks.signal)
    while (!isDone(await this.#call<T>(lane, `GET ${path}`)))
  }

  async #call<T>(lane: number, request: string, body?: object): Promise<T> {
    const { status, text } = await this.#send(lane, request, body, this.#tasks.signal)
    if (status >= 300) throw new Error(`${request}: ${status} ${text.slice(0, 300)}`)
    return JSON.parse(text)
  }

  /** `request` is a method and a path. */
  #send(lane: number, request: string, body: object | undefined, signal: AbortSignal) {
    const [method = '', path] = request.split(' ')
    return fetchText({ clock: this.#clock }, this.#client(lane), {
      method,
      url: `${this.#target.url}${path}`,
      headers: { 'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json' },
      ...(body && { body: JSON.stringify(body) }),
      timeoutMs: writeTimeoutMs,
      signal,
    })
  }

  #client(lane: number): HttpClient {
    const options = { tls: this.#target.tls, connectTimeoutMs: writeTimeoutMs, prefersHttp2: true }
    const client = this.#clients.get(lane) ?? this.#platform.network.httpClient(options)
    this.#clients.set(lane, client)
    return client
  }
}

/** It meets the restricted Pod Security Standard. Its volume does not exist, so no kubelet starts it. */
export const inertPodSpec = {
  serviceAccountName: 'probe',
  automountServiceAccountToken: false,
  terminationGracePeriodSeconds: 0,
  tolerations: [{ operator: 'Exists' }],
  securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
  volumes: [{ name: 'absent', configMap: { name: 'absent' } }],
  containers: [
    {
      name: 'never-started',
      image: 'skedia.local/absent:1',
      imagePullPolicy: 'Never',
      volumeMounts: [{ name: 'absent', mountPath: '/absent' }],
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    },
  ],
}
