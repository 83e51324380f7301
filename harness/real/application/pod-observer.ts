/**
 * Records the states, Events and logs of a cluster's pods. The observer collects them as they happen,
 * because a kubelet keeps the log of only one ended container, and a program that is exiting can fetch
 * nothing.
 */
import { events } from '../../../lib/api/core/event.ts'
import { podStatusText } from '../../../lib/api/core/pod-columns.ts'
import { isPodReady, podCondition } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import type { ContainerStatus, Event, Pod } from '../../../lib/api/types.ts'
import type { ComponentClient } from '../../../lib/client/index.ts'
import { clientOver } from '../../../cluster/library/clients/connection.ts'
import type { ClusterInternals } from '../../../cluster/library/internals.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep, withDeadline } from '../../../lib/platform/clock.ts'
import { withAnySignal } from '../../../lib/platform/async/signals.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { PodStatusEvent, TraceEvent } from '../../../lib/trace/events.ts'
import { describePod } from '../../../lib/trace/pod-sentences.ts'
import type { ContainerCrash } from '../../checkers/application-record.ts'
import { CrashLog, killedExitCode } from './crashes.ts'
import type { PlacedPod } from './fault-reach.ts'
import { lineLengthMax, PodLog } from './pod-log.ts'

/**
 * The StatefulSet controller sets this label, so a Service that selects by it also finds a pod's successor.
 */
export const podNameLabel = 'statefulset.kubernetes.io/pod-name'
/** The label of the Services of `deploy`, and the key of the taints that keep replicas on their nodes. */
export const replicaKey = 'skedia.dev/replica'

const pollMs = 500
/** How far back logs are read. The report finds unusual lines by comparison with those before the faults. */
const earlierLogsMs = 600_000
const requestTimeoutMs = 5_000
const loggedPodsMax = 30
const eventsMax = 10_000

/** The reader of the logs of one container and of its successors in the same pod. */
interface Tail {
  /** The Unix time of the last line. */
  readMs: number
  restarts: number
  request?: AbortController | undefined
}

/** One wait of a container in CrashLoopBackOff. */
interface BackOff {
  readonly pod: string
  /** The container's restarts since it was first seen, or -1 if it was then waiting after a SIGKILL. */
  readonly restarts: number
  readonly lastSeenMs: number
}

export class PodObserver {
  readonly #cluster: ClusterInternals
  readonly #client: ComponentClient
  readonly #fieldSelector: string
  readonly #nowMs: () => number
  readonly #zeroWallMs: number
  readonly #crashLog: CrashLog
  readonly #events: TraceEvent[] = []
  readonly #states = new Map<string, PodStatusEvent>()
  readonly #logs = new Map<string, PodLog>()
  readonly #tails = new Map<string, Tail>()
  /** By UID, the last state of each pod that has had a node. */
  readonly #placed = new Map<string, Pod>()
  readonly #firstRestartCounts = new Map<string, number>()
  readonly #backOffs = new Map<string, BackOff>()
  /** The namespaces and `podNameLabel`s that the Services of `deploy` select. */
  #exposed: readonly string[] | undefined
  #hasListedEvents = false
  /** The Kubernetes Events and the problems that have been recorded. */
  readonly #noted = new Set<string>()

  /** `nowMs` is the clock of the history. A cluster that others use too is observed only in `namespace`. */
  constructor(cluster: ClusterInternals, nowMs: () => number, namespace?: string) {
    this.#fieldSelector =
      cluster.cleanups && namespace ? `metadata.namespace=${namespace}` : 'metadata.namespace!=kube-system'
    this.#cluster = cluster
    this.#client = clientOver(cluster.platform, cluster.send)
    this.#nowMs = nowMs
    this.#zeroWallMs = cluster.platform.clock.wallMs() - nowMs()
    this.#crashLog = new CrashLog(cluster, this.#zeroWallMs)
  }

  get events(): readonly TraceEvent[] {
    return [...this.#events, ...[...this.#logs.values()].flatMap((log) => log.events)].sort(
      (a, b) => a.atMs - b.atMs,
    )
  }

