/**
 * The single list of a cluster's active faults. After each change, a driver brings the cluster to the state
 * that follows from the whole list. A fault ends when a caller ends it, when it expires, or when its target
 * is gone.
 */
import { deepEqual } from '../../api/meta/json.ts'
import { assert, codeOf, messageOf } from '../../platform/assert.ts'
import type { Clock, Timer } from '../../platform/clock.ts'
import { type ActiveImpairment, parseImpairment } from '../impairments/impairment.ts'
import { FaultRefused } from '../refusal.ts'
import type { FaultWatch, WitnessReport } from '../witness.ts'
import {
  type ActiveFault,
  isInstant,
  isKillOfPod,
  type ParsedFault,
  processesUnder,
  type TargetedFault,
  targetsIn,
} from './active-fault.ts'
import { type FaultTarget, isMember, isUnknown, type ProcessLayout } from './fault-target.ts'
import { type WantedState, wantedState } from './wanted-state.ts'

/** The observed effect of a new fault. */
export interface InjectionOutcome {
  readonly evidence?: string | undefined
}

/** The outcome of each new fault, by its id. A fault with nothing to report has no entry. */
export type Outcomes = ReadonlyMap<number, InjectionOutcome | 'hit nothing'>

export type WatchedFault = Exclude<ActiveFault, { kind: 'impairment' }>

/** A change calls `prepare`, `apply`, `applyOnce` and `settle` in this order. Changes never overlap. */
export interface FaultDriver {
  layout(): ProcessLayout
  /** The `uid` of the pod or claim that currently has this name, if there is one. */
  identify?(target: FaultTarget): Promise<string | undefined>
  /**
   * Checks a new fault and fills in its details, without changing the cluster.
   * @throws FaultRefused, UnsupportedFault
   */
  admit?(fault: ParsedFault): Promise<ParsedFault>
  /** Does the slow work that the cluster cannot notice, so that `apply` is quick. */
  prepare?(wanted: WantedState): Promise<void>
  /** Stops everything that must not run, all at once, and then sets the links and disks. Idempotent. */
  apply(wanted: WantedState): Promise<void>
  /** Applies the one-time effects of new faults, such as flipping a bit, which must not be repeated. */
  applyOnce?(begun: readonly TargetedFault[]): Promise<Outcomes>
  /**
   * Kills the processes that have lost power, and starts or resumes everything that has no fault. Idempotent.
   */
  settle?(wanted: WantedState): Promise<void>
  /** Begins to watch a scheduled fault that has just taken effect. Impairments have `takeHits` instead. */
  watch?(fault: WatchedFault): FaultWatch
  /** Whether the fault's target is gone: the pod, the containers or the process run that it hit has ended. */
  isGone?(target: FaultTarget, fault: ActiveFault): boolean
  /** The number of frames, syncs and timers that an impairment affected. Called once, after its end. */
  takeHits?(id: number): number
}

/** The beginning or the end of a fault. */
export interface FaultChange extends InjectionOutcome {
  readonly fault: ActiveFault
  /** How long ago the change was observed. Unlike a time, an age means the same on the caller's clock. */
  readonly agoMs: number
  /** Only for a beginning: the wall time just before the fault's first effect. */
  readonly atMs?: number
  readonly hits?: number | undefined
  /** Only for the end of a scheduled fault. */
  readonly witness?: WitnessReport | undefined
}

const faultsMax = 256

export class ActiveFaults {
  readonly #clock: Clock
  readonly #driver: FaultDriver
  #active: readonly ActiveFault[] = []
  /**
   * Faults that have ended, kept until `endByIds` reports them. A schedule may ask for its fault much later.
   */
  #ended: readonly (Omit<FaultChange, 'agoMs'> & { readonly endMs: number })[] = []
  readonly #watches = new Map<number, FaultWatch>()
  readonly #expiries = new Map<number, Timer>()
  #queue: Promise<unknown> = Promise.resolve()
  #lastId = 0
  #lastPartition = 0

