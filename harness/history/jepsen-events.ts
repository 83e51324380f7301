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

  add(event: Fields, line: number): void {
    const { process: who, type, f, key, value, time } = event
    if (who === 'nemesis') return
    const refuse = (problem: string) =>
      new RangeError(`line ${line}: the event ${problem}: ${shortText(event)}`)
    if (!eventTypes.includes(type)) throw refuse('needs the type invoke, ok, fail or info')
    if (isAbsent(who) || typeof f !== 'string') throw refuse('needs a process and an f')
    const misspelt = misspelling(event)
    if (misspelt) throw refuse(misspelt)
    const client = nameOf(who)
    const open = this.#open.get(client)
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
      }
      this.#open.set(client, invocation)
      this.#invocations.push(invocation)
      return
    }
    if (!open) throw refuse('completes no invocation')
    if (open.f !== f || (!isAbsent(key) && nameOf(key) !== nameOf(open.key)))
      throw refuse(`does not match its invocation in line ${open.line}`)
    this.#open.delete(client)
    open.hasFailed = type === 'fail'
    if (type !== 'ok') return
    open.result = value ?? null
    open.returnMs = atMs
  }

  /** Without those that failed, which in Jepsen's terms had no effect. */
  operations(): ModelOperation<unknown, unknown>[] {
    // `jepsen.independent` wraps each value as [key value], so a read asks for [key nil].
    const isWrapped =
      this.#invocations.every(({ key, value }) => isAbsent(key) && isPair(value)) &&
      this.#invocations.some(
        ({ f, value }) => !['cas', 'write'].includes(f) && isPair(value) && value[1] === null,
      )
    return this.#invocations
      .filter(({ hasFailed }) => !hasFailed)
      .map((each) => operationOf(isWrapped ? unwrap(each) : each))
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

function unwrap(invocation: Invocation): Invocation {
  const { result, line } = invocation
  const [key, value] = isPair(invocation.value) ? invocation.value : []
  if (result === undefined) return { ...invocation, key, value }
  if (isPair(result) && nameOf(result[0]) === nameOf(key))
    return { ...invocation, key, value, result: result[1] }
  throw new RangeError(`line ${line}: the completion of this invocation lacks its key: ${shortText(result)}`)
}

function operationOf({
  client,
  f,
  key,
  value,
  result,
  callMs,
  returnMs,
  line,
}: Invocation): ModelOperation<unknown, unknown> {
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
