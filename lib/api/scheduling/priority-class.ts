/**
 * PriorityClass (scheduling.k8s.io/v1): maps a name to a pod priority.
 *
 * Source: pkg/apis/scheduling.
 */
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField } from '../meta/field-error.ts'
import { withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { PriorityClass } from '../types.ts'

/** The highest priority allowed for user-defined classes. */
const userPriorityMax = 1_000_000_000
/** The built-in priority classes. */
export const systemPriorities: Readonly<Record<string, number>> = {
  'system-cluster-critical': 2_000_000_000,
  'system-node-critical': 2_000_001_000,
}
const preemptionPolicies = ['Never', 'PreemptLowerPriority']

function validate({ metadata, value = 0, preemptionPolicy = '' }: Partial<PriorityClass>): FieldErrors {
  const name = metadata?.name ?? ''
  const isSystem = systemPriorities[name] === value
  const reserved = "priority class names with 'system-' prefix are reserved for system use only"
  return collect(
    !isSystem &&
      name.startsWith('system-') &&
      forbiddenField('metadata.name', `${reserved}. error: ${name} is not a known system priority class`),
    !isSystem &&
      value > userPriorityMax &&
      forbiddenField('value', `maximum allowed value of a user defined priority is ${userPriorityMax}`),
    checkEnum('preemptionPolicy', preemptionPolicy, preemptionPolicies),
  )
}

function validateUpdate(next: PriorityClass, previous: PriorityClass): FieldErrors {
  return (['value', 'preemptionPolicy'] as const)
    .filter((field) => next[field] !== previous[field])
    .map((field) => forbiddenField(field, 'may not be changed in an update.'))
}

const columns: readonly TableColumn<PriorityClass>[] = [
  nameColumn(),
  column('Value', 'Priority value. Higher values take precedence.', ({ value }) => value ?? 0, {
    type: 'integer',
  }),
  column(
    'Global-Default',
    'Whether this is the default class for pods.',
    ({ globalDefault }) => globalDefault ?? false,
    { type: 'boolean' },
  ),
  ageColumn(),
  column(
    'PreemptionPolicy',
    'Whether pods of this class can preempt others.',
    ({ preemptionPolicy }) => preemptionPolicy ?? '',
  ),
]

export const priorityClasses = defineKind<PriorityClass>({
  group: 'scheduling.k8s.io',
  version: 'v1',
  kind: 'PriorityClass',
  resource: 'priorityclasses',
  namespaced: false,
  definition: 'io.k8s.api.scheduling.v1.PriorityClass',
  shortNames: ['pc'],
  hasGeneration: true,
  setDefaults: (priority) => withDefaults(priority, { preemptionPolicy: 'PreemptLowerPriority', value: 0 }),
  validate,
  validateUpdate,
  columns,
})