  constructor(clock: Clock, driver: FaultDriver) {
    this.#clock = clock
    this.#driver = driver
  }

  get layout(): ProcessLayout {
    return this.#driver.layout()
  }

  list(): readonly ActiveFault[] {
    return this.#active
  }

  wanted(): WantedState {
    return wantedState(this.layout, this.#active)
  }

  /**
   * Begins the faults at the same instant. If one is refused or fails, none of them stays active.
   * @returns the change for each fault, or undefined for a fault that changed nothing
   * @throws FaultRefused, UnsupportedFault
   */
  async begin(requests: readonly ParsedFault[]): Promise<readonly (FaultChange | undefined)[]> {
    const identified = await Promise.all(requests.map((fault) => this.#identified(fault)))
    return this.#inTurn(async () => {
      await this.#dropFinished()
      const admitted: (ActiveFault | undefined)[] = []
      for (const fault of identified) admitted.push(await this.#admit(fault, admitted))
      const begun = admitted.filter((fault) => fault !== undefined)
      const { atMs, observedMs, outcomes } = await this.#change([...this.#active, ...begun], begun)
      const missed = begun.filter(
        (fault) => outcomes?.get(fault.id) === 'hit nothing' && !this.#prolongs(fault),
      )
      for (const fault of begun)
        if (fault.isScheduled && fault.kind !== 'impairment' && this.#driver.watch && !missed.includes(fault))
          this.#watches.set(fault.id, this.#driver.watch(fault))
      await this.#remove(missed, observedMs)
      await this.#dropFinished(observedMs)
      return admitted.map((fault) => {
        if (fault === undefined || missed.includes(fault)) return undefined
        const outcome = outcomes?.get(fault.id)
        const agoMs = this.#clock.monotonicMs() - observedMs
        return { fault, atMs, agoMs, ...(outcome !== 'hit nothing' && outcome) }
      })
    })
  }

  /** Ends the selected faults at one instant, and returns them. If that fails, all of them stay. */
  end(isSelected: (fault: ActiveFault) => boolean): Promise<readonly ActiveFault[]> {
    return this.endSelection((active) => active.filter(isSelected))
  }

  /** Like `end`, for a choice that depends on the whole list. */
  endSelection(select: (active: readonly ActiveFault[]) => readonly ActiveFault[]) {
    return this.#inTurn(async () => {
      await this.#dropFinished()
      return this.#remove(select(this.#active))
    })
  }

  /** The result includes the faults that had already ended, each with the time of its end. */
  async endByIds(ids: readonly number[]): Promise<readonly FaultChange[]> {
    await this.end(({ id }) => ids.includes(id))
    const own = this.#ended.filter(({ fault }) => ids.includes(fault.id))
    this.#ended = this.#ended.filter((one) => !own.includes(one))
    return own.map(({ endMs, ...rest }) => ({ ...rest, agoMs: this.#clock.monotonicMs() - endMs }))
  }

  /**
   * Applies the active faults again, to follow changes of the cluster such as a pod's new address. `adopted`
   * are the faults of a previous supervisor.
   */
  sync(adopted: readonly ActiveFault[] = []): Promise<void> {
    return this.#inTurn(async () => {
      this.#active = [...this.#active, ...adopted]
      this.#lastId = Math.max(this.#lastId, ...adopted.map(({ id }) => id))
      for (const fault of adopted)
        if (fault.kind === 'partition') this.#lastPartition = Math.max(this.#lastPartition, fault.number ?? 0)
      await this.#dropFinished()
      // The predecessor may have died before it cut the disks' power. Cutting it twice loses nothing more.
      await this.#reconcile(this.#active.filter((one) => one.kind === 'power-cut' && adopted.includes(one)))
    })
  }

  impairments(): readonly ActiveImpairment[] {
    return this.#active
      .filter((one) => one.kind === 'impairment')
      .map((one) => ({ ...one.impairment, id: one.id }))
  }

  /** Begins an `Impairment` or a `Partition` of the control port's protocol. @throws FaultRefused */
  async impair(given: unknown): Promise<ActiveImpairment> {
    const { processes } = this.layout
    const impairment = parseImpairment(given, processes.filter(isMember), processes)
    const [begun] = await this.begin([{ kind: 'impairment', impairment }])
    assert(begun !== undefined, 'a valid impairment always begins')
    return { ...impairment, id: begun.fault.id }
  }

  /** Ends these impairments, by default all. @returns the sum of their hits */
  async clear(ids?: readonly number[]): Promise<number> {
    const selected = this.impairments()
      .filter(({ id }) => ids?.includes(id) ?? true)
      .map(({ id }) => id)
    return (await this.endByIds(selected)).reduce((sum, { hits = 0 }) => sum + hits, 0)
  }

  async #identified(fault: ParsedFault): Promise<ParsedFault> {
    const identify = async (target: FaultTarget) =>
      target.kind === 'pod' || target.kind === 'volume'
        ? { ...target, uid: await this.#driver.identify?.(target) }
        : target
    if (fault.kind === 'impairment') return fault
    if (fault.kind !== 'partition') return { ...fault, target: await identify(fault.target) }
    return {
      ...fault,
      groups: await Promise.all(fault.groups.map((group) => Promise.all(group.map(identify)))),
    }
  }

  /** Undefined if a command repeats a fault that is already active, or if the fault has nothing to act on. */
  async #admit(
    fault: ParsedFault,
    batch: readonly (ActiveFault | undefined)[],
  ): Promise<ActiveFault | undefined> {
    const others = [...this.#active, ...batch.filter((one) => one !== undefined)]
    if (others.length >= faultsMax)
      throw new FaultRefused('E_USAGE', 'cannot inject another fault', `${faultsMax} faults are active`)
    if (targetsIn(fault).length === 0 || (!fault.isScheduled && this.#isRepeated(fault, others)))
      return undefined
    try {
      const admitted = (await this.#driver.admit?.(fault)) ?? fault
      return {
        ...admitted,
        id: ++this.#lastId,
        ...(fault.kind === 'partition' && { number: ++this.#lastPartition }),
      }
    } catch (error) {
      if (fault.isScheduled && codeOf(error) === 'E_NOT_RUNNING') return undefined
      throw error
    }
  }

  /**
   * Whether the fault is already in effect.
   * @throws FaultRefused for a pause of a node or machine that has no power
   */
  #isRepeated(fault: ParsedFault, others: readonly ActiveFault[]): boolean {
    if (!('target' in fault)) return false
    const { kind, target } = fault
    const { processes, nodesOff } = this.wanted()
    const state = target.kind === 'process' ? processes.get(target.name) : undefined
    if (kind === 'pause' && 'node' in target && nodesOff.has(target.node))
      throw new FaultRefused('E_NOT_RUNNING', `cannot pause ${target.name}`, 'it has no power')
    if (state && kind === (state === 'paused' ? 'pause' : 'kill')) return true
    return others.some((one) => one.kind === kind && deepEqual(targetsIn(one), [target]))
  }

  /**
   * Whether the fault kills a pod that is still down from an earlier kill. The pod then stays down longer.
   */
  #prolongs(fault: ActiveFault): boolean {
    const isEarlierKill = (one: ActiveFault): boolean =>
      this.#watches.has(one.id) && isKillOfPod(one) && deepEqual(targetsIn(one), targetsIn(fault))
    return isKillOfPod(fault) && this.#active.some(isEarlierKill)
  }

  async #dropFinished(endMs?: number): Promise<void> {
    const { layout } = this
    const isFinished = (fault: ActiveFault): boolean => {
      const isLeft = (target: FaultTarget) =>
        !isUnknown(layout, target) && !this.#driver.isGone?.(target, fault)
      if (fault.kind === 'partition') return fault.groups.filter((group) => group.some(isLeft)).length < 2
      return isInstant(fault) || !targetsIn(fault).every(isLeft)
    }
    await this.#remove(this.#active.filter(isFinished), endMs, true)
  }

  async #remove(
    faults: readonly ActiveFault[],
    knownEndMs?: number,
    areFinished = false,
  ): Promise<readonly ActiveFault[]> {
    if (faults.length === 0) return []
    const reports = await Promise.all(faults.map((fault) => this.#reportOf(fault, areFinished)))
    const endMs = knownEndMs ?? this.#clock.monotonicMs()
    await this.#change(
      this.#active.filter((fault) => !faults.includes(fault)),
      [],
    )
    const ended = faults.map((fault, at) => ({
      fault,
      endMs,
      hits: this.#driver.takeHits?.(fault.id) ?? 0,
      witness: reports[at],
    }))
    for (const { id } of faults) this.#watches.delete(id)
    this.#ended = [...this.#ended, ...ended].slice(-faultsMax)
    return faults
  }

  /** Never rejects, because a fault must end even if it cannot be observed. */
  async #reportOf(fault: ActiveFault, isFinished: boolean): Promise<WitnessReport | undefined> {
    try {
      const report = await this.#watches.get(fault.id)?.()
      if (report === undefined || !isFinished || isInstant(fault)) return report
      return {
        ...report,
        text: `${report.text}, but the fault ended early, when its target was removed or restarted`,
      }
    } catch (error) {
      return { isSeen: false, text: `it could not be observed (${messageOf(error)})` }
    }
  }

  /** Replaces the list. If the driver fails halfway, this returns to the former list. */
  async #change(next: readonly ActiveFault[], begun: readonly ActiveFault[]) {
    const former = this.#active
    this.#active = next
    try {
      return await this.#reconcile(begun)
    } catch (error) {
      this.#active = former
      // Run `settle` even if `apply` fails again, because processes must resume even if the network cannot be
      // restored. The caller gets the first error.
      await Promise.allSettled([this.#driver.apply(this.wanted())])
      await Promise.allSettled([this.#driver.settle?.(this.wanted())])
      throw error
    }
  }

  async #reconcile(begun: readonly ActiveFault[]) {
    const active = this.#active
    const ids = active.map(({ id }) => id)
    assert(
      ids.every((id, at) => id > (ids[at - 1] ?? 0)),
      () => `the ids of faults ascend: ${ids.join()}`,
    )
    const wanted = this.wanted()
    const hit = active.flatMap((fault) => processesUnder(this.layout, fault))
    for (const name of [...wanted.processes.keys(), ...wanted.isolated.keys()])
      assert(hit.includes(name), `${name} is stopped or isolated only by a fault that names it`)
    await this.#driver.prepare?.(wanted)
    const atMs = this.#clock.wallMs()
    await this.#driver.apply(wanted)
    const outcomes = await this.#driver.applyOnce?.(begun.filter((fault) => 'target' in fault))
    const observedMs = this.#clock.monotonicMs()
    await this.#driver.settle?.(wanted)
    assert(this.#active === active, 'the list of faults does not change while the driver works')
    this.#setExpiries()
    return { atMs, observedMs, outcomes }
  }

  #setExpiries(): void {
    const impairments = this.impairments()
    for (const [id, timer] of this.#expiries)
      if (!impairments.some((one) => one.id === id) && this.#expiries.delete(id)) timer.cancel()
    // If the driver cannot end an expired impairment, the impairment stays in `status`, and `heal` shows the
    // error.
    const expire = (id: number) => {
      void Promise.allSettled([this.end((one) => one.id === id)])
    }
    for (const { id, forMs } of impairments)
      if (forMs && !this.#expiries.has(id))
        this.#expiries.set(
          id,
          this.#clock.setTimer(forMs, () => expire(id)),
        )
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work)
    this.#queue = Promise.allSettled([result])
    return result
  }
}
