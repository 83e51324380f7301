/**
 * Records the operations of a user's own clients while a cluster suffers faults. See
 * `docs/tutorials/applications.md`.
 */
import type { Injection, Schedule } from '../../faults/fault.ts'
import { type Miss, missesOf } from '../../faults/misses.ts'
import { messageOf } from '../../platform/assert.ts'
import { warnOfUnknownOptions } from '../../platform/node/warnings.ts'
import { checkLostWrites } from '../checkers/lost-writes.ts'
import type { ModelOperation } from './model-operation.ts'
import { mergeVerdicts, verdictOf } from '../checkers/verdict.ts'
import { type Operation, type Outcome, type Step, steps } from './history.ts'
import type { Run } from './run.ts'

/** The part of a `Cluster` that a recorder uses. */
export interface RecordedCluster {
  nowMs(): number
  sleep(durationMs: number): Promise<void>
  readonly faults: { run(schedule: Schedule): Promise<readonly Injection[]> }
}

export interface RecorderOptions {
  /** The heading of the report. */
  readonly title?: string
  /** After this time, a `write` or `call` is aborted and its outcome is unknown. Default 1,000. */
  readonly timeoutMs?: number
  /** The pause of each client of `run` between two turns. Default 50. */
  readonly intervalMs?: number
}

export interface Recorder<Input = unknown, Output = unknown> {
  /**
   * Calls each client again and again, until a second after the schedule has ended.
   * @throws the first error of a client or of the schedule, once no fault is active
   */
  run(schedule: Schedule, clients: readonly (() => unknown)[]): Promise<void>
  /**
   * `perform` must store `value`, a whole number in decimal that no other write to this cluster gets. The
   * write is acknowledged unless `perform` throws, times out or returns `false`. @returns whether it was
   */
  write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean>
  /** `perform` must return all stored values. Only the last read counts. @throws its error */
  read(perform: () => Promise<Iterable<string | number>>): Promise<void>
  /** The writes, reads and faults, checked for lost writes. */
  result(): Run
  /** Records an operation of your own model. @returns undefined if its outcome is unknown */
  call(
    client: string,
    input: Input,
    perform: (signal: AbortSignal) => Promise<Output>,
  ): Promise<Output | undefined>
  /** Those of `call`, for `linearizable(operations, model)`. */
  readonly operations: readonly ModelOperation<Input, Output>[]
}

/** A value that an earlier run has left in the application would hide the loss of an equal one. */
const lastValues = new WeakMap<RecordedCluster, number>()
const tailMs = 1_000
const prefix = 'set/'

/** @throws RangeError */
export function recorder<Input = unknown, Output = unknown>(
  cluster: RecordedCluster,
  options: RecorderOptions = {},
): Recorder<Input, Output> {
  if (typeof cluster?.nowMs !== 'function')
    throw new RangeError('recorder expects the cluster of startCluster()')
  warnOfUnknownOptions('recorder', options, ['title', 'timeoutMs', 'intervalMs'])
  const { title = 'an application under faults', timeoutMs = 1_000, intervalMs = 50 } = options
  for (const [name, value] of Object.entries({ timeoutMs, intervalMs }))
    if (!(value > 0 && Number.isFinite(value)))
      throw new RangeError(`${name} must be positive, found ${value}`)
  return new ClusterRecorder(cluster, { title, timeoutMs, intervalMs })
}

class ClusterRecorder<Input, Output> implements Recorder<Input, Output> {
  readonly operations: ModelOperation<Input, Output>[] = []
  readonly #cluster: RecordedCluster
  readonly #options: Required<RecorderOptions>
  readonly #zeroMs: number
  readonly #history: Operation[] = []
  readonly #schedules: Schedule[] = []
  readonly #strikes: Injection[] = []
  readonly #misses: Miss[] = []

  constructor(cluster: RecordedCluster, options: Required<RecorderOptions>) {
    this.#cluster = cluster
    this.#options = options
    this.#zeroMs = cluster.nowMs()
  }

