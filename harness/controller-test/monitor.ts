/**
 * Records one run and measures how long it has been idle.
 *
 * Idle time is counted in ticks, not read from a clock. A tick counts only if both the cluster's clock and
 * the real one advanced, no request was in flight, and the controller was not waiting for a CPU. An
 * overloaded machine therefore makes a run slower instead of cutting it short.
 */
import { isPodReady } from '../../lib/api/core/pod-conditions.ts'
import { deepEqual, trusted, valueAt } from '../../lib/api/meta/json.ts'
import { keyOf } from '../../lib/client/index.ts'
import type { KubeletPod } from '../../kubelet/pods/pod.ts'
import type { DefaultAnnotations } from '../../kubelet/runtime/fake/pod-script.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import {
  acceptsStaleData,
  type FaultProxy,
  isBookkeeping,
  writeVerbs,
} from '../../cluster/library/clients/fault-proxy.ts'
import type { ManagedController } from '../../cluster/library/clients/managed-controller.ts'
import type { ObservedChange, StateObserver } from '../../cluster/library/clients/state-observer.ts'
import type { ClientRequest } from '../../cluster/library/clients/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StepActivity } from './perturbation.ts'
import { scriptOf } from './pod-rules.ts'
import { idOf, isCustom, isLock, type Normalizer, type StateSnapshot } from './snapshot.ts'
import { entryChanges, requestWrites, startLine } from './trace-events.ts'
import type { Problem, TraceEntry } from './types.ts'

