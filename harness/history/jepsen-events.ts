/** Pairs the invocations and completions of a history in Jepsen's format into operations. */
import { misspellingIn } from './misspelling.ts'
import { isAbsent, type ModelOperation, shortText } from './model-operation.ts'
import { valueText } from './values.ts'

export type Fields = Readonly<Record<string, unknown>>

interface Invocation {
  readonly client: string
  readonly f: string
  readonly key: unknown
  readonly value: unknown
  readonly callMs: number
  readonly line: number
  result: unknown
  returnMs: number | undefined
  hasFailed: boolean
  /** No other event came between it and its completion. */
  isUninterrupted: boolean
}

export const eventTypes: readonly unknown[] = ['invoke', 'ok', 'fail', 'info']

const misspelling = misspellingIn(['value', 'key'])
const isPair = (value: unknown): value is readonly [unknown, unknown] =>
  Array.isArray(value) && value.length === 2
const nameOf = (value: unknown): string => (typeof value === 'string' ? value : valueText(value))

/** Its methods throw a RangeError that begins with the line. */
export class JepsenEvents {
  readonly #invocations: Invocation[] = []
  readonly #open = new Map<string, Invocation>()
  #firstTimeNs: number | undefined
  #nowMs = -1
  #index = -Infinity
  /** The invocation, if that was the latest event. */
  #latest: Invocation | undefined

  add(event: Fields, line: number): void {
    const { process: who, type, f, key, value, time, index } = event
    if (who === 'nemesis') return
    const refuse = (problem: string) =>
      new RangeError(`line ${line}: the event ${problem}: ${shortText(event)}`)
    if (!eventTypes.includes(type)) throw refuse('needs the type invoke, ok, fail or info')
    if (isAbsent(who) || typeof f !== 'string') throw refuse('needs a process and an f')
    const misspelt = misspelling(event)
    if (misspelt) throw refuse(misspelt)
    const client = nameOf(who)
    const open = this.#open.get(client)
    // Jepsen numbers its clients. Other processes only report what they do to the system.
    if (!open && type === 'info' && typeof who === 'string') return
    if (typeof index === 'number' && index < this.#index)
      throw refuse('has a lower index than the one before it; sort the events')
    if (typeof index === 'number') this.#index = index
    // The dequeues of a drain need times that differ.
    if (f === 'drain') this.#nowMs += 1
    const atMs = this.#advance(time)
    if (type === 'invoke') {
      if (open) throw refuse(`is from a process whose invocation in line ${open.line} is still open`)
      const invocation = {
        client,
        f,
        key,
        value,
        callMs: atMs,
        line,
        result: undefined,
        returnMs: undefined,
        hasFailed: false,
        isUninterrupted: false,
      }
      this.#latest = invocation
      this.#open.set(client, invocation)
      this.#invocations.push(invocation)
      return
    }
    if (!open) throw refuse('completes no invocation')
    if (open.f !== f || (!isAbsent(key) && nameOf(key) !== nameOf(open.key)))
      throw refuse(`does not match its invocation in line ${open.line}`)
    open.isUninterrupted = this.#latest === open
    this.#latest = undefined
    this.#open.delete(client)
    open.hasFailed = type === 'fail'
    if (type !== 'ok') return
    open.result = value ?? null
    open.returnMs = atMs
  }

  /** Without those that failed, which in Jepsen's terms had no effect. */
  operations(): ModelOperation<unknown, unknown>[] {
    const isWrapped =
      this.#invocations.every(({ key, value }) => isAbsent(key) && isPair(value)) &&
      this.#invocations.some(showsKey)
    return this.#invocations
      .filter(({ hasFailed }) => !hasFailed)
      .map((each) => (isWrapped ? unwrap(each) : each))
      .flatMap((each) => (each.f === 'drain' ? dequeuesOf(each) : each))
      .map(operationOf)
  }

  /**
   * As in Jepsen, the order of the events counts. Their times may be absent or step back, and only space
   * them.
   */
  #advance(time: unknown): number {
    const timeNs = typeof time === 'number' || typeof time === 'bigint' ? Number(time) : NaN
    if (!(Math.abs(timeNs) < 2 ** 64)) return ++this.#nowMs
    this.#firstTimeNs ??= timeNs
    const leastStepMs = Math.max(1e-6, this.#nowMs * Number.EPSILON)
    this.#nowMs = Math.max(this.#nowMs + leastStepMs, (timeNs - this.#firstTimeNs) / 1e6)
    return this.#nowMs
  }
}

/** `jepsen.independent` wraps each value, so a read asks for [key nil], and a cas for [key [old new]]. */
function showsKey({ f, value }: Invocation): boolean {
  if (!isPair(value) || f === 'write') return false
  if (f === 'cas' || f === 'txn') return typeof value[0] !== 'object' && Array.isArray(value[1])
  return value[1] === null
}

/** A drain dequeues until the queue is empty. If no other event interrupts it, any spacing is exact. */
function dequeuesOf(drain: Invocation): Invocation[] {
  const { result, callMs, returnMs = callMs, line } = drain
  if (!Array.isArray(result) || (result.length > 0 && !drain.isUninterrupted))
    throw new RangeError(
      `line ${line}: a drain must return a list before any other event occurs; record its dequeues instead`,
    )
  const slotMs = (returnMs - callMs) / (2 * result.length + 1)
  return [...result, null].map((value, at) => ({
    ...drain,
    f: 'dequeue',
    result: value,
    callMs: callMs + 2 * at * slotMs,
    returnMs: callMs + (2 * at + 1) * slotMs,
  }))
}

function unwrap(invocation: Invocation): Invocation {
  const { result, line } = invocation
  const [key, value] = isPair(invocation.value) ? invocation.value : []
  if (result === undefined) return { ...invocation, key, value }
  if (isPair(result) && nameOf(result[0]) === nameOf(key))
    return { ...invocation, key, value, result: result[1] }
  throw new RangeError(`line ${line}: the completion of this invocation lacks its key: ${shortText(result)}`)
}

function operationOf(invocation: Invocation): ModelOperation<unknown, unknown> {
  const { client, f, key, value, result, callMs, returnMs, line } = invocation
  const isSwap = f === 'cas' && isPair(value)
  const isBare = value === undefined || (value === null && f !== 'write')
  return {
    key: isAbsent(key) ? undefined : nameOf(key),
    client,
    input: isSwap
      ? { type: f, expected: value[0], value: value[1] }
      : isBare
        ? { type: f }
        : { type: f, value },
    output: isSwap && result !== undefined ? result !== false : result,
    callMs,
    returnMs,
    line,
  }
}