  async run(schedule: Schedule, clients: readonly (() => unknown)[]): Promise<void> {
    const cluster = this.#cluster
    let isOver = false
    const loops = Promise.allSettled(
      clients.map(async (client) => {
        for (; !isOver; await cluster.sleep(this.#options.intervalMs)) await client()
      }),
    )
    try {
      const injections = await cluster.faults.run(schedule)
      this.#schedules.push(schedule)
      this.#misses.push(...missesOf(schedule, injections))
      for (const one of injections)
        this.#strikes.push({ ...one, startMs: one.startMs - this.#zeroMs, endMs: one.endMs - this.#zeroMs })
      await cluster.sleep(tailMs)
    } finally {
      isOver = true
    }
    for (const loop of await loops) if (loop.status === 'rejected') throw loop.reason
  }

  async write(client: string, perform: (value: string, signal: AbortSignal) => unknown): Promise<boolean> {
    requireFunction('write(client, perform)', perform)
    const number = (lastValues.get(this.#cluster) ?? 0) + 1
    lastValues.set(this.#cluster, number)
    const value = `${number}`
    const finish = this.#begin(client, { type: 'put', key: prefix + value, value, isBlind: true })
    const code = await this.#inTime(async (signal) => perform(value, signal)).then(
      (result) => (result === false ? 'not acknowledged' : undefined),
      (error: unknown) => messageOf(error).replace(/\s+/g, ' ').trim().slice(-200),
    )
    finish(
      code === undefined
        ? { type: 'ok', revision: 0, succeeded: true, results: [] }
        : { type: 'unknown', code },
    )
    return code === undefined
  }

  async read(perform: () => Promise<Iterable<string | number>>): Promise<void> {
    const finish = this.#begin('reader', { type: 'get', key: prefix, isPrefix: true })
    const found = await perform()
    const values = typeof found === 'object' && found?.[Symbol.iterator] ? [...found] : undefined
    if (!values?.every((value) => typeof value !== 'object'))
      throw new RangeError('a read must return a list of the stored values, as strings or numbers')
    const written = new Set(
      this.#history.flatMap(({ request }) => ('success' in request ? request.success[0]?.key : [])),
    )
    const entries = [...new Set(values.map(String))]
      .sort()
      .map((value) => ({ key: prefix + value, value, createRevision: 0, modRevision: 0, version: 0 }))
      .filter(({ key }) => key !== prefix && written.has(key))
    finish({ type: 'ok', revision: 0, succeeded: true, results: [entries] })
  }

  async call(
    client: string,
    input: Input,
    perform: (signal: AbortSignal) => Promise<Output>,
  ): Promise<Output | undefined> {
    requireFunction('call(client, input, perform)', perform)
    const pending = { client, input, callMs: this.#nowMs() }
    const at = this.operations.push(pending) - 1
    try {
      const output = await this.#inTime(perform)
      this.operations[at] = { ...pending, output, returnMs: this.#nowMs() }
      return output
    } catch {
      return undefined // it stays in the history, without a return
    }
  }

  result(): Run {
    const operations = [...this.#history]
    const read = operations.findLast(({ outcome }) => outcome.type === 'ok' && outcome.results.length > 0)
    const isReadEarly = read !== undefined && this.#strikes.some(({ endMs }) => endMs > read.callMs)
    const doubts = [
      ...(this.#misses.length > 0 && this.#strikes.length === 0 ? ['no fault hit anything'] : []),
      ...(isReadEarly ? ['the last read began before the last fault had ended'] : []),
    ]
    return {
      title: this.#options.title,
      command: this.#schedules.map((one) => `cluster.faults.run(${JSON.stringify(one)})`).join('; '),
      history: { operations, watches: [], startRevision: 0, isShared: true, stalls: [] },
      checkOptions: { model: 'set' },
      strikes: [...this.#strikes],
      misses: [...this.#misses],
      samples: [],
      verdict: mergeVerdicts([checkLostWrites(operations), verdictOf([], doubts)]),
      log: [],
    }
  }

  /** Returns the function that records its outcome. */
  #begin(client: string, step: Step): (outcome: Outcome) => void {
    const call = {
      id: this.#history.length,
      client: `${client}`,
      callMs: this.#nowMs(),
      request: steps(step),
    }
    this.#history.push({ ...call, returnMs: call.callMs, outcome: { type: 'unknown', code: 'no return' } })
    return (outcome) => {
      this.#history[call.id] = { ...call, returnMs: this.#nowMs(), outcome }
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

/** Its error would otherwise pass for an unknown outcome. */
function requireFunction(signature: string, perform: unknown): void {
  if (typeof perform !== 'function') throw new RangeError(`${signature} needs a function as perform`)
}