const tickMs = 25
/** The most that one tick counts for. A stall of this process can make a tick take much longer. */
const tickMsMax = 100
/** A pause that is measured by the clock counts as at most this many times the idle time counted in ticks. */
const pauseStretchMax = 1.5
const announcedDelayMsMax = 120_000
const traceEntriesMax = 20_000
const crowding =
  /anti-affinity|topology spread constraints(?! \(missing)|free ports|Insufficient (cpu|memory)|Too many pods/

export interface MonitorParts {
  readonly proxy: FaultProxy
  readonly controller: ManagedController
  readonly observer: Pick<StateObserver, 'objects' | 'state' | 'revision' | 'checkedRevision' | 'failure'> & {
    on(event: 'change', listener: (change: ObservedChange) => void): unknown
  }
  readonly normalizer: Normalizer
  readonly clock: Pick<Clock, 'wallMs'>
  readonly podRules?: DefaultAnnotations
  onChange(change: ObservedChange): void
  /** Receives what the controller prints. */
  onOutput(line: string): void
  /** Whether the controller's webhook servers accept connections. */
  isServing(): Promise<boolean>
  /** Resolves with the time that passed on both the cluster's clock and the real one. */
  sleep(durationMs: number): Promise<number>
}

export interface MonitoredStep extends Omit<StepActivity, 'snapshot' | 'idsByUid'> {
  /** The revision just before the controller's first write: it has seen the step but not reacted yet. */
  viewRevision?: number
  /** The longest silence after which the controller sent a request unprompted, which reveals a timer. */
  pauseMs: number
  /** The longest idle time after which an object still changed. */
  lateChangeMs: number
  /**
   * How far into the future a timestamp in a status has pointed. The framework kopf announces the retry of a
   * handler with such a timestamp.
   */
  announcedDelayMs: number
  /** The reasons for which the controller exited by itself. */
  readonly exits: string[]
  /** How often each object changed, and what changed last. `fields` is set for an update of a few fields. */
  readonly churn: Map<string, { readonly count: number; readonly last: string } & Pick<Problem, 'fields'>>
}

export class Monitor {
  readonly trace: TraceEntry[] = []
  /** The id of every object that has changed. */
  readonly idsByUid = new Map<unknown, string>()
  step: MonitoredStep = newStep()
  /** Idle time since anything happened. */
  quietMs = 0
  /** Idle time since a compared field changed. A heartbeat's timestamp, for example, does not reset it. */
  stableMs = 0
  /** Like `stableMs`, but it is not reset when the controller only records a retry in a custom resource. */
  stalledMs = 0
  /** Whether the controller has sent a request since it last started. */
  isConnected = false
  readonly #parts: MonitorParts
  /** A request that repeats one of these is polling, and does not count as activity. */
  readonly #seenRequests = new Set<string>()
  readonly #deleteRequests = new Set<string>()
  /** The step in which each UID appeared. */
  readonly #creations = new Map<unknown, number>()
  #stepIndex = -1
  #isIdle = false
  #leaseUid: string | undefined
  /** Idle time since the controller's last request, apart from bookkeeping. */
  #silentMs = 0
  /** When the controller's last request arrived, or an object last changed. */
  #lastEventMs = 0
  /** Idle time in this step since a compared field changed. */
  #unchangedMs = 0
  #snapshot: StateSnapshot | undefined

  constructor(parts: MonitorParts) {
    const { proxy, controller, observer } = parts
    this.#parts = parts
    observer.on('change', (change) => {
      parts.onChange(change)
      this.#onChange(change)
    })
    proxy.on('request', (request) => this.#onRequest(request))
    proxy.on('write', (write, sent) => {
      if (write.resource === 'leases') this.#leaseUid = write.uid
      if (isBookkeeping(write.resource)) return
      this.step.writes.push(write)
      requestWrites.set(sent.request, { ...write, ...sent })
      for (const uid of write.deletedUids) this.#deleteRequests.add(uid)
      this.#snapshot = undefined
    })
    proxy.watches.on('change', (resource, object) => {
      const { resourceVersion } = object.metadata
      if (!isBookkeeping(resource) && !isLock(object))
        this.step.events.push({ resource, key: keyOf(object), resourceVersion })
    })
    controller.on('output', (line) => {
      this.note('output', line)
      parts.onOutput(line)
    })
    controller.on('exit', (reason) => {
      this.step.exits.push(reason)
    })
    controller.on('start', () => {
      this.isConnected = false
      this.#seenRequests.clear()
      this.note('output', startLine)
      this.markActive()
    })
  }

  beginStep(name: string): void {
    this.#forgetTransients()
    this.#stepIndex += 1
    this.#unchangedMs = 0
    this.step = newStep()
    this.#seenRequests.clear()
    this.note('step', name)
    this.markActive()
  }

  markActive(): void {
    this.#isIdle = false
    this.quietMs = 0
    this.stableMs = 0
    this.stalledMs = 0
  }

  watchesAll(resources: ReadonlySet<string>): boolean {
    const { watchedResources } = this.#parts.proxy.watches
    return [...resources].every((resource) => watchedResources.has(resource))
  }

  note(type: Exclude<TraceEntry['type'], 'request'>, text: string): void {
    this.#append({ type, text, atMs: this.#parts.proxy.elapsedMs })
  }

  /** Returns the length of the tick. */
  async tick(): Promise<number> {
    const { sleep, proxy, controller } = this.#parts
    const elapsedMs = Math.min(await sleep(tickMs), tickMsMax)
    const wasIdle = this.#isIdle
    this.#isIdle = this.isConnected && !proxy.isBusy && !controller.isBusy()
    if (wasIdle && this.#isIdle) {
      this.quietMs += elapsedMs
      this.stableMs += elapsedMs
      this.stalledMs += elapsedMs
      this.#silentMs += elapsedMs
      this.#unchangedMs += elapsedMs
    }
    return elapsedMs
  }

  /** Returns the same object until the state changes. */
  snapshot(): StateSnapshot {
    const { normalizer, observer } = this.#parts
    this.#snapshot ??= normalizer.snapshot(
      observer.objects,
      [...this.#deleteRequests].map((uid) => this.idsByUid.get(uid)).filter(isDefined),
      this.#creations,
    )
    return this.#snapshot
  }

  /**
   * Undefined unless the cluster is visibly in transition: an object is terminating or has lost its owners,
   * or a pod will become ready or complete. During a transition, returns the longest time that a pod takes to
   * become ready.
   */
  transitionDelayMs(): number | undefined {
    const { objects } = this.#parts.observer
    const uids = new Set(objects.map(({ metadata }) => metadata.uid))
    const delays = objects.flatMap((object) => {
      const { deletionTimestamp, ownerReferences: owners = [] } = object.metadata
      if (deletionTimestamp || (owners.length > 0 && !owners.some(({ uid }) => uids.has(uid)))) return [0]
      return object.kind === 'Pod' ? podDelaysMs(trusted<KubeletPod>(object), this.#parts.podRules) : []
    })
    return delays.length === 0 ? undefined : Math.max(...delays)
  }

  /** The duration of the Lease that the controller wrote last. 0 if it uses no leader election. */
  leaseDurationMs(): number {
    const lease = this.#parts.observer.objects.find(
      ({ kind, metadata }) => kind === 'Lease' && metadata.uid === this.#leaseUid,
    )
    const seconds = Number(valueAt(lease, ['spec', 'leaseDurationSeconds']) ?? 0)
    return Math.min(seconds * 1000, announcedDelayMsMax)
  }

  /** The custom resources whose status says that the controller has not seen their latest spec. */
  unobserved(): readonly string[] {
    return this.#parts.observer.objects
      .filter((object) => {
        const observed = valueAt(object, ['status', 'observedGeneration'])
        const isBehind = typeof observed === 'number' && observed < (object.metadata.generation ?? 0)
        return isBehind && isCustom(object) && !object.metadata.deletionTimestamp
      })
      .map(idOf)
  }

  /** The pods that are unschedulable only because there are too few nodes. */
  unplaced(): readonly string[] {
    const isCrowdedOut = ({ status }: KubeletPod): boolean =>
      status?.conditions?.some(
        ({ reason, message = '' }) => reason === 'Unschedulable' && crowding.test(message),
      ) ?? false
    return this.#parts.observer.objects
      .filter((object) => object.kind === 'Pod' && isCrowdedOut(trusted(object)))
      .map(idOf)
  }

  /** Forgets the deletion of an object that lived only within the step, because deleting it loses nothing. */
  #forgetTransients(): void {
    for (const uid of this.#deleteRequests) {
      if (this.#creations.get(uid) !== this.#stepIndex) continue
      if (this.snapshot().objects.every(({ id }) => id !== this.idsByUid.get(uid)))
        this.#deleteRequests.delete(uid)
    }
    this.#snapshot = undefined
  }

  #onRequest(request: ClientRequest): void {
    const { verb, resource, url } = request
    this.isConnected = true
    this.#append({ type: 'request', request })
    if (!isBookkeeping(resource) && !request.isLock && verb !== 'watch') {
      // Measure the pause by the clock, because the controller's timers keep running while a busy machine
      // keeps ticks from counting.
      const pauseMs = Math.min(
        request.atMs - this.#lastEventMs,
        pauseStretchMax * Math.min(this.#silentMs, this.quietMs),
      )
      this.step.pauseMs = Math.max(this.step.pauseMs, pauseMs)
      this.#silentMs = 0
      this.#lastEventMs = request.atMs
    }
    const key = `${verb} ${isBookkeeping(resource) ? resource : url.split('?')[0]}`
    if (!this.#seenRequests.has(key)) this.markActive()
    this.#seenRequests.add(key)
    if (isBookkeeping(resource) || request.isLock) return
    if (acceptsStaleData(verb, new URLSearchParams(url.split('?')[1]))) this.step.acceptsStaleLists = true
    if (writeVerbs.includes(verb)) {
      // The controller's watch can be ahead of the observer's.
      const seen = Number(this.step.events.at(-1)?.resourceVersion ?? 0)
      this.step.viewRevision ??= Math.max(seen, this.#parts.observer.revision)
    }
  }

  #onChange(change: ObservedChange): void {
    const { type, object, previous } = change
    const { normalizer } = this.#parts
    if (!normalizer.isCompared(object)) return
    const id = idOf(object)
    let last: string = type
    let fields: Problem['fields']
    if (type === 'updated' && previous) {
      const before = normalizer.rawFields(previous)
      const after = normalizer.rawFields(object)
      const paths = Object.keys({ ...before, ...after }).filter((path) => before[path] !== after[path])
      if (paths.length === 0) return
      for (const path of paths) if (path.startsWith('status.')) this.#noteTime(after[path])
      last = `updated: ${paths.slice(0, 4).join(', ')}${paths.length > 4 ? ', …' : ''}`
      if (paths.length <= 4) fields = paths
      const isNote = isCustom(object) && paths.every((path) => /^(status|metadata\.annotations)\./.test(path))
      if (!deepEqual(normalizer.fields(previous), normalizer.fields(object))) this.#markChanged(isNote)
    } else {
      this.#markChanged()
    }
    if (type === 'created') this.#creations.set(object.metadata.uid, this.#stepIndex)
    this.quietMs = 0
    this.#lastEventMs = this.#parts.proxy.elapsedMs
    this.#snapshot = undefined
    this.idsByUid.set(object.metadata.uid, id)
    this.step.churn.set(id, { count: (this.step.churn.get(id)?.count ?? 0) + 1, last, fields })
    const entry: TraceEntry = {
      type: 'change',
      text: `${object.kind} ${keyOf(object)} ${last}`,
      atMs: this.#lastEventMs,
    }
    entryChanges.set(entry, change)
    this.#append(entry)
  }

  #markChanged(isNote = false): void {
    const { stalledMs } = this
    this.step.lateChangeMs = Math.max(this.step.lateChangeMs, this.#unchangedMs)
    this.#unchangedMs = 0
    this.markActive()
    if (isNote) this.stalledMs = stalledMs
  }

  #noteTime(json = ''): void {
    const [, time, zone = 'Z'] = /^"(\d{4}-\d\d-\d\dT[\d:.]+)(Z|[+-]\d\d:\d\d)?"$/.exec(json) ?? []
    const delayMs = time === undefined ? 0 : Date.parse(time + zone) - this.#parts.clock.wallMs()
    if (delayMs <= announcedDelayMsMax)
      this.step.announcedDelayMs = Math.max(this.step.announcedDelayMs, delayMs)
  }

  /**
   * Appends to the trace. If the trace is full, old output is dropped first, so that a flood of output does
   * not displace the faults and the changes.
   */
  #append(entry: TraceEntry): void {
    if (this.trace.push(entry) <= traceEntriesMax) return
    const older = this.trace.splice(0, traceEntriesMax / 2)
    const others = older.filter(({ type }) => type !== 'output')
    const kept = others.length <= older.length / 2 ? others : []
    const atMs = older.map((one) => (one.type === 'request' ? one.request.atMs : one.atMs)).at(-1) ?? 0
    const text = `[the earlier ${kept === others ? 'output' : 'part of the run'} is omitted]`
    this.trace.unshift(...kept, { type: 'output', atMs, text })
  }
}

function newStep(): MonitoredStep {
  return {
    writes: [],
    events: [],
    acceptsStaleLists: false,
    pauseMs: 0,
    lateChangeMs: 0,
    announcedDelayMs: 0,
    exits: [],
    churn: new Map(),
  }
}

function podDelaysMs(pod: KubeletPod, rules: DefaultAnnotations | undefined): readonly number[] {
  const { spec, status } = pod
  if (!spec.nodeName || status?.phase === 'Succeeded' || status?.phase === 'Failed') return []
  if (isPodReady(pod) && spec.restartPolicy === 'Always') return []
  return spec.containers.flatMap((container) => {
    const { readyAfterMs, endsAfterMs, probeDelayMsMax = Infinity } = scriptOf(pod, container, rules) ?? {}
    if (status?.phase !== 'Running') return [0]
    if (isPodReady(pod) || readyAfterMs === undefined) return endsAfterMs === undefined ? [] : [0]
    const probeDelaysMs = [container.startupProbe, container.readinessProbe].map((probe) =>
      Math.min((probe?.initialDelaySeconds ?? 0) * 1000, probeDelayMsMax),
    )
    return [readyAfterMs, ...probeDelaysMs]
  })
}
