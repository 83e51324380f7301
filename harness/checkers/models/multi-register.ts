/** Registers that transactions read and write together, as in the `history.edn` of a run. */
import { type ValidOperation, isCompleted } from '../../history/model-operation.ts'
import { type ValueKey, valueKey, valueText } from '../../history/values.ts'
import { KeyGroups } from '../partition.ts'
import type { RegisterAccess } from '../procedures/register-access.ts'
import { decideRegister } from '../procedures/register-order.ts'
import { productOf, registerProblem } from '../procedures/register-problem.ts'
import { addTo } from '../sorted.ts'
import { type CatalogModel, type Conflict, conflictOf } from './model.ts'

type Step = readonly [kind: 'r' | 'read' | 'w' | 'write', key: unknown, value: unknown]

/** The output repeats the steps, with the values that were read. */
export interface TransactionInput {
  readonly type: 'txn'
  readonly value: readonly Step[]
}

type Transaction = ValidOperation<TransactionInput, readonly Step[]>
type Values = ReadonlyMap<ValueKey, unknown>

const isWrite = ([kind]: Step): boolean => kind === 'w' || kind === 'write'

/** @param initial the value of every register at first */
export function multiRegister(
  initial: unknown = null,
): CatalogModel<Values, TransactionInput, readonly Step[]> {
  const held = (values: Values, key: ValueKey): ValueKey =>
    valueKey(values.has(key) ? values.get(key) : initial)
  return {
    inputFields: { txn: ['value'] },
    initial,
    remark: 'It tests strict serializability. For a weaker level of isolation, use Elle.',
    problemOf,
    init: () => new Map(),
    step: (before, input, output) => {
      let values = before
      for (const step of output ?? input.value.filter(isWrite)) {
        const [, key, value] = step
        if (isWrite(step)) values = new Map(values).set(valueKey(key), value)
        else if (valueKey(value) !== held(values, valueKey(key))) return [false, before]
      }
      return [true, values]
    },
    stateKey: (values) => values,
    isReadOnly: ({ value }) => !value.some(isWrite),
    split: (operations) => {
      const keysOf = ({ input }: Transaction) => input.value.map(([, key]) => ({ key: valueText(key) }))
      const groups = new KeyGroups(operations.map(keysOf))
      const byRoot = new Map<string, Transaction[]>()
      for (const operation of operations)
        addTo(byRoot, groups.rootOf(keysOf(operation)[0]?.key ?? ''), operation)
      return byRoot.values()
    },
    // Each register alone must be linearizable. That is sufficient only if there is one register.
    decide: (operations) => {
      const { byKey, conflict } = accessesOf(operations)
      if (conflict || byKey.size === 0) return conflict
      const decisions = [...byKey.values()].map((accesses) => decideRegister(accesses, valueKey(initial)))
      return decisions.find((decision) => decision && (byKey.size === 1 || 'conflict' in decision))
    },
    simplify: (operations) =>
      productOf(
        operations,
        [...accessesOf(operations).byKey.values()].map((accesses) =>
          registerProblem(accesses, valueKey(initial)),
        ),
      ),
  }
}

function problemOf(operation: Transaction): string | undefined {
  const { input, output } = operation
  const isStep = (step: unknown): boolean =>
    Array.isArray(step) && step.length === 3 && ['r', 'read', 'w', 'write'].includes(step[0])
  const requestOf = (steps: readonly Step[] | undefined): string | false =>
    Array.isArray(steps) &&
    steps.every(isStep) &&
    valueText(steps.map((step) => (isWrite(step) ? step : [step[1]])))
  const request = requestOf(input.value)
  if (!request) return "needs a list of steps such as ['r', key, null] and ['w', key, value]"
  return isCompleted(operation) && requestOf(output) !== request
    ? 'needs the same steps as its output'
    : undefined
}

/** What each transaction reads from a register before it writes there, and what it writes last. */
function accessesOf(operations: readonly Transaction[]) {
  const byKey = new Map<ValueKey, RegisterAccess[]>()
  let conflict: Conflict | undefined
  for (const operation of operations) {
    const { id, callMs, returnMs, input, output } = operation
    const own = new Map<ValueKey, RegisterAccess>()
    for (const step of output ?? input.value.filter(isWrite)) {
      const key = valueKey(step[1])
      const value = valueKey(step[2])
      let { reads, writes } = own.get(key) ?? {}
      if (isWrite(step)) writes = value
      else if (!own.has(key)) reads = value
      else if (value !== (writes ?? reads))
        conflict ??= conflictOf('the transaction contradicts itself', [operation])
      own.set(key, { id, callMs, returnMs, reads, excludes: undefined, writes })
    }
    for (const [key, access] of own) addTo(byKey, key, access)
  }
  return { byKey, conflict }
}
