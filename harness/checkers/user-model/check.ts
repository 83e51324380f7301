/** Checks a user's history against the user's model, and explains a failure in the history's own values. */
import { messageOf } from '../../../platform/assert.ts'
import { showValue } from '../../../platform/show-value.ts'
import type { Call, Linearization } from '../../../trace/trace.ts'
import { addTo } from '../sorted.ts'
import { orderShownMax, type Verdict } from '../verdict.ts'
import { type Model, type ModelOperation, stateText } from './model.ts'
import { findOrder, type Interval, type SearchSpace } from './search.ts'

/** A search that reaches a limit is inconclusive. */
export interface SearchLimits {
  /** Default 10,000. */
  readonly timeoutMs?: number
  /** An estimate of what the search of one key holds. Default 256 MiB. */
  readonly memoryBytes?: number
}

interface Numbered<Input, Output> extends Interval {
  readonly id: number
  readonly given: ModelOperation<Input, Output>
}

interface Known<State> {
  readonly id: number
  readonly value: State
  readonly text: string
}

/** @throws RangeError for an invalid history or model, and for an error that the model throws */
export function checkAgainstModel<State, Input, Output>(
  history: readonly ModelOperation<Input, Output>[],
  model: Model<State, Input, Output>,
  { nowMs, timeoutMs = 10_000, memoryBytes = 256 * 2 ** 20 }: SearchLimits & { readonly nowMs: () => number },
): { readonly result: Verdict['result']; readonly findings: string; readonly explain?: () => Linearization } {
  if (typeof model?.init !== 'function' || typeof model.step !== 'function')
    throw new RangeError('a model needs the functions init and step')
  if (!(timeoutMs > 0 && memoryBytes > 0)) throw new RangeError('timeoutMs and memoryBytes must be positive')
  const groups = byKey(history)
  const deadlineMs = nowMs() + timeoutMs
  let doubt = history.some(({ returnMs }) => returnMs !== undefined) ? undefined : 'no operation returned'
  for (const operations of groups.values()) {
    let spentBytes = 0
    const spend = (sizeBytes: number): string | undefined => {
      spentBytes += sizeBytes
      if (spentBytes > memoryBytes) return `the search needs more than ${memoryBytes} bytes (memoryBytes)`
      return nowMs() > deadlineMs ? `the search needs more than ${timeoutMs} ms (timeoutMs)` : undefined
    }
    const { initial, step } = statesOf(model, spend)
    const found = findOrder({ operations, spend, initial, step })
    if (found.result === 'unknown') doubt = found.reason
    if (found.result !== 'violated') continue
    const { order, states, state, stuck } = found
    const lines = [
      `The longest valid order has ${order.length} of ${operations.length} operations${order.length > 0 ? ', and ends with:' : '.'}`,
      ...order.slice(-orderShownMax).map(describe),
      `It cannot be extended, because the model refuses the next operation to return in the state ${showValue(state.value)}:`,
      describe(stuck),
    ]
    const explain = (): Linearization => ({
      initialState: showValue(initial.value),
      order: order.map(({ id }, at) =>
        states[at] === (states[at - 1] ?? initial) ? [id] : [id, showValue(states[at]?.value)],
      ),
      stuck: stuck.id,
      reason: `It cannot be next: in the state ${showValue(state.value)}, the model refuses the response ${showValue(stuck.given.output)}. No other place between its call and its return gives a longer order.`,
    })
    return { result: 'violated', findings: lines.join('\n'), explain }
  }
  return { result: doubt ? 'unknown' : 'held', findings: doubt ?? '' }
}

function byKey<Input, Output>(
  history: readonly ModelOperation<Input, Output>[],
): ReadonlyMap<string, readonly Numbered<Input, Output>[]> {
  if (!Array.isArray(history)) throw new RangeError('with a model, expected a list of operations')
  const groups = new Map<string, Numbered<Input, Output>[]>()
  for (const [id, given] of history.entries()) {
    const problem = problemOf(given)
    if (problem) throw new RangeError(`operation ${id} ${problem}: ${showValue(given)}`)
    addTo(groups, given.key ?? '', { id, given, callMs: given.callMs, returnMs: given.returnMs ?? Infinity })
  }
  return groups
}

function problemOf(operation: ModelOperation<unknown, unknown>): string | undefined {
  if (typeof operation !== 'object' || operation === null || !('input' in operation)) return 'needs an input'
  const { key = '', callMs, returnMs, output } = operation
  if (typeof key !== 'string') return 'needs a string as its key'
  if (!Number.isFinite(callMs)) return 'needs a number as its callMs'
  if (returnMs === undefined)
    return output === undefined ? undefined : 'has an output, so it needs a returnMs'
  return Number.isFinite(returnMs) && returnMs >= callMs
    ? undefined
    : 'needs a returnMs from its callMs on, or none'
}

/** Numbers the model's states, and checks that it keeps its contract. */
function statesOf<State, Input, Output>(
  model: Model<State, Input, Output>,
  spend: (sizeBytes: number) => unknown,
): Pick<SearchSpace<Numbered<Input, Output>, Known<State>>, 'initial' | 'step'> {
  const states = new Map<string, Known<State>>()
  const know = (value: State): Known<State> => {
    const text = stateText(value)
    const known = states.get(text)
    if (known) return known
    const fresh = { id: states.size, value, text }
    states.set(text, fresh)
    // The value takes several times as much as its text.
    spend(8 * text.length)
    return fresh
  }
  return {
    initial: know(model.init()),
    step: (state, { id, given }) => {
      try {
        const result = model.step(state.value, given.input, given.output)
        if (!Array.isArray(result) || typeof result[0] !== 'boolean')
          throw new RangeError(`step must return [isLegal, nextState], found ${showValue(result)}`)
        if (typeof state.value === 'object' && stateText(state.value) !== state.text)
          throw new RangeError('step must return a new state instead of changing the given one')
        if (!result[0]) return undefined
        return result[1] === state.value ? state : know(result[1])
      } catch (cause) {
        throw new RangeError(
          `the model fails on operation ${id}, ${showValue(given.input)}: ${messageOf(cause)}`,
          { cause },
        )
      }
    },
  }
}

export function callOf({
  client,
  key,
  input,
  output,
  callMs,
  returnMs,
}: ModelOperation<unknown, unknown>): Call {
  const text = `${key ? `${key} ` : ''}${showValue(input)} → ${returnMs === undefined ? 'unknown' : showValue(output)}`
  return {
    client: String(client ?? '') || 'client',
    callMs,
    returnMs,
    outcome: returnMs === undefined ? 'unknown' : 'ok',
    text,
  }
}

function describe({ id, given }: Numbered<unknown, unknown>): string {
  const { client, key, input, output, callMs, returnMs } = given
  const round = (ms: number): number => Number(ms.toFixed(3))
  const time =
    returnMs === undefined ? `from ${round(callMs)} ms` : `${round(callMs)} to ${round(returnMs)} ms`
  const request = [client, key, showValue(input)].filter(Boolean).join(' ')
  return `  #${id} ${request} → ${returnMs === undefined ? 'unknown' : showValue(output)} (${time})`
}
