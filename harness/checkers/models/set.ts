/**
 * A set. `read` returns all elements in any order, or null for none. `add` and `remove` may return whether
 * they changed the set. Without `read`, each element is an object of its own with two states, for which the
 * search is fast.
 */
import { itemsIn } from '../../../lib/platform/narrowing.ts'
import { type ValidOperation, isCompleted } from '../../history/model-operation.ts'
import { type ValueKey, valueKey } from '../../history/values.ts'
import { decideRegister } from '../procedures/register-order.ts'
import { decideGrowingSet } from '../procedures/set-order.ts'
import { addTo } from '../sorted.ts'
import { type CatalogModel, conflictOf, type Decision } from './model.ts'

export type SetInput =
  { readonly type: 'add' | 'remove' | 'contains'; readonly value: unknown } | { readonly type: 'read' }

type SetOperation = ValidOperation<SetInput>

/** The most pairs of an element and a read that are examined before the search. */
const pairsMax = 2_000_000

const isRead = ({ input }: SetOperation): boolean => input.type === 'read'
const elementsOf = (output: unknown): ValueKey[] => itemsIn(output).map(valueKey)

export function set(): CatalogModel<Set<ValueKey>, SetInput, unknown> {
  return {
    inputFields: { add: ['value'], remove: ['value'], contains: ['value'], read: [] },
    remark: "It tests linearizability, so unlike Jepsen's set and set-full it allows no stale read.",
    problemOf: (operation) => {
      const { input, output } = operation
      if (!isCompleted(operation)) return undefined
      if (input.type === 'contains' && typeof output !== 'boolean') return 'needs true or false as its output'
      const isList = output === null || (typeof output === 'object' && Symbol.iterator in output)
      return input.type === 'read' && !isList ? 'needs an array or a Set as its output' : undefined
    },
    init: () => new Set(),
    step: (before, input, output) => {
      const elements = input.type === 'add' || input.type === 'remove' ? new Set(before) : before
      return [stepInPlace(elements, input, output), elements]
    },
    instance: () => stepInPlace.bind(undefined, new Set()),
    stateKey: (elements) => elements,
    isReadOnly: ({ type }, output) => type === 'read' || type === 'contains' || output === false,
    split: (operations) => (operations.some(isRead) ? [operations] : byElement(operations).values()),
    decide,
  }
}

function stepInPlace(elements: Set<ValueKey>, input: SetInput, output: unknown): boolean {
  if (input.type === 'read') {
    const found = elementsOf(output)
    if (found.length !== elements.size) return false
    return found.every((each) => elements.has(each)) && new Set(found).size === found.length
  }
  const element = valueKey(input.value)
  const wasPresent = elements.has(element)
  if (input.type === 'add') elements.add(element)
  if (input.type === 'remove') elements.delete(element)
  return typeof output !== 'boolean' || output === (input.type === 'add' ? !wasPresent : wasPresent)
}

function byElement(operations: readonly SetOperation[]): ReadonlyMap<ValueKey, readonly SetOperation[]> {
  const groups = new Map<ValueKey, SetOperation[]>()
  for (const operation of operations)
    if (operation.input.type !== 'read') addTo(groups, valueKey(operation.input.value), operation)
  return groups
}

/**
 * Decides the elements whose only operation is one addition. For other elements, only a conflict can be
 * found.
 */
function decide(operations: readonly SetOperation[]): Decision | undefined {
  const additions = new Map<ValueKey, SetOperation>()
  const others = new Map<ValueKey, readonly SetOperation[]>()
  for (const [element, own] of byElement(operations)) {
    if (own.length === 1 && own[0]?.input.type === 'add' && own[0].output !== false)
      additions.set(element, own[0])
    else others.set(element, own)
  }
  const reads = operations.filter(isRead).map((read) => {
    const all = elementsOf(read.output)
    const elements = all.filter((each) => !others.has(each))
    const rest = new Set(all.filter((each) => others.has(each)))
    return { ...read, elements, rest, hasRepeats: new Set(all).size < all.length }
  })
  const repeating = reads.find(({ hasRepeats }) => hasRepeats)
  if (repeating) return conflictOf('a read has an element twice', [repeating])
  const decision = decideGrowingSet(additions, reads)
  if ('conflict' in decision || others.size === 0) return decision
  for (const [element, own] of [...others].slice(0, pairsMax / (reads.length + 1))) {
    const lookups = reads.map((read) => accessOf(read, read.rest.has(element)))
    const found = decideRegister([...own.map((each) => accessOf(each, each.output)), ...lookups], 0)
    if (found && 'conflict' in found)
      return { ...found, reason: `they disagree on whether the set has ${element}` }
    if (reads.length === 0 && own.length === operations.length) return found
  }
  return undefined
}

/** An element is a register that holds 1 while the set has it, and otherwise 0. */
function accessOf({ id, callMs, returnMs, input: { type } }: SetOperation, result: unknown) {
  const reads = typeof result === 'boolean' ? Number(type === 'add' ? !result : result) : undefined
  const isChange = (type === 'add' || type === 'remove') && result !== false
  return {
    id,
    callMs,
    returnMs,
    reads,
    excludes: undefined,
    writes: isChange ? Number(type === 'add') : undefined,
  }
}
