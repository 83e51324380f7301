/** Pairs the invocations and completions of a history in Jepsen's format into operations. */
import type { FaultSpan } from '../../lib/trace/trace.ts'
import {
  findKeySource,
  isPair,
  isTransaction,
  type Keyed,
  type KeyFinding,
  type JepsenKeySource,
  unwrap,
} from './jepsen-keys.ts'
import { misspellingIn } from './misspelling.ts'
import { isAbsent, type ModelOperation, shortText } from './model-operation.ts'
import { type NemesisEvent, spansOfNemesis } from './nemesis.ts'
import { valueKey, valueText } from './values.ts'

export type JepsenFields = Readonly<Record<string, unknown>>
type Operation = ModelOperation<unknown, unknown>

export interface PairedEvents extends KeyFinding {
  readonly operations: Operation[]
  /** In Jepsen's terms these had no effect, so they are only shown. */
  readonly failed: readonly Operation[]
  readonly nemesis: readonly FaultSpan[]
}

interface Invocation extends Keyed {
  readonly client: string
  readonly callMs: number
  returnMs: number | undefined
  endLine: number | undefined
  index: number | undefined
  hasFailed: boolean
  /** No other event came between the invocation and its completion. */
  isUninterrupted: boolean
}

export const eventTypes: readonly unknown[] = ['invoke', 'ok', 'fail', 'info']

/** The completion of these functions repeats their argument, and is not a result. */
const writeFunctions = new Set(['write', 'cas', 'put', 'append', 'enqueue', 'add', 'remove'])
const misspelling = misspellingIn(['value', 'key'])
const textOf = (value: unknown): string => (typeof value === 'string' ? value : valueText(value))

/** On an invalid event, the methods throw a RangeError that begins with the line number. */
export class JepsenEvents {
  readonly #invocations: Invocation[] = []
  readonly #nemesis: NemesisEvent[] = []
  readonly #open = new Map<string, Invocation>()
  #firstTimeNs: number | undefined
  #nowMs = -1
  #index = -Infinity
  /** Set if the latest event of a client was an invocation. */
  #latest: Invocation | undefined

  /** @returns whether the event is that of a client, and not that of a nemesis */
  add(event: JepsenFields, line: number): boolean {
    // Elle's examples have neither a function nor a process.
    const { process: who = '', type, value, f = isTransaction(value) && 'txn', key, time } = event
    const client = typeof who === 'number' ? `${who}` : textOf(who)
    const open = this.#open.get(client)
    // Jepsen numbers its clients. Other processes only report what they do to the system.
    if (who === 'nemesis' || (!open && type === 'info' && typeof who === 'string' && who !== '')) {
      this.#nemesis.push({ f: textOf(f), value, atMs: Math.max(this.#nowMs, this.#elapsedMs(time) || 0) })
      return false
    }
    const refuse = (problem: string) =>
      new RangeError(`line ${line}: the event ${problem}: ${shortText(event)}`)
    if (!eventTypes.includes(type)) throw refuse('needs the type invoke, ok, fail or info')
    if (who === null || typeof f !== 'string') throw refuse('needs a process and an f')
    const misspelt = misspelling(event)
    if (misspelt) throw refuse(misspelt)
    const index = typeof event['index'] === 'number' ? event['index'] : undefined
    if (index !== undefined && index < this.#index)
      throw refuse(
        'has a lower index than the one before it; sort the events, or split the file if a second run begins here',
      )
    this.#index = index ?? this.#index
    // The dequeues of a drain need times that differ.
    if (f === 'drain') this.#nowMs += 1
    const atMs = this.#advance(time)
    if (type === 'invoke') {
      if (open) throw refuse(`is from a process whose invocation in line ${open.line} is still open`)
      this.#latest = {
        client,
        f,
        key,
        value,
        callMs: atMs,
        line,
        index,
        result: undefined,
        returnMs: undefined,
        endLine: undefined,
        hasFailed: false,
        isUninterrupted: false,
      }
      this.#open.set(client, this.#latest)
      this.#invocations.push(this.#latest)
      return true
    }
    if (!open) throw refuse('completes no invocation')
    if (open.f !== f || (!isAbsent(key) && textOf(key) !== textOf(open.key)))
      throw refuse(`does not match its invocation in line ${open.line}`)
    open.isUninterrupted = this.#latest === open
    this.#latest = undefined
    this.#open.delete(client)
    open.endLine = line
    open.index = index ?? open.index
    open.hasFailed = type === 'fail'
    if (type !== 'info') open.returnMs = atMs
    if (type === 'ok') open.result = withSharedSteps(value, open.value) ?? null
    return true
  }

