/**
 * Runs a user's own clients while a cluster suffers faults, and records what they observe. `judgeApplication`
 * then gives the verdict.
 */
import { dirname } from 'node:path'
import { clusterPaths } from '../../../cluster/definition/cluster-file.ts'
import { type ClusterInternals, clusterInternals } from '../../../cluster/library/internals.ts'
import { fieldOf, trusted } from '../../../lib/api/meta/json.ts'
import type { Pod } from '../../../lib/api/types.ts'
import { completed, type Injection, type Schedule, type WrittenSchedule } from '../../../lib/faults/fault.ts'
import type { WitnessReport } from '../../../lib/faults/witness.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { withAnySignal } from '../../../lib/platform/async/signals.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { propertiesOf } from '../../../lib/platform/narrowing.ts'
import { warn, warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import { describeDuration } from '../../../lib/trace/wording.ts'
import type {
  ApplicationRecord,
  CallAttempt,
  ContainerCrash,
  OtherValues,
  VolumeUse,
} from '../../checkers/application-record.ts'
import { judgeApplication } from '../../checkers/application-verdict.ts'
import type { SearchLimits } from '../../checkers/engine/budget.ts'
import type { Model } from '../../checkers/models/model.ts'
import { type Run, withinRun } from '../../checkers/run.ts'
import type { StepsRecord } from '../../checkers/steps/step-record.ts'
import { runOfHistory } from '../../checkers/user-run.ts'
import { steps } from '../../history/history.ts'
import { modelCallOf, type ModelOperation } from '../../history/model-operation.ts'
import { CallRecorder as HistoryRecorder } from '../../history/recorder.ts'
import {
  callClient,
  ClientMistake,
  errorText,
  isProgramError,
  isResponse,
  requireUnchanged,
  throwIfFailure,
  readValuesOf,
} from './client-results.ts'
import { killedExitCode } from './crashes.ts'
import { EvidenceDirectory } from './evidence.ts'
import { operationKeyOf, withoutFalseFailures } from './false-failures.ts'
import { type FaultInjection, FaultLog, requireRunnable } from './fault-log.ts'
import { witnessInRun } from './fault-witness.ts'
import { placeOf, PodObserver, podTarget, UnreadyPods } from './pod-observer.ts'
import type { RecordedCluster, Recorder, RecorderOptions } from './recorder.ts'
import { ReplicaVolumes } from './replica-volumes.ts'
import type { ApplicationReplicas } from './replicas.ts'
import { revisionsOf } from './revisions.ts'
import { EarlierValues, nextValue } from './values.ts'

const tailMs = 1_000
/** The polling interval of everything that only waits for the application. */
const pollMs = 500
/** The kubelet's longest back-off, and some time for the restart. */
const backOffMsMax = 330_000
const prefix = 'set/'
const acknowledged = { type: 'ok', revision: 0, succeeded: true, results: [] } as const
/** The types of a call's input that count as reads if the model has no `isReadOnly`. */
const readTypes: readonly unknown[] = ['read', 'get', 'contains']
/** The property of a recorder's `operations` that leads back to the recorder. */
const recorderKey = Symbol('recorder')

/** @throws RangeError */
export function recorder<Input = unknown, Output = unknown>(
  cluster: RecordedCluster,
  options: RecorderOptions = {},
): Recorder<Input, Output> {
  return new ApplicationRun(cluster, options)
}

/** The recorder whose `operations` these are, so that a check of them can show the faults and pods too. */
export function recorderOf(operations: unknown): Pick<Recorder, 'result'> | undefined {
  return trusted(propertiesOf(operations)[recorderKey])
}

/** What the recorder learns in the course of a run, apart from the operations and the faults. */
type Notes = Pick<
  ApplicationRecord,
  'failure' | 'lacking' | 'otherValues' | 'mistake' | 'hasUnawaitedWork' | 'interruptions'
>

export class ApplicationRun<Input, Output> implements Recorder<Input, Output> {
  lastWriteError: unknown
  readonly #cluster: RecordedCluster
  readonly #internals: ClusterInternals | undefined
  readonly #options: Required<RecorderOptions>
  /** The pods of an `Application.test`. Without them, the replicas are inferred. */
  readonly #testedPods: readonly string[] | undefined
  readonly #zeroMs: number
  readonly #recorder = new HistoryRecorder<Input, Output>({ monotonicMs: () => this.nowMs() })
  readonly #pods: PodObserver | undefined
  readonly #volumes: ReplicaVolumes | undefined
  readonly #evidence: EvidenceDirectory
  readonly #attempts: (CallAttempt & { readonly call?: { readonly input: Input } | undefined })[] = []
  readonly #faults: FaultLog
  readonly #earlier = new EarlierValues()
  readonly #notes: { -readonly [Name in keyof Notes]: Notes[Name] } = {
    hasUnawaitedWork: false,
    interruptions: [],
  }
  #volumeUses: { readonly atMs: number; readonly uses: readonly VolumeUse[] } = { atMs: 0, uses: [] }
  #hasSynced = false
  #steps: (() => StepsRecord) | undefined

  constructor(
    cluster: RecordedCluster,
    options: RecorderOptions,
    tested?: Pick<ApplicationReplicas, 'targets' | 'namespace'>,
  ) {
    if (typeof cluster?.nowMs !== 'function')
      throw new RangeError('recorder expects the cluster of startCluster()')
    warnOfUnknownOptions('recorder', options, ['title', 'timeoutMs', 'intervalMs', 'runsDir', 'syncDisks'])
    const {
      title = 'an application under faults',
      timeoutMs = 1_000,
      intervalMs = 50,
      runsDir = 'runs',
      syncDisks = false,
    } = options
    for (const [name, value] of Object.entries({ timeoutMs, intervalMs }))
      if (!(value > 0 && Number.isFinite(value)))
        throw new RangeError(`${name} must be positive, found ${value}`)
    const internals = clusterInternals.get(cluster)
    const hasDisks = internals?.settings.volumeType === 'disk'
    if (syncDisks && !hasDisks) throw new RangeError("syncDisks needs a cluster with volumeType: 'disk'")
    this.#cluster = cluster
    this.#internals = internals
    this.#options = { title, timeoutMs, intervalMs, runsDir, syncDisks }
    this.#testedPods = tested?.targets
    this.#zeroMs = cluster.nowMs()
    this.#faults = new FaultLog(cluster, this.#zeroMs)
    this.#pods = internals && new PodObserver(internals, () => this.nowMs(), tested?.namespace)
    if (hasDisks) this.#volumes = new ReplicaVolumes(clusterPaths(dirname(`${cluster.kubeconfigPath}`)).nodes)
    this.#evidence = new EvidenceDirectory(runsDir, internals?.closed)
    Object.defineProperty(this.#recorder.calls, recorderKey, { value: this })
  }

  get operations(): readonly ModelOperation<Input, Output>[] {
    // The caller will judge the operations, perhaps as a copy, so the run need not be saved as unfinished.
    if (this.#recorder.operations.length === 0) this.#evidence.release()
    return this.#recorder.calls
  }

  async run(schedule: WrittenSchedule, clients: readonly (() => unknown)[]): Promise<void> {
    if (![schedule, clients].every(Array.isArray) || clients.some((client) => typeof client !== 'function'))
      throw new RangeError('run(schedule, clients) needs a list of faults, and a list of functions')
    await requireRunnable(this.#cluster, schedule)
    await this.#drive(() => this.play(completed(schedule)), clients)
  }

  /** Like `run`, but `perform` chooses the faults as it goes. `recordOf` gives its steps so far. */
  runSteps(
    recordOf: () => StepsRecord,
    perform: () => Promise<void>,
    clients: readonly (() => unknown)[],
  ): Promise<void> {
    this.#steps = recordOf
    return this.#drive(perform, clients)
  }

  play(schedule: Schedule, inject?: FaultInjection): Promise<void> {
    return this.#faults.play(schedule, inject)
  }

  get attempts(): readonly CallAttempt[] {
    return this.#attempts
  }

  /** Counts a request that a client in a pod has made and timed itself. */
  noteRequest(attempt: CallAttempt): void {
    this.#attempts.push(attempt)
  }

  async write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean> {
    requireFunction('write(client, perform)', perform)
    const value = nextValue()
    const finish = this.#recorder.begin(
      `${client}`,
      steps({ type: 'put', key: prefix + value, value, isBlind: true }),
    )
    const settle = this.#attempt(client)
    try {
      const result = await this.#perform('write', (signal) => perform(value, signal))
      throwIfFailure(result)
      const code = 'not acknowledged'
      settle(result === false ? 'failed' : 'acknowledged', code)
      finish(result === false ? { type: 'failed', code } : acknowledged)
      return result !== false
    } catch (error) {
      this.lastWriteError = error
      settle('unknown', error)
      finish({ type: 'unknown', code: errorText(error) })
      if (error instanceof ClientMistake) throw error
      return false
    }
  }

  async read(perform: () => Promise<Iterable<string | number>>): Promise<void> {
    requireFunction('read(perform)', perform)
    const finish = this.#recorder.begin('reader', steps({ type: 'get', key: prefix, isPrefix: true }))
    try {
      const found = readValuesOf(await this.untilRecovered(() => this.#savingIfHung('the read', perform())))
      const written = this.#writeIds()
      requireUnchanged(found, new Set(written.keys()))
      if (this.#testedPods === undefined) this.#judgeOtherValues(found, written)
      const entries = found
        .filter((value) => written.has(value))
        .map((value) => ({ key: prefix + value, value, createRevision: 0, modRevision: 0, version: 0 }))
      finish({ ...acknowledged, results: [entries] })
    } catch (error) {
      finish({ type: 'failed', code: errorText(error) })
      throw error
    }
  }

  async call(
    client: string,
    input: Input,
    perform: (signal: AbortSignal) => Promise<Output>,
    key?: string,
  ): Promise<Output | undefined> {
    requireFunction('call(client, input, perform)', perform)
    const finish = this.#recorder.beginCall(client, input, key)
    const settle = this.#attempt(client, { input })
    try {
      const output = await this.#perform('call', perform)
      finish(output)
      settle('acknowledged')
      return output
    } catch (error) {
      settle('unknown', error)
      if (error instanceof ClientMistake) throw error
      return undefined
    }
  }

  result<State>(model?: Model<State, Input, Output>, limits?: SearchLimits): Run {
    const run = this.#evidence.save(this.#snapshot(model, limits))
    for (const warning of run.verdict.coverage?.warnings ?? []) warn(`${run.title}: ${warning}`)
    return run
  }

  /** If `wait` throws after a fault, the application has not recovered. @throws the error of `wait` */
  async untilRecovered<T>(wait: () => Promise<T>): Promise<T> {
    this.#notes.failure = undefined
    return this.#observed(() => this.#excusingBackOffs(wait)).catch((error: unknown) => {
      const unready = this.#pods?.unready() ?? []
      const isRepeated = unready.length > 0 && propertiesOf(error).cause instanceof UnreadyPods
      const message = [...unready, isRepeated ? messageOf(error).split('\n')[0] : errorText(error)].join('\n')
      // A TypeError or the like is the client's mistake, except in `Application.test`. That has seen its
      // client work, so a later such error comes from an unexpected response.
      const isTypo = this.#testedPods === undefined && isProgramError(propertiesOf(error).cause ?? error)
      const isMistake = error instanceof ClientMistake || isTypo
      if (!this.#internals?.closed.aborted) this.#notes.failure = { message, atMs: this.nowMs(), isMistake }
      throw error
    })
  }

  /** `reads` has the values of each replica, by its name. */
  noteDivergence(reads: ReadonlyMap<string, ReadonlySet<string>>): void {
    const stored = [...this.#writeIds()].filter(([value]) =>
      [...reads.values()].some((own) => own.has(value)),
    )
    const lacking = [...reads].map(
      ([name, own]) => [name, stored.filter(([value]) => !own.has(value)).map(([, id]) => id)] as const,
    )
    this.#internals?.closed.throwIfAborted()
    this.#notes.lacking = Object.fromEntries(lacking.filter(([, ids]) => ids.length > 0))
  }

  noteOtherValues(values: OtherValues | undefined): void {
    this.#notes.otherValues = values
  }

  /** Carries out the option `syncDisks`. @returns whether this call has synced */
  async syncDisksOnce(): Promise<boolean> {
    if (!this.#options.syncDisks || this.#hasSynced) return false
    this.#hasSynced = true
    await this.#volumes?.sync()
    return true
  }

  /** A recorder's first read, if it precedes all writes and faults, shows what was stored before the run. */
  #judgeOtherValues(found: readonly string[], written: ReadonlyMap<string, number>): void {
    const reads = new Map([['the application', new Set(found)]])
    if (this.#faults.schedules.length === 0 && written.size === 0) this.#earlier.note(reads)
    // The operations of a model can store and remove anything.
    else if (this.#recorder.calls.length === 0) this.noteOtherValues(this.#earlier.judge(reads, written))
  }

  async #drive(perform: () => Promise<void>, clients: readonly (() => unknown)[]): Promise<void> {
    this.#notes.interruptions = []
    await this.#observed(() => this.#withClients(perform, clients)).catch((error: unknown) => {
      this.#notes.interruptions = [`the run ended with an error: ${errorText(error)}`]
      this.#evidence.announce(this.#snapshot())
      throw error
    })
  }

  async #withClients(perform: () => Promise<void>, clients: readonly (() => unknown)[]): Promise<void> {
    const cluster = this.#cluster
    await this.syncDisksOnce()
    await this.#faults.readLayout(this.#internals?.settings.machines !== undefined)
    let pauseMs = this.#options.intervalMs
    let isOver = false
    let runningCount = clients.length
    const repeat = async (client: () => unknown): Promise<void> => {
      for (; !isOver; await cluster.sleep(pauseMs)) await client()
    }
    const loops = Promise.allSettled(
      clients.map((client) => repeat(client).finally(() => (runningCount -= 1))),
    )
    try {
      await perform()
      const endMs = this.nowMs()
      // Each step has waited for its clients already.
      if (this.#steps === undefined) await cluster.sleep(tailMs)
      pauseMs = Math.max(pauseMs, pollMs)
      // `Application.test` has its own wait for the recovery.
      if (this.#testedPods === undefined) await this.#untilSuccess(endMs, () => runningCount > 0)
    } finally {
      isOver = true
    }
    for (const loop of await this.#savingIfHung('a client', loops))
      if (loop.status === 'rejected') throw loop.reason
  }

  /**
   * Waits until a write that began after `sinceMs` has succeeded, or, if no write has ever succeeded, any
   * operation. A timeout is no error, because the verdict reports it.
   */
  async #untilSuccess(sinceMs: number, hasClients: () => boolean): Promise<void> {
    const isDone = (): boolean => {
      const successes = this.#attempts.filter(({ outcome }) => outcome === 'acknowledged')
      const last = successes.findLast(({ isWrite }) => isWrite) ?? successes.at(-1)
      return !hasClients() || last === undefined || last.callMs >= sinceMs
    }
    const wait = async (): Promise<void> => {
      await this.#sleepUntil(isDone, this.#internals?.settings.timeoutMs ?? 0)
      if (!isDone()) throw new Error('no operation has succeeded')
    }
    if (!isDone()) await this.#excusingBackOffs(wait).catch(() => {})
  }

  /**
   * The kubelet delays each restart of a container longer than the last, by up to five minutes. The
   * application is not to blame for that delay if a fault has killed the container, so `wait` then gets
   * another attempt.
   */
  async #excusingBackOffs<T>(wait: () => Promise<T>): Promise<T> {
    const killsOf = () => this.#faults.kills(this.#pods?.pods.map(placeOf) ?? [])
    const lastExcusedMs = (): number => {
      const kills = killsOf()
      const excused = (this.#pods?.backOffs ?? []).filter(
        ({ pod, restarts }) => restarts < kills.filter((name) => name === pod).length,
      )
      return Math.max(...excused.map(({ lastSeenMs }) => lastSeenMs))
    }
    for (let attempt = 0; ; attempt += 1) {
      await this.#sleepUntil(() => lastExcusedMs() < this.nowMs() - 2 * pollMs, backOffMsMax)
      const startMs = this.nowMs()
      try {
        return await wait()
      } catch (error) {
        if (error instanceof ClientMistake || lastExcusedMs() < startMs || attempt > killsOf().length)
          throw error
      }
    }
  }

  async #sleepUntil(condition: () => boolean, timeoutMs: number): Promise<void> {
    const endMs = this.nowMs() + timeoutMs
    while (!condition() && this.nowMs() < endMs) await this.#cluster.sleep(pollMs)
  }

  /** The run so far, with its verdict. */
  #snapshot<State>(model?: Model<State, Input, Output>, limits?: SearchLimits, interruption?: string): Run {
    const operations = withoutFalseFailures(this.#recorder.operations)
    const endMs = this.nowMs() + 1
    const history = { operations, watches: [], startRevision: 0, isShared: true, stalls: [] }
    const record = this.#record(model, endMs)
    const interruptions = interruption ? [interruption, ...record.interruptions] : record.interruptions
    const application = { ...record, interruptions }
    const run: Run = {
      title: this.#options.title,
      command: this.#faults.schedules
        .map((faults) => `cluster.faults.run(${JSON.stringify(faults)})`)
        .join('; '),
      history,
      checkOptions: { model: 'set' },
      strikes: this.#faults
        .injections(endMs)
        .map((injection, at) => withWitness(injection, record.faults[at]?.witness)),
      misses: [...this.#faults.misses],
      samples: [],
      record: { events: this.#pods?.events ?? [] },
      endMs,
      application,
      verdict: judgeApplication(history, application),
      log: [],
    }
    if (model === undefined) return { ...run, calls: this.#recorder.calls.map(modelCallOf) }
    return { ...withinRun(runOfHistory(this.#recorder.calls, { ...limits, model }), run), application }
  }

  #record<State>(model: Model<State, Input, Output> | undefined, endMs: number): ApplicationRecord {
    const { timeoutMs, intervalMs } = this.#options
    const { pods, areSelected } = this.#replicas()
    const replicas = [...new Set(pods.map(({ metadata }) => podTarget(metadata)))]
    const attempts = this.#attempts.map(({ call, ...one }) =>
      call && model?.isReadOnly ? { ...one, isWrite: !model.isReadOnly(call.input, undefined) } : one,
    )
    const faults = this.#faults.injectedFaults(pods.map(placeOf), areSelected, endMs)
    const observations = { faults, attempts, events: this.#pods?.events ?? [] }
    return {
      ...this.#notes,
      ...(this.#steps && { steps: this.#steps() }),
      driver: this.#testedPods ? 'test' : 'recorder',
      hasRealPods: this.#hasRealPods,
      hasModel: model !== undefined,
      replicas,
      crashes: this.#crashesOf(pods),
      revisions: areSelected ? revisionsOf(pods) : [],
      attempts,
      silenceMsMax: 2 * (timeoutMs + intervalMs),
      scheduledFaultCount: this.#faults.schedules.flat().length,
      faults: faults.map((fault) => ({ ...fault, witness: witnessInRun(fault, observations) })),
      volumes: this.#volumeUses.uses,
      unready: this.#pods?.unready(replicas) ?? [],
    }
  }

  /**
   * The pods of the test, or else those of any `deploy`, or else all. A pod that was replaced is listed
   * twice.
   */
  #replicas(): { readonly pods: readonly Pod[]; readonly areSelected: boolean } {
    const all = this.#pods?.pods ?? []
    const deployed = this.#pods?.deployedPods ?? []
    const successors = (this.#steps?.().pods ?? []).map(({ name }) => name)
    const isTested = ({ metadata }: Pod): boolean =>
      this.#testedPods?.includes(podTarget(metadata)) || successors.includes(`${metadata.name}`)
    const tested = this.#testedPods && all.filter(isTested)
    const selected = tested ?? (deployed.length > 0 ? deployed : undefined)
    return { pods: selected ?? all, areSelected: selected !== undefined }
  }

  #crashesOf(replicas: readonly Pod[]): readonly ContainerCrash[] {
    const places = replicas.map(placeOf)
    const killed = this.#faults.kills(places)
    return (this.#pods?.crashes ?? [])
      .filter(({ pod }) => places.some(({ name }) => name === pod))
      .filter(
        ({ pod, exitCode, reason }) =>
          exitCode !== killedExitCode || reason === 'OOMKilled' || !killed.includes(pod),
      )
  }

  /** The operation id of each write, by the value that it stores. */
  #writeIds(): ReadonlyMap<string, number> {
    const ids = new Map(
      this.#recorder.operations.map((one) => [`${operationKeyOf(one)}`.slice(prefix.length), one.id]),
    )
    ids.delete('')
    return ids
  }

  get #hasRealPods(): boolean {
    return this.#internals?.settings.runtime !== 'fake'
  }

  async #observed<T>(work: () => Promise<T>): Promise<T> {
    this.#guard()
    return this.#pods ? this.#pods.during(work) : work()
  }

  /**
   * Saves the run so far if `work` takes very long. The user's code may take as long as it needs, but a test
   * runner that gives up on that code may use SIGKILL.
   */
  async #savingIfHung<T>(who: string, work: Promise<T>): Promise<T> {
    if (this.#internals === undefined) return work
    const { settings, platform, closed } = this.#internals
    const ended = new AbortController()
    // Twice the timeout, so that a `waitFor` in the user's code times out first.
    const limitMs = 2 * settings.timeoutMs
    const save = (): void => {
      this.#evidence.announce(this.#unfinished(`${who} has not returned for ${describeDuration(limitMs)}`))
      this.#guard()
    }
    withAnySignal([closed, ended.signal], (signal) => sleep(platform.clock, limitMs, signal)).then(
      save,
      () => {},
    )
    return Promise.resolve(work).finally(() => ended.abort())
  }

  #guard(): void {
    this.#evidence.guard((cause) => this.#unfinished(`${cause} before the run had a result`))
  }

  /** The run so far, for a run that ends early. `reason` is added only if the run is inconclusive anyway. */
  #unfinished(reason: string): Run {
    const run = this.#snapshot()
    return run.verdict.result === 'unknown' ? this.#snapshot(undefined, undefined, reason) : run
  }

  /** Counts a write, or else a `call`, for the coverage. @returns the function that counts its outcome */
  #attempt(
    client: string,
    call?: { readonly input: Input },
  ): (outcome: CallAttempt['outcome'], error?: unknown) => void {
    const isWrite = !readTypes.includes(fieldOf(call?.input, 'type') ?? call?.input)
    const begun = { client: `${client}`, isWrite, call, callMs: this.nowMs() }
    const id =
      this.#attempts.push({ ...begun, returnMs: begun.callMs, outcome: 'unknown', hasResponse: false }) - 1
    this.#guard()
    return (outcome, error) => {
      const text = outcome === 'acknowledged' ? undefined : errorText(error)
      this.#attempts[id] = {
        ...begun,
        returnMs: this.nowMs(),
        outcome,
        error: text,
        hasResponse: isResponse(error),
      }
      if (outcome === 'acknowledged' && isWrite) this.#noteVolumeUses()
    }
  }

  /**
   * Records which volumes the replicas have written to, until the first fault if possible. After a fault, the
   * volumes would also show what the application writes when it restarts.
   */
  #noteVolumeUses(): void {
    const volumes = this.#volumes
    const atMs = this.nowMs()
    if (volumes === undefined) return
    const isDue = this.#faults.injections(atMs).length === 0 && atMs - this.#volumeUses.atMs >= pollMs
    if (isDue || this.#volumeUses.uses.length === 0)
      this.#volumeUses = { atMs, uses: this.#replicas().pods.flatMap((pod) => volumes.usesOf(pod)) }
  }

  /** @throws ClientMistake, or the error of `perform` */
  async #perform<T>(name: string, perform: (signal: AbortSignal) => T | Promise<T>): Promise<T> {
    const { result, missing } = await this.#inTime((signal) => callClient(() => perform(signal)))
    if (missing === undefined) return result
    this.#notes.hasUnawaitedWork = true
    // Tolerate a missing `await` with simulated pods. There, the function may be the application itself,
    // which goes on working in the background.
    if (missing === 'await' && !this.#hasRealPods) return result
    this.#notes.mistake = `${name} returned before its request had finished; it must ${missing} the promise of that request`
    throw new ClientMistake(this.#notes.mistake)
  }

  /** Enforces `timeoutMs`. The cluster's `sleep` cannot be cancelled, so the timer sleeps in short steps. */
  async #inTime<T>(perform: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const late = new AbortController()
    const endMs = this.nowMs() + this.#options.timeoutMs
    let isSettled = false
    const work = perform(late.signal)
    const watch = async (): Promise<T> => {
      while (!isSettled && this.nowMs() < endMs)
        await this.#cluster.sleep(Math.min(50, this.#options.timeoutMs))
      if (isSettled) return work
      late.abort(Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' }))
      throw late.signal.reason
    }
    try {
      // A client may react to the abort by returning. That is no acknowledgement, so check the signal
      // afterwards.
      const result = await Promise.race([work, watch()])
      late.signal.throwIfAborted()
      return result
    } finally {
      isSettled = true
    }
  }

  /** The history's clock. */
  nowMs(): number {
    return this.#cluster.nowMs() - this.#zeroMs
  }
}

/** A fault that lacks its witness has no evidence of an effect. */
function withWitness(injection: Injection, witness: WitnessReport | undefined): Injection {
  return { ...injection, witness, evidence: witness?.isSeen === false ? undefined : injection.evidence }
}

/** Checks `perform` early, because the TypeError of calling a non-function would be an unknown outcome. */
function requireFunction(signature: string, perform: unknown): void {
  if (typeof perform !== 'function') throw new RangeError(`${signature} needs a function as perform`)
}
