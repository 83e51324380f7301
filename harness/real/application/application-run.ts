/**
 * Runs a user's own clients while a cluster suffers faults, and judges what they have recorded. See
 * `docs/tutorials/applications.md`.
 */
import { fieldOf } from '../../../lib/api/meta/json.ts'
import type { Fault, Injection, Schedule } from '../../../lib/faults/fault.ts'
import { type Miss, missesOf } from '../../../lib/faults/misses.ts'
import { type ClusterInternals, clusterInternals } from '../../../cluster/library/internals.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { warn, warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import { withAnySignal } from '../../../lib/platform/async/signals.ts'
import { duration } from '../../../lib/trace/wording.ts'
import { checkLostWrites } from '../../checkers/lost-writes.ts'
import type { SearchLimits } from '../../checkers/engine/budget.ts'
import type { Model } from '../../checkers/models/model.ts'
import { runOfHistory } from '../../checkers/user-run.ts'
import { mergeVerdicts, type Verdict, verdictOf, type Violation } from '../../checkers/verdict.ts'
import { isOk, mayWrite, type OkOperation, type Operation, steps } from '../../history/history.ts'
import { callOf, type ModelOperation } from '../../history/model-operation.ts'
import { Recorder as HistoryRecorder } from '../../history/recorder.ts'
import { type Run, withinRun } from '../../checkers/run.ts'
import { type Attempt, coverageOf, stoppedWrites } from '../../checkers/coverage.ts'
import { Evidence } from './evidence.ts'
import { PodObserver } from './pod-observer.ts'

/** The part of a `Cluster` that a recorder uses. */
export interface RecordedCluster {
  nowMs(): number
  sleep(durationMs: number): Promise<void>
  readonly faults: {
    run(
      schedule: Schedule,
      options?: { onInjection(injection: Injection): void },
    ): Promise<readonly Injection[]>
  }
}

export interface RecorderOptions {
  /** The heading of the report. */
  readonly title?: string
  /** After this time, a `write` or `call` is aborted and its outcome is unknown. Default 1,000. */
  readonly timeoutMs?: number
  /** The pause of each client of `run` between two turns. Default 50. */
  readonly intervalMs?: number
  /** Where a run that does not hold is saved. Default `runs`. */
  readonly runsDir?: string
}

export interface Recorder<Input = unknown, Output = unknown> {
  /**
   * Calls each client again and again, until a second after the schedule has ended.
   * @throws the first error of a client or of the schedule, once no fault is active
   */
  run(schedule: Schedule, clients: readonly (() => unknown)[]): Promise<void>
  /**
   * `perform` must store `value`, a whole number in decimal below 2³¹ that no other write gets. The write
   * has failed if `perform` returns `false`, and its outcome is unknown if `perform` throws or times out.
   * @returns whether it was acknowledged
   */
  write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean>
  /**
   * `perform` must return all stored values. Only the last read counts.
   * @throws its error. After faults, the result is then that the application did not recover.
   */
  read(perform: () => Promise<Iterable<string | number>>): Promise<void>
  /** Checks for lost writes, and with a model the operations of `call`. Saves a run that does not hold. */
  result<State>(model?: Model<State, Input, Output>, limits?: SearchLimits): Run
  /** Records an operation of a model on the object `key`. @returns undefined if its outcome is unknown */
  call(
    client: string,
    input: Input,
    perform: (signal: AbortSignal) => Promise<Output>,
    key?: string,
  ): Promise<Output | undefined>
  /** Those of `call`, for `linearizable(operations, model)`. */
  readonly operations: readonly ModelOperation<Input, Output>[]
}

/** By its `operations`, so that a check of those finds the faults and pods of their run. */
export const recorders = new WeakMap<object, Pick<Recorder, 'result'>>()