  /** Call it once, after the last event. */
  finish(keys: JepsenKeySource | undefined): PairedEvents {
    const { keySource, ambiguity }: KeyFinding = keys ? { keySource: keys } : findKeySource(this.#invocations)
    const operations = new Array<Operation>()
    const failed = new Array<Operation>()
    const keyTypes = new Map<string, string>()
    // Each invocation is released when it has been converted, which halves the memory of a long history.
    const left = this.#invocations.reverse()
    for (let invocation = left.pop(); invocation; invocation = left.pop()) {
      if (keySource === 'pairs') unwrap(invocation)
      const key = keySource === 'none' || isAbsent(invocation.key) ? undefined : textOf(invocation.key)
      if (key !== undefined && !keyTypes.has(key)) keyTypes.set(key, typeof invocation.key)
      if (key !== undefined && keyTypes.get(key) !== typeof invocation.key)
        throw new RangeError(`line ${invocation.line}: the key ${key} is a string in only some lines`)
      if (invocation.hasFailed) failed.push(operationOf(invocation, key))
      else if (invocation.f !== 'drain') operations.push(operationOf(invocation, key))
      else for (const dequeue of dequeuesOf(invocation)) operations.push(operationOf(dequeue, key))
    }
    return { operations, failed, nemesis: spansOfNemesis(this.#nemesis), keySource, ambiguity }
  }

  /**
   * As in Jepsen, the order of the events counts. Their times may be absent or step back, and only space
   * the events in a report.
   */
  #advance(time: unknown): number {
    const elapsedMs = this.#elapsedMs(time)
    if (Number.isNaN(elapsedMs)) return ++this.#nowMs
    this.#nowMs = Math.max(this.#nowMs + Math.max(1e-6, this.#nowMs * Number.EPSILON), elapsedMs)
    return this.#nowMs
  }

  /** Since the first event that has a time. NaN if `time` is none. */
  #elapsedMs(time: unknown): number {
    const timeNs = typeof time === 'number' || typeof time === 'bigint' ? Number(time) : NaN
    if (!(Math.abs(timeNs) < 2 ** 64)) return NaN
    this.#firstTimeNs ??= timeNs
    return (timeNs - this.#firstTimeNs) / 1e6
  }
}

/** The result of a transaction repeats the writes of its invocation. Keeping those once saves memory. */
function withSharedSteps(result: unknown, invoked: unknown): unknown {
  if (!isTransaction(result) || !isTransaction(invoked)) return result
  return result.map((step, at) => {
    const asked = invoked[at]
    return asked?.every((part, position) => Object.is(part, step[position])) ? asked : step
  })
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

function operationOf(invocation: Invocation, key: string | undefined): Operation {
  const { client, f, value, result, callMs, returnMs, line, endLine, index } = invocation
  const restatedInput = restatedInputOf(invocation)
  const isSwap = f === 'cas' && isPair(value)
  const output = isSwap && result !== undefined ? result !== false : result
  return {
    key,
    client,
    input: inputOf(f, value),
    output,
    callMs,
    returnMs,
    line,
    endLine,
    index,
    restatedInput,
  }
}

function inputOf(f: string, value: unknown): unknown {
  if (f === 'cas' && isPair(value)) return { type: f, expected: value[0], value: value[1] }
  return value === undefined || (value === null && f !== 'write') ? { type: f } : { type: f, value }
}

function restatedInputOf({ f, value, result }: Invocation): unknown {
  if (isTransaction(value)) return f === 'txn' ? undefined : { type: 'txn', value }
  // Programs other than Jepsen complete a write with nothing, or with an acknowledgement.
  const isAcknowledgement =
    isAbsent(result) || typeof result === 'boolean' || result === 'ok' || result === 'OK'
  if (!writeFunctions.has(f) || isAcknowledgement || valueKey(result) === valueKey(value)) return undefined
  return f === 'cas' && isPair(value) && valueKey(result) === valueKey(value[1])
    ? undefined
    : inputOf(f, result)
}