  /** A sentence for each pod that was not ready when it was last seen. */
  unready(names: readonly string[] = [...this.#states.keys()]): readonly string[] {
    return [...this.#states]
      .filter(([name]) => names.includes(name))
      .filter(([, { isReady, status }]) => !isReady && status !== 'Deleted' && status !== 'Completed')
      .map(([name, state]) => `${name} is ${describePod(state)}`)
  }

  /** The pods that have had a node during the run. */
  get pods(): readonly Pod[] {
    return [...this.#placed.values()]
  }

  /** Those of `pods` that are replicas of a call of `deploy`. */
  get deployedPods(): readonly Pod[] {
    return this.pods.filter(({ metadata: { namespace, labels } }) =>
      this.#exposed?.includes(`${namespace}/${labels?.[podNameLabel]}`),
    )
  }

  /** These include the containers that a fault has killed. */
  get crashes(): readonly ContainerCrash[] {
    return this.#crashLog.crashes
  }

  get backOffs(): readonly BackOff[] {
    return [...this.#backOffs.values()]
  }

  /** Observes while `work` runs, and catches up once more at its end. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const {
      platform: { clock },
      closed,
      track,
    } = this.#cluster
    const ended = new AbortController()
    const polling = withAnySignal([closed, ended.signal], async (signal) => {
      while (!signal.aborted) {
        await this.#poll(signal, true)
        await sleep(clock, pollMs, signal).catch(() => {})
      }
    })
    try {
      return await work()
    } finally {
      ended.abort()
      const deadline = { clock, timeoutMs: requestTimeoutMs, attempted: 'reading the pods', parent: closed }
      await track(polling.then(() => withDeadline(deadline, (signal) => this.#poll(signal, false)))).catch(
        (error: unknown) =>
          this.#noteProblem('API', `The last lines of the logs may be missing: ${messageOf(error)}`),
      )
    }
  }

  async #poll(signal: AbortSignal, isFollowed: boolean): Promise<void> {
    const options = { signal, timeoutMs: requestTimeoutMs, fieldSelector: this.#fieldSelector }
    try {
      const { items } = await this.#client.resource(pods).list(options)
      const current = new Map(items.map((pod) => [podTarget(pod.metadata), podStatusEventOf(pod)]))
      for (const name of new Set([...this.#states.keys(), ...current.keys()]))
        this.#noteState(
          name,
          current.get(name) ?? { type: 'pod', status: 'Deleted', isReady: false, restarts: 0 },
        )
      for (const pod of items) this.#notePod(pod)
      const reads = items.flatMap((pod) =>
        containersOf(pod).map((container) => this.#tail(pod, container, signal, isFollowed)),
      )
      reads.push(...items.map((pod) => this.#crashLog.observe(pod, podTarget(pod.metadata))))
      for (const event of (await this.#client.resource(events).list(options)).items) this.#noteEvent(event)
      this.#hasListedEvents = true
      this.#exposed ??= (
        await this.#client.resource(services).list({ ...options, labelSelector: replicaKey })
      ).items.map(({ metadata, spec }) => `${metadata.namespace}/${spec.selector?.[podNameLabel]}`)
      if (!isFollowed) await Promise.all(reads)
    } catch (error) {
      if (!signal.aborted)
        this.#noteProblem('API', 'The API does not respond, so the states of the pods may be old', error)
    }
  }

  #notePod(pod: Pod): void {
    if (pod.spec?.nodeName) this.#placed.set(`${pod.metadata.uid}`, pod)
    for (const { name, restartCount, state, lastState } of containersOf(pod)) {
      const key = `${pod.metadata.uid} ${name}`
      const isWaiting = state?.waiting?.reason === 'CrashLoopBackOff'
      const awaitsRestart = isWaiting && lastState?.terminated?.exitCode === killedExitCode
      const first = this.#firstRestartCounts.get(key) ?? restartCount + Number(awaitsRestart)
      this.#firstRestartCounts.set(key, first)
      const backOff = {
        pod: podTarget(pod.metadata),
        restarts: restartCount - first,
        lastSeenMs: this.#nowMs(),
      }
      if (isWaiting) this.#backOffs.set(`${key} ${restartCount}`, backOff)
    }
  }

  #noteState(process: string, state: PodStatusEvent): void {
    if (JSON.stringify(state) === JSON.stringify(this.#states.get(process))) return
    this.#states.set(process, state)
    this.#add({ ...state, process, atMs: this.#nowMs() })
  }

  #noteEvent({ metadata, involvedObject, type, reason, message, lastTimestamp, eventTime }: Event): void {
    const key = `${metadata.uid} ${metadata.resourceVersion}`
    if (involvedObject.kind !== 'Pod' || this.#noted.has(key)) return
    this.#noted.add(key)
    const process = podTarget(involvedObject)
    // The timestamp has whole seconds, so the time at which the Event is first seen is usually closer.
    const secondMs =
      Date.parse(lastTimestamp ?? eventTime ?? metadata.creationTimestamp ?? '') - this.#zeroWallMs
    const atMs = Math.min(secondMs + 999, this.#nowMs())
    const text = `Event of ${process}: ${reason}: ${message}`
    const isFromEarlierRun = secondMs < 0 && !this.#hasListedEvents
    if (atMs >= 0 && !isFromEarlierRun)
      this.#add({ type: 'note', process, atMs, text, isWarning: type === 'Warning' })
  }

  #noteProblem(process: string, problem: string, error?: unknown): void {
    if (this.#noted.has(problem)) return
    this.#noted.add(problem)
    const text = error ? `${problem}: ${messageOf(error)}` : problem
    this.#add({ type: 'note', process, atMs: this.#nowMs(), text, isWarning: true })
  }

  #add(event: TraceEvent): void {
    if (this.#events.length < eventsMax) this.#events.push(event)
    else
      this.#events[eventsMax] ??= {
        type: 'note',
        process: 'API',
        atMs: event.atMs,
        text: 'Later states and Events are omitted.',
        isWarning: true,
      }
  }

  /**
   * Reads a container's log, and never rejects. A log stream from a node that has lost power stays silent, so
   * the stream is opened again when the container has restarted.
   */
  async #tail(pod: Pod, container: ContainerStatus, parent: AbortSignal, isFollowed: boolean): Promise<void> {
    const { name, restartCount, containerID } = container
    const key = `${pod.metadata.uid} ${name}`
    const target = podTarget(pod.metadata)
    const tail = this.#tails.get(key) ?? { readMs: this.#zeroWallMs - earlierLogsMs, restarts: 0 }
    const hasRestarted = tail.restarts < restartCount
    if (
      this.#cluster.settings.runtime === 'fake' ||
      !containerID ||
      (tail.request && isFollowed && !hasRestarted)
    )
      return
    if (!this.#logs.has(target) && this.#logs.size >= loggedPodsMax)
      return this.#noteProblem('API', `Only the logs of ${loggedPodsMax} pods are recorded.`)
    const log = this.#logs.get(target) ?? new PodLog(target)
    const request = new AbortController()
    tail.request?.abort()
    this.#logs.set(target, log)
    this.#tails.set(key, Object.assign(tail, { request, restarts: restartCount }))
    const path = `/api/v1/namespaces/${pod.metadata.namespace}/pods/${pod.metadata.name}/log?container=${name}`
    const prefix = containersOf(pod).length > 1 ? `${name}: ` : ''
    const add = (wallMs: number, text: string): void =>
      log.add(Math.max(0, wallMs - this.#zeroWallMs), prefix + text)
    await withAnySignal([parent, request.signal], async (signal) => {
      for (const query of [...(hasRestarted ? ['previous=true'] : []), `follow=${isFollowed}`])
        await this.#read(`${path}&${query}`, tail, add, signal).catch((error: unknown) => {
          // Report only a failure of the final read. After any other, the next poll continues from the last
          // line.
          if (query === 'follow=false')
            this.#noteProblem(target, `The end of the log of ${target} is missing`, error)
        })
    })
    if (tail.request === request) tail.request = undefined
  }

  async #read(
    path: string,
    tail: Tail,
    add: (wallMs: number, text: string) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const sinceMs = tail.readMs
    const url = `${path}&timestamps=true&sinceTime=${new Date(sinceMs).toISOString().slice(0, 19)}Z`
    const { status, body } = await this.#cluster.send({ method: 'GET', url, signal, isAdmin: true })
    const decoder = new TextDecoder()
    const cancel = () => body.cancel()
    signal.addEventListener('abort', cancel)
    try {
      if (status !== 200) throw new Error(`the apiserver responded with ${status}`)
      for (let partial = '', hasEnded = false; !hasEnded && !signal.aborted;) {
        const chunk = await body.read()
        signal.throwIfAborted()
        hasEnded = chunk === undefined
        const lines = (partial + (chunk ? decoder.decode(chunk, { stream: true }) : '\n')).split('\n')
        partial = lines.pop()?.slice(0, 2 * lineLengthMax) ?? ''
        for (const line of lines) {
          const [, second, fraction = 0, zone, text = ''] = /^(\S{19})(\.\d+)?(\S+) (.*)/s.exec(line) ?? []
          const wallMs = Date.parse(`${second}${zone}`) + 1000 * Number(fraction)
          if (!(wallMs > sinceMs)) continue
          tail.readMs = Math.max(tail.readMs, wallMs)
          add(wallMs, text)
        }
      }
    } finally {
      signal.removeEventListener('abort', cancel)
      cancel()
    }
  }
}

/** The name of a pod in a schedule of faults. */
export function podTarget({ namespace, name }: Pick<Pod['metadata'], 'namespace' | 'name'>): string {
  return namespace === 'default' ? `pod/${name}` : `pod/${namespace}/${name}`
}

export function placeOf({ metadata, spec }: Pod): PlacedPod {
  const claims = (spec?.volumes ?? [])
    .map((volume) => volume.persistentVolumeClaim?.claimName)
    .filter(isDefined)
  return {
    name: podTarget(metadata),
    node: `${spec?.nodeName}`,
    claims: claims.map((claim) => `pvc/${metadata.namespace}/${claim}`),
  }
}

/** Its message describes each pod that is not ready, as `PodObserver.unready` does. */
export class UnreadyPods extends Error {
  /** The Unix time before which the kubelet's back-off keeps one of the pods down. */
  readonly backOffEndMs: number

  constructor(unready: readonly Pod[]) {
    super(
      unready.map((pod) => `${podTarget(pod.metadata)} is ${describePod(podStatusEventOf(pod))}`).join('; '),
    )
    this.backOffEndMs = Math.max(...unready.flatMap(containersOf).map(backOffEndMsOf))
  }
}

function backOffEndMsOf({ state, lastState }: ContainerStatus): number {
  const [, minutes = 0, seconds] =
    /^back-off (?:(\d+)m)?(\d+)s restarting/.exec(state?.waiting?.message ?? '') ?? []
  const delayMs = 1000 * (60 * Number(minutes) + Number(seconds))
  return Date.parse(`${lastState?.terminated?.finishedAt}`) + delayMs || -Infinity
}

export function podStatusEventOf(pod: Pod): PodStatusEvent {
  const containers = containersOf(pod)
  const reasons = containers.flatMap(({ name, state, lastState, ready }) => {
    const end = state?.terminated ?? lastState?.terminated
    return [
      end && !(ready && state?.terminated) && `${name} last exited with code ${end.exitCode} (${end.reason})`,
      // The message of a back-off only adds the pod's uid to its status.
      state?.waiting?.reason !== 'CrashLoopBackOff' && state?.waiting?.message,
      state?.running && !ready && `${name} runs, but has not passed its probes`,
    ]
  })
  const condition = ['PodScheduled', 'Ready']
    .map((type) => podCondition(pod, type))
    .find((one) => one?.status !== 'True')
  return {
    type: 'pod',
    status: podStatusText(pod),
    isReady: isPodReady(pod),
    restarts: containers.reduce((sum, { restartCount }) => sum + restartCount, 0),
    node: pod.spec?.nodeName,
    reason: reasons.filter(Boolean).join('; ') || (condition?.message ?? condition?.reason),
  }
}

function containersOf({ status }: Pod): readonly ContainerStatus[] {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])]
}
