/**
 * Measures whether a cluster does its work: a write, its watch event, the scaling of a Deployment, and the
 * binding of a pod. The probe works in a namespace of its own, and starts no container.
 */
import { type Clock, sleep, withDeadline } from '../../platform/clock.ts'
import { messageOf } from '../../platform/assert.ts'
import { toHex } from '../../platform/encoding/hex.ts'
import type { Platform } from '../../platform/platform.ts'
import { untilAborted } from '../../platform/async/signals.ts'
import { stretched } from '../../platform/timeouts/slowdown.ts'
import { TaskGroup } from '../../platform/async/tasks.ts'
import type { ConfigMap, Deployment, Pod } from '../../api/types.ts'
import {
  describeGap,
  type WorkGap,
  type ProgressKind,
  progressKinds,
  type Track,
  worstGaps,
} from './progress-record.ts'
import { writeTimeoutMs } from './write-probe.ts'
import type { ProbeClient } from './probe-client.ts'

export interface ProgressOptions {
  readonly connect: () => ProbeClient
  /** The number of clients. Each has its own writes and its own watch, and the slowest client counts. */
  readonly connections: number
  readonly kinds?: readonly ProgressKind[]
  /**
   * The probe works only while `awaitProgress` is waiting, which saves CPU time in a long simulation. The
   * time between two such calls then counts as a gap.
   */
  readonly isOnDemand?: boolean
}

type ProbePlatform = Pick<Platform, 'clock' | 'random'>

/** The pause between two attempts, and therefore the resolution of a gap. */
const stepMs = 50

export class ProgressProbe {
  readonly namespace: string
  readonly #platform: ProbePlatform
  readonly #clock: Clock
  readonly #options: ProgressOptions
  readonly #tracks: Track[] = []
  readonly #tasks = new TaskGroup(() => {})
  readonly #clients = new Map<number, ProbeClient>()
  readonly #core: string
  /** The `sinceMs` of the latest call of `awaitProgress`, and a promise that its next call resolves. */
  #demand = { sinceMs: 0, next: Promise.withResolvers<void>() }
  #hasBound = false
  #lostWrites = 0

  constructor(platform: ProbePlatform, options: ProgressOptions) {
    this.namespace = `skedia-probe-${toHex(platform.random.bytes(4))}`
    this.#platform = platform
    this.#clock = stretched(platform.clock)
    this.#options = options
    this.#core = `/api/v1/namespaces/${this.namespace}`
  }

  /** The number of acknowledged writes that a later response did not contain. */
  get lostWrites(): number {
    return this.#lostWrites
  }

  /** Creates the namespace and starts all loops. Call `close` even if the start fails. @throws Error */
  async start(): Promise<void> {
    const { kinds = progressKinds, connections } = this.#options
    await this.#call(0, 'POST /api/v1/namespaces', { metadata: { name: this.namespace } })
    await this.#call(0, `POST ${this.#core}/serviceaccounts`, { metadata: { name: 'probe' } })
    for (let client = 0; kinds.includes('write') && client < connections; client += 1)
      await this.#startWrites(client)
    if (kinds.includes('scale')) await this.#startScaling()
    if (kinds.includes('bind')) this.#repeat('bind', () => this.#bind(connections - 1))
  }

