/**
 * Lists that transactions append to and read, as in Elle's list-append workload. A list is empty at first.
 */
import { defined } from '../../../lib/platform/assert.ts'
import { type ValidOperation, isAbsent, isCompleted } from '../../history/model-operation.ts'
import { type ValueKey, valueKey } from '../../history/values.ts'
import { decideLists, elementsOf, type ListStep } from '../procedures/list-order.ts'
import type { CatalogModel } from './model.ts'

/** The output repeats the steps, with the lists that were read. */
export interface ListAppendInput {
  readonly type: 'txn'
  readonly value: readonly ListStep[]
}

type Lists = Map<ValueKey, ValueKey[]>

/** The index of the steps, and the edges and junctions of one step. */
const stepBytes = 60

const isAppend = ([kind]: ListStep): boolean => kind === 'append'

export function listAppend(): CatalogModel<Lists, ListAppendInput, readonly ListStep[]> {
  return {
    inputFields: { txn: ['value'] },
    remark: 'It tests strict serializability. For a weaker level of isolation, use Elle.',
    problemOf,
    init: () => new Map(),
    step: (before, input, output) => {
      const lists = new Map(before)
      for (const [, name] of input.value.filter(isAppend))
        lists.set(valueKey(name), [...(before.get(valueKey(name)) ?? [])])
      return [stepInPlace(lists, input, output), lists]
    },
    instance: () => stepInPlace.bind(undefined, new Map()),
    stateKey: (lists) => lists,
    isReadOnly: ({ value }) => !value.some(isAppend),
    decide: decideLists,
    decisionBytes: ({ value }) => value.length * stepBytes,
  }
}

function stepInPlace(lists: Lists, input: ListAppendInput, output: readonly ListStep[] | undefined): boolean {
  for (const [kind, name, value] of output ?? input.value.filter(isAppend)) {
    const key = valueKey(name)
    const list = lists.get(key) ?? []
    if (kind === 'append') {
      list.push(valueKey(value))
      lists.set(key, list)
    } else if (!areEqual(elementsOf(value), list)) {
      return false
    }
  }
  return true
}

function areEqual(these: readonly ValueKey[], those: readonly ValueKey[]): boolean {
  return these.length === those.length && these.every((element, at) => element === those[at])
}

function problemOf(operation: ValidOperation<ListAppendInput, readonly ListStep[]>): string | undefined {
  const { input, output } = operation
  if (!areSteps(input.value))
    return "needs a list of steps such as ['r', key, null] and ['append', key, element]"
  const isAnswered =
    areSteps(output) &&
    output.length === input.value.length &&
    output.every((step, at) => isSameRequest(step, defined(input.value[at], 'a step')))
  return isCompleted(operation) && !isAnswered
    ? 'needs the same steps as its output, with a list or null for each read'
    : undefined
}

function areSteps(steps: unknown): steps is readonly ListStep[] {
  return Array.isArray(steps) && Array.from(steps).every(isStep)
}

function isStep(step: unknown): boolean {
  return (
    Array.isArray(step) &&
    step.length === 3 &&
    (step[0] === 'append' || (step[0] === 'r' && (isAbsent(step[2]) || Array.isArray(step[2]))))
  )
}

function isSameRequest([kind, key, value]: ListStep, [otherKind, otherKey, otherValue]: ListStep): boolean {
  if (kind !== otherKind || valueKey(key) !== valueKey(otherKey)) return false
  return kind === 'r' || valueKey(value) === valueKey(otherValue)
}
