/** FlowSchema (flowcontrol.apiserver.k8s.io/v1): assigns requests to a priority level. */
import { allMetadata, type Column } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { requireEnum } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import { validateConditionTypes } from '../meta/status-validation.ts'
import type { FlowSchema } from '../types.ts'
import { flowSchemaObjects, mandatoryNames } from './bootstrap-objects.ts'
import { ruleProblems } from './flow-rule-validation.ts'

const precedenceDefault = 1000
const precedenceMax = 10_000
const methods = ['ByNamespace', 'ByUser']

function setDefaults(schema: FlowSchema): FlowSchema {
  if (schema.spec === undefined) return schema
  return withFields(schema, { spec: withDefaults(schema.spec, { matchingPrecedence: precedenceDefault }) })
}

function validate({ metadata, spec }: FlowSchema): readonly FieldError[] {
  const name = metadata.name ?? ''
  const precedence = spec?.matchingPrecedence ?? precedenceDefault
  const field = 'spec.matchingPrecedence'
  const problems: FieldError[] = []
  if (precedence <= 0) problems.push(invalidValue(field, precedence, 'must be a positive value'))
  if (precedence > precedenceMax)
    problems.push(invalidValue(field, precedence, `must not be greater than ${precedenceMax}`))
  if (precedence === 1 && name !== 'exempt')
    problems.push(
      invalidValue(field, precedence, "only the schema named 'exempt' may have matchingPrecedence 1"),
    )
  if (spec?.distinguisherMethod)
    problems.push(...requireEnum('spec.distinguisherMethod.type', spec.distinguisherMethod.type, methods))
  const level = spec?.priorityLevelConfiguration?.name ?? ''
  const levelField = 'spec.priorityLevelConfiguration.name'
  if (level === '') problems.push(required(levelField, 'must reference a priority level'))
  else problems.push(...dns1123SubdomainProblems(level).map((text) => invalidValue(levelField, level, text)))
  problems.push(...(spec?.rules ?? []).flatMap((rule, at) => ruleProblems(rule, `spec.rules[${at}]`)))
  const fixed = mandatoryNames.has(name) && flowSchemaObjects.find((one) => one.metadata.name === name)
  if (fixed && !deepEqual(fixed.spec, spec))
    problems.push(invalidValue('spec', spec, `spec of '${name}' must equal the fixed value`))
  return problems
}

const columns: readonly Column<FlowSchema>[] = [
  nameColumn(),
  column(
    'PriorityLevel',
    'Priority level for matching requests.',
    ({ spec }) => spec?.priorityLevelConfiguration?.name ?? '',
  ),
  column(
    'MatchingPrecedence',
    'Schemas with lower values are matched first.',
    ({ spec }) => spec?.matchingPrecedence ?? 0,
    { type: 'integer' },
  ),
  column(
    'DistinguisherMethod',
    'How requests are divided into flows.',
    ({ spec }) => spec?.distinguisherMethod?.type ?? none,
  ),
  ageColumn(),
  column(
    'MissingPL',
    'Whether the priority level is missing.',
    ({ status }) => status?.conditions?.find(({ type }) => type === 'Dangling')?.status ?? '?',
  ),
]

export const flowSchemas = defineKind<FlowSchema>({
  group: 'flowcontrol.apiserver.k8s.io',
  version: 'v1',
  kind: 'FlowSchema',
  resource: 'flowschemas',
  namespaced: false,
  definition: 'io.k8s.api.flowcontrol.v1.FlowSchema',
  statusKeeps: allMetadata,
  hasStatus: true,
  hasGeneration: true,
  setDefaults,
  validate,
  validateStatusUpdate: ({ status }) => validateConditionTypes(status?.conditions),
  columns,
})