const tailMs = 1_000
const prefix = 'set/'
const acknowledged = { type: 'ok', revision: 0, succeeded: true, results: [] } as const
/** They tell reads from writes if the model has no `isReadOnly`. */
const readTypes: readonly unknown[] = ['read', 'get', 'contains']
let lastValue: number | undefined

/** @throws RangeError */
export function recorder<Input = unknown, Output = unknown>(
  cluster: RecordedCluster,
  options: RecorderOptions = {},
): Recorder<Input, Output> {
  return new ApplicationRun(cluster, options)
}

export class ApplicationRun<Input, Output> implements Recorder<Input, Output> {
  readonly #cluster: RecordedCluster
  readonly #internals: ClusterInternals | undefined
  readonly #options: Required<RecorderOptions>
  readonly #zeroMs: number
  readonly #recorder = new HistoryRecorder<Input, Output>({ monotonicMs: () => this.#nowMs() })
  readonly #pods: PodObserver | undefined
  readonly #evidence: Evidence
  readonly #attempts: (Attempt & { readonly call?: { readonly input: Input } | undefined })[] = []
  readonly #schedules: {
    readonly faults: Schedule
    readonly startMs: number
    injections: readonly Injection[]
  }[] = []
  readonly #misses: Miss[] = []
  /** The errors of the last schedule and of the last wait for the recovery. */
  #runError: string | undefined
  #recoveryFailure: Violation | undefined

  constructor(cluster: RecordedCluster, options: RecorderOptions) {
    if (typeof cluster?.nowMs !== 'function')
      throw new RangeError('recorder expects the cluster of startCluster()')
    warnOfUnknownOptions('recorder', options, ['title', 'timeoutMs', 'intervalMs', 'runsDir'])
    const {
      title = 'an application under faults',
      timeoutMs = 1_000,
      intervalMs = 50,
      runsDir = 'runs',
    } = options
    for (const [name, value] of Object.entries({ timeoutMs, intervalMs }))
      if (!(value > 0 && Number.isFinite(value)))
        throw new RangeError(`${name} must be positive, found ${value}`)
    const internals = clusterInternals.get(cluster)
    this.#cluster = cluster
    this.#internals = internals
    this.#options = { title, timeoutMs, intervalMs, runsDir }
    this.#zeroMs = cluster.nowMs()
    this.#pods = internals && new PodObserver(internals, () => this.#nowMs())
    this.#evidence = new Evidence(runsDir, internals?.closed)
    recorders.set(this.#recorder.calls, this)
  }

  get operations(): readonly ModelOperation<Input, Output>[] {
    // Whoever takes them judges them, perhaps as a copy.
    if (this.#recorder.operations.length === 0) this.#evidence.release()
    return this.#recorder.calls
  }

  async run(schedule: Schedule, clients: readonly (() => unknown)[]): Promise<void> {
    this.#runError = undefined
    await this.#observed(() => this.#play(schedule, clients)).catch((error: unknown) => {
      this.#runError = `the run ended with an error: ${errorText(error)}`
      this.#evidence.announce(this.#judge())
      throw error
    })
  }

  async write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean> {
    requireFunction('write(client, perform)', perform)
    const value = nextValue()
    const finish = this.#recorder.begin(
      `${client}`,
      steps({ type: 'put', key: prefix + value, value, isBlind: true }),
    )
    const settle = this.#attempt(client)
    const [outcome, code] = await this.#inTime(async (signal) => perform(value, signal)).then(
      (result) =>
        result === false ? (['failed', 'not acknowledged'] as const) : (['acknowledged'] as const),
      (error: unknown) => ['unknown', errorText(error)] as const,
    )
    settle(outcome, code)
    finish(outcome === 'acknowledged' ? acknowledged : { type: outcome, code })
    return outcome === 'acknowledged'
  }

  async read(perform: () => Promise<Iterable<string | number>>): Promise<void> {
    requireFunction('read(perform)', perform)
    const finish = this.#recorder.begin('reader', steps({ type: 'get', key: prefix, isPrefix: true }))
    const found = await this.#savingIfHung('the read', this.recovery(perform)).catch((error: unknown) => {
      finish({ type: 'failed', code: errorText(error) })
      throw error
    })
    const written = new Set(this.#recorder.operations.map(keyOf))
    const entries = valuesOf(found)
      .map((value) => ({ key: prefix + value, value, createRevision: 0, modRevision: 0, version: 0 }))
      .filter(({ key }) => key !== prefix && written.has(key))
    finish({ ...acknowledged, results: [entries] })
  }

  /** If `wait` throws after a fault, the application has not recovered. @throws its error */
  async recovery<T>(wait: () => Promise<T>): Promise<T> {
    this.#recoveryFailure = undefined
    return this.#observed(wait).catch((error: unknown) => {
      const unready = this.#pods?.unready ?? []
      const message = [
        ...(unready.length > 0 ? unready : ['no pod is reported as unready']),
        errorText(error),
      ].join('\n')
      if (!this.#internals?.closed.aborted)
        this.#recoveryFailure = { checker: 'recovery', message, atMs: this.#nowMs(), operations: [] }
      throw error
    })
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
      const output = await this.#inTime(perform)
      finish(output)
      settle('acknowledged')
      return output
    } catch (error) {
      settle('unknown', errorText(error))
      return undefined
    }
  }

  result<State>(model?: Model<State, Input, Output>, limits?: SearchLimits): Run {
    const run = this.#evidence.save(this.#judge(model, limits))
    for (const warning of run.verdict.coverage?.warnings ?? []) warn(`${run.title}: ${warning}`)
    return run
  }

  async #play(faults: Schedule, clients: readonly (() => unknown)[]): Promise<void> {
    const cluster = this.#cluster
    const played = { faults, startMs: this.#nowMs(), injections: new Array<Injection>() }
    const begun = new Map<Fault, Injection>()
    const onInjection = (injection: Injection): void => {
      played.injections = [...begun.set(injection.fault, injection).values()]
    }
    this.#schedules.push(played)
    let isOver = false
    const loops = Promise.allSettled(
      clients.map(async (client) => {
        for (; !isOver; await cluster.sleep(this.#options.intervalMs)) await client()
      }),
    )
    try {
      played.injections = [...(await cluster.faults.run(faults, { onInjection }))]
      this.#misses.push(...missesOf(faults, played.injections))
      await cluster.sleep(tailMs)
    } finally {
      isOver = true
    }
    for (const loop of await this.#savingIfHung('a client', loops))
      if (loop.status === 'rejected') throw loop.reason
  }

  #judge<State>(model?: Model<State, Input, Output>, limits?: SearchLimits): Run {
    const checked = model && runOfHistory(this.#recorder.calls, { ...limits, model })
    const attempts = this.#attempts.map((one) =>
      one.call && model?.isReadOnly ? { ...one, isWrite: !model.isReadOnly(one.call.input, undefined) } : one,
    )
    const events = this.#pods?.events ?? []
    const [operations, endMs] = [withoutFalseFailures(this.#recorder.operations), this.#nowMs() + 1]
    const strikes = this.#schedules
      .flatMap(({ injections }) => injections.filter(({ targets }) => targets.length > 0))
      .map((one) => ({
        ...one,
        startMs: one.startMs - this.#zeroMs,
        endMs: Math.min(one.endMs - this.#zeroMs, endMs),
      }))
    const verdict = mergeVerdicts([
      verdictOf([], this.#doubts(attempts, strikes)),
      checked && !operations.some(({ request }) => mayWrite(request))
        ? verdictOf([])
        : checkLostWrites(operations),
      this.#judgeRecovery(strikes),
    ])
    const coverage = coverageOf(attempts, strikes, events)
    const warnings = [...coverage.warnings, ...this.#warnings(verdict)]
    const run: Run = {
      title: this.#options.title,
      command: this.#schedules
        .map(({ faults }) => `cluster.faults.run(${JSON.stringify(faults)})`)
        .join('; '),
      history: { operations, watches: [], startRevision: 0, isShared: true, stalls: [] },
      checkOptions: { model: 'set' },
      strikes,
      misses: [...this.#misses],
      samples: [],
      record: { events },
      endMs,
      verdict: { ...verdict, doubts: [...new Set(verdict.doubts)], coverage: { ...coverage, warnings } },
      log: [],
    }
    return checked ? withinRun(checked, run) : { ...run, calls: this.#recorder.calls.map(callOf) }
  }

  get #lastRead(): OkOperation | undefined {
    return this.#recorder.operations.filter(isOk).findLast(({ request }) => !mayWrite(request))
  }

  /** One successful read after the faults proves the recovery. A failure during them proves nothing. */
  #judgeRecovery(strikes: readonly Injection[]): Verdict {
    const [read, failure] = [this.#lastRead, this.#recoveryFailure]
    const isAfterFaults = (atMs: number): boolean => strikes.every(({ endMs }) => endMs <= atMs)
    if (read && isAfterFaults(read.callMs)) return verdictOf([])
    if (failure && strikes.length === 0)
      return verdictOf([], [`the application failed without a fault: ${failure.message}`])
    if (failure && isAfterFaults(failure.atMs)) return verdictOf([failure])
    return verdictOf([], read ? ['the last read began before the last fault had ended'] : [])
  }

  #warnings({ result, violations }: Verdict): readonly string[] {
    const failure = this.#recoveryFailure
    return [
      ...(failure ? [] : (this.#pods?.unready ?? []).map((text) => `at the end, ${text}`)),
      result === 'held' && failure && `the last read failed: ${failure.message.replaceAll('\n', '; ')}`,
      violations.some(({ checker }) => checker === 'lost-writes') &&
        this.#lastRead?.outcome.results.flat().length === 0 &&
        'the read has none of the written values; check that it returns them unchanged, and removes none',
    ].filter((warning) => typeof warning === 'string')
  }

  #doubts(attempts: readonly Attempt[], strikes: readonly Injection[]): readonly string[] {
    const dueTimes = this.#schedules.flatMap(({ startMs, injections }) =>
      injections.map(({ fault }) => startMs + fault.atMs),
    )
    const silenceMsMax = 2 * (this.#options.timeoutMs + this.#options.intervalMs)
    return [
      this.#runError,
      strikes.length === 0 && this.#misses.length > 0 && 'no fault hit anything',
      stoppedWrites(attempts, strikes, { dueMs: Math.min(...dueTimes), silenceMsMax }),
    ].filter((doubt) => typeof doubt === 'string')
  }

  async #observed<T>(work: () => Promise<T>): Promise<T> {
    this.#guard()
    return this.#pods ? this.#pods.during(work) : work()
  }

  /** The user's code may take as long as it needs, but a test runner that gives up on it may use SIGKILL. */
  async #savingIfHung<T>(who: string, work: Promise<T>): Promise<T> {
    if (this.#internals === undefined) return work
    const [{ settings, platform, closed }, ended] = [this.#internals, new AbortController()]
    // A `waitFor` in that code times out first.
    const limitMs = 2 * settings.timeoutMs
    const save = (): void => {
      this.#evidence.announce(this.#unfinished(`${who} has not returned for ${duration(limitMs)}`))
      this.#guard()
    }
    withAnySignal([closed, ended.signal], (signal) => sleep(platform.clock, limitMs, signal)).then(
      save,
      () => {},
    )
    return work.finally(() => ended.abort())
  }

  #guard(): void {
    this.#evidence.guard((cause) => this.#unfinished(`${cause} before the run had a result`))
  }

  #unfinished(reason: string): Run {
    const run = this.#judge()
    const doubts = [reason, ...run.verdict.doubts]
    return run.verdict.result === 'unknown' ? { ...run, verdict: { ...run.verdict, doubts } } : run
  }

  /** Counts a write, or else a `call`, for the coverage. @returns the function that counts its outcome */
  #attempt(
    client: string,
    call?: { readonly input: Input },
  ): (outcome: Attempt['outcome'], error?: string) => void {
    const isWrite = !readTypes.includes(fieldOf(call?.input, 'type') ?? call?.input)
    const begun = { client: `${client}`, isWrite, call, callMs: this.#nowMs() }
    const id = this.#attempts.push({ ...begun, returnMs: begun.callMs, outcome: 'unknown' }) - 1
    this.#guard()
    return (outcome, error) => {
      this.#attempts[id] = { ...begun, returnMs: this.#nowMs(), outcome, error }
    }
  }

  /** The cluster's sleep cannot be cancelled, so it is taken in short steps. */
  async #inTime<T>(perform: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const late = new AbortController()
    const endMs = this.#nowMs() + this.#options.timeoutMs
    let isSettled = false
    const work = perform(late.signal)
    const watch = async (): Promise<T> => {
      while (!isSettled && this.#nowMs() < endMs)
        await this.#cluster.sleep(Math.min(50, this.#options.timeoutMs))
      if (isSettled) return work
      late.abort(new Error('timed out'))
      throw late.signal.reason
    }
    try {
      // A client may react to the abort by returning, which is no acknowledgement.
      const result = await Promise.race([work, watch()])
      late.signal.throwIfAborted()
      return result
    } finally {
      isSettled = true
    }
  }

  #nowMs(): number {
    return this.#cluster.nowMs() - this.#zeroMs
  }
}

/**
 * A value that an earlier run has left in the application would hide the loss of an equal one. Such a run may
 * have been that of another process, so each process starts at a random point.
 */
function nextValue(): string {
  lastValue ??= 1e9 + createNodePlatform({ component: 'library', logLevel: 'silent' }).random.int(1e9)
  lastValue += 1
  return `${lastValue}`
}

/** The result of a read, sorted and without repetitions. @throws RangeError */
export function valuesOf(found: Iterable<string | number>): readonly string[] {
  const values = typeof found === 'object' && found?.[Symbol.iterator] ? [...found] : undefined
  if (!values?.every((value) => typeof value !== 'object'))
    throw new RangeError('a read must return a list of the stored values, as strings or numbers')
  return [...new Set(values.map(String))].sort()
}

function keyOf({ request }: Operation): string | undefined {
  return 'success' in request ? request.success[0]?.key : undefined
}

/** In a history, a failed write has no effect. A client that returns `false` does not promise that. */
function withoutFalseFailures(operations: readonly Operation[]): readonly Operation[] {
  const found = new Set<unknown>(
    operations.filter(isOk).flatMap(({ outcome }) => outcome.results.flat().map(({ key }) => key)),
  )
  return operations.map((one) =>
    one.outcome.type === 'failed' && found.has(keyOf(one))
      ? { ...one, outcome: { ...one.outcome, type: 'unknown' } }
      : one,
  )
}

/** One line. The real error of a program is its `stderr`, and that of `fetch` or `waitFor` is the cause. */
export function errorText(error: unknown): string {
  const { cause, stderr } = Object(error)
  const [own = ''] = (String(stderr ?? '') || messageOf(error)).split(/\n {2}(?:last error|[a-z]\d+): /)
  const text = (cause === undefined ? own : `${own}: ${messageOf(cause)}`)
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
  return text.length > 300
    ? `${text.slice(0, 100)}…${text.slice(-200)}`
    : text || 'an error without a message'
}

/** Its error would otherwise pass for an unknown outcome. */
function requireFunction(signature: string, perform: unknown): void {
  if (typeof perform !== 'function') throw new RangeError(`${signature} needs a function as perform`)
}
