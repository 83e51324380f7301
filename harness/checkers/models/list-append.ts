/**
 * Lists that transactions append to and read, as in Elle's list-append workload. A list is empty at first.
 */
import { itemsIn } from '../../../lib/platform/narrowing.ts'
import { type Exchange, isAbsent, isCompleted } from '../../history/model-operation.ts'
import { type ValueKey, valueKey, valueText } from '../../history/values.ts'
import { decideLists, type ListStep } from '../procedures/list-order.ts'
import type { CatalogModel } from './model.ts'

/** The output repeats the steps, with the lists that were read. */
export interface ListAppendInput {
  readonly type: 'txn'
  readonly value: readonly ListStep[]
}

type Lists = Map<ValueKey, readonly ValueKey[]>

const isAppend = ([kind]: ListStep): boolean => kind === 'append'

export function listAppend(): CatalogModel<Lists, ListAppendInput, readonly ListStep[]> {
  return {
    inputFields: { txn: ['value'] },
    remark: 'It tests strict serializability. For a weaker level of isolation, use Elle.',
    problemOf,
    init: () => new Map(),
    step: (before, input, output) => {
      const lists = new Map(before)
      return [stepInPlace(lists, input, output), lists]
    },
    instance: () => stepInPlace.bind(undefined, new Map()),
    stateKey: (lists) => lists,
    isReadOnly: ({ value }) => !value.some(isAppend),
    decide: decideLists,
  }
}

function stepInPlace(lists: Lists, input: ListAppendInput, output: readonly ListStep[] | undefined): boolean {
  for (const [kind, name, value] of output ?? input.value.filter(isAppend)) {
    const key = valueKey(name)
    const list = lists.get(key) ?? []
    if (kind === 'append') lists.set(key, [...list, valueKey(value)])
    else if (itemsIn(value).map(valueKey).join() !== list.join()) return false
  }
  return true
}

function problemOf(operation: Exchange<ListAppendInput, readonly ListStep[]>): string | undefined {
  const isStep = (step: unknown): boolean =>
    Array.isArray(step) &&
    step.length === 3 &&
    (step[0] === 'append' || (step[0] === 'r' && (isAbsent(step[2]) || Array.isArray(step[2]))))
  const requestOf = (steps: readonly ListStep[] | undefined): string | false =>
    Array.isArray(steps) &&
    steps.every(isStep) &&
    valueText(steps.map((step) => (isAppend(step) ? step : [step[1]])))
  const request = requestOf(operation.input.value)
  if (!request) return "needs a list of steps such as ['r', key, null] and ['append', key, element]"
  return isCompleted(operation) && requestOf(operation.output) !== request
    ? 'needs the same steps as its output, with a list or null for each read'
    : undefined
}
