/** A register with reads, writes, deletes and compare-and-swap. An empty one reads as null. */
import { type ValidOperation, isCompleted } from '../../history/model-operation.ts'
import type { RegisterInput } from '../../history/register-history.ts'
import { valueKey } from '../../history/values.ts'
import type { RegisterAccess } from '../procedures/register-access.ts'
import { decideRegister } from '../procedures/register-order.ts'
import { registerProblem } from '../procedures/register-problem.ts'
import type { CatalogModel } from './model.ts'

export function register(initial: unknown = null): CatalogModel<unknown, RegisterInput, unknown> {
  return {
    inputFields: { read: [], write: ['value'], delete: [], cas: ['expected', 'value'] },
    initial,
    problemOf: (operation) => {
      const { input, output } = operation
      if (input.type === 'write' && output === false && input.value !== false)
        return 'has failed, so it must be left out'
      const lacksResult = input.type === 'cas' && isCompleted(operation) && typeof output !== 'boolean'
      return lacksResult ? 'needs true or false as its output' : undefined
    },
    init: () => initial,
    step: (value, input, output) => {
      if (input.type === 'read') return [valueKey(output) === valueKey(value), value]
      if (input.type === 'delete') return [true, null]
      if (input.type === 'write') return [true, input.value]
      const isEqual = valueKey(input.expected) === valueKey(value)
      return [output === undefined || output === isEqual, isEqual ? input.value : value]
    },
    stateKey: (value) => value,
    isReadOnly: ({ type }, output) => type === 'read' || (type === 'cas' && output === false),
    stateAfter: (input, output) => {
      if (input.type === 'read') return output ?? null
      if (input.type === 'delete') return null
      return input.type === 'cas' && output === false ? undefined : (input.value ?? null)
    },
    decide: (operations) => decideRegister(operations.map(accessOf), valueKey(initial)),
    simplify: (operations) => registerProblem(operations.map(accessOf), valueKey(initial)),
  }
}

function accessOf({ id, callMs, returnMs, input, output }: ValidOperation<RegisterInput>): RegisterAccess {
  const access = (
    reads?: RegisterAccess['reads'],
    writes?: RegisterAccess['writes'],
    excludes?: RegisterAccess['excludes'],
  ): RegisterAccess => ({
    id,
    callMs,
    returnMs,
    reads,
    excludes,
    writes,
  })
  if (input.type === 'read') return access(valueKey(output))
  if (input.type !== 'cas') return access(undefined, valueKey(input.type === 'write' ? input.value : null))
  const expected = valueKey(input.expected)
  return output === false ? access(undefined, undefined, expected) : access(expected, valueKey(input.value))
}