  /** For each kind, the longest time without progress since `sinceMs`, on the monotonic clock. */
  gaps(sinceMs: number): readonly WorkGap[] {
    return worstGaps(this.#tracks, sinceMs, this.#clock.monotonicMs())
  }

  /**
   * Waits until each kind of work has had a success that began after `sinceMs`. After `timeoutMs`, returns
   * the gaps of the kinds that have had none.
   */
  async awaitProgress(sinceMs: number, timeoutMs: number, parent?: AbortSignal): Promise<readonly WorkGap[]> {
    this.#demand.next.resolve()
    this.#demand = { sinceMs, next: Promise.withResolvers<void>() }
    const stalled = () => this.gaps(sinceMs).filter(({ resumedMs }) => resumedMs === undefined)
    await withDeadline(
      { clock: this.#clock, timeoutMs, parent, attempted: 'wait for progress' },
      async (signal) => {
        while (!signal.aborted && stalled().length > 0) await sleep(this.#platform.clock, stepMs)
      },
    )
    return stalled()
  }

  /** Checks a cluster that has no fault. @throws Error if a kind of work does not succeed in time */
  async requireProgress(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const stalled = await this.awaitProgress(this.#clock.monotonicMs(), timeoutMs, signal)
    signal?.throwIfAborted()
    if (stalled.length > 0)
      throw new Error(`without a fault, there was ${stalled.map(describeGap).join(', ')}`)
  }

  /**
   * Closes all connections, so that the load balancer spreads the clients again. After a failover they are
   * all connected to the surviving apiservers.
   */
  reconnect(): void {
    for (const client of this.#clients.values()) client.close()
    this.#clients.clear()
  }

  /** Ends the loops without deleting the namespace. */
  async stop(): Promise<void> {
    const closing = this.#tasks.close()
    this.reconnect()
    await closing
    this.reconnect()
  }

  /** Returns when the namespace is gone, which needs a controller-manager. @throws Error on a timeout */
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

  /**
   * Repeats `attempt`, which counts as a success when it resolves. A watch never resolves, so it reports each
   * event through `done`, with the time at which the event's write was sent.
   */
  #repeat(kind: ProgressKind, attempt: (done: (startMs: number) => void) => Promise<void>): void {
    const track: Track = { kind, successes: [] }
    this.#tracks.push(track)
    const succeed = (startMs: number): void => {
      track.successes.push({ startMs, endMs: this.#clock.monotonicMs() })
      track.lastError = undefined
    }
    const isIdle = () =>
      this.#options.isOnDemand && (track.successes.at(-1)?.startMs ?? -1) >= this.#demand.sinceMs
    this.#tasks.run(kind, async (signal) => {
      for (; ; await sleep(this.#clock, stepMs, signal)) {
        while (isIdle()) await untilAborted(this.#demand.next.promise, signal)
        const startMs = this.#clock.monotonicMs()
        await attempt(succeed).then(
          () => succeed(startMs),
          (error: unknown) => (track.lastError = messageOf(error)),
        )
      }
    })
  }

  async #startWrites(client: number): Promise<void> {
    const maps = `${this.#core}/configmaps`
    const name = `written-${client}`
    const created = await this.#call<ConfigMap>(client, `POST ${maps}`, { metadata: { name } })
    let resourceVersion = created.metadata?.resourceVersion
    // To detect a lost write, each write adds a key that the response to the next write must still contain.
    // The write after that removes the key again.
    let acknowledged: readonly string[] = []
    this.#repeat('write', async () => {
      const sentMs = `${this.#clock.monotonicMs()}`
      const [last, checked = 'none'] = acknowledged
      const { data } = await this.#call<ConfigMap>(client, `PATCH ${maps}/${name}`, {
        data: { sentMs, [sentMs]: '', [checked]: null },
      })
      if (last !== undefined && data?.[last] === undefined) this.#lostWrites += 1
      acknowledged = [sentMs, ...acknowledged.slice(0, 1)]
    })
    this.#repeat('watch', async (done) => {
      const from = { namespace: this.namespace, name, resourceVersion }
      // If this watch ends without an event, its resourceVersion may have expired, so the next watch starts
      // without one.
      resourceVersion = undefined
      const onObject = ({ metadata, data }: ConfigMap): void => {
        resourceVersion = metadata?.resourceVersion
        if (data) done(Number(data['sentMs']))
      }
      await this.#client(client).watch(from, onObject, this.#tasks.signal)
      throw new Error('the watch ended')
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

  async #bind(client: number): Promise<void> {
    const pods = `${this.#core}/pods`
    await this.#call(client, `DELETE ${pods}?labelSelector=app%3Dbound`)
    const { metadata } = await this.#call<Pod>(client, `POST ${pods}`, {
      metadata: { generateName: 'bound-', labels: { app: 'bound' } },
      spec: inertPodSpec,
    })
    await this.#poll<Pod>(client, `${pods}/${metadata?.name}`, ({ spec, status }) => {
      this.#hasBound ||= Boolean(spec?.nodeName)
      // If no node has room for the pod, the scheduler shows that it works by marking the pod unschedulable.
      // The mark counts as progress only until the first pod has been bound.
      return this.#hasBound ? Boolean(spec?.nodeName) : status?.conditions?.[0]?.reason === 'Unschedulable'
    })
  }

  async #poll<T>(client: number, path: string, isDone: (object: T) => boolean): Promise<void> {
    do await sleep(this.#clock, stepMs, this.#tasks.signal)
    while (!isDone(await this.#call<T>(client, `GET ${path}`)))
  }

  async #call<T>(client: number, request: string, body?: object): Promise<T> {
    const { status, text } = await this.#send(client, request, body, this.#tasks.signal)
    if (status >= 300) throw new Error(`${request}: ${status} ${text.slice(0, 300)}`)
    return JSON.parse(text)
  }

  /** `request` is a method and a path, such as `GET /api/v1/pods`. */
  #send(client: number, request: string, body: object | undefined, signal: AbortSignal) {
    const [method = '', path = ''] = request.split(' ')
    const contentType = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const deadline = { clock: this.#clock, timeoutMs: writeTimeoutMs, attempted: request, parent: signal }
    return withDeadline(deadline, (signal) =>
      this.#client(client).send({
        method,
        path,
        contentType,
        signal,
        ...(body && { body: JSON.stringify(body) }),
      }),
    )
  }

  #client(index: number): ProbeClient {
    const client = this.#clients.get(index) ?? this.#options.connect()
    this.#clients.set(index, client)
    return client
  }
}

/**
 * A pod that can be scheduled but never runs, because its volume does not exist. It meets the restricted Pod
 * Security Standard.
 */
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
