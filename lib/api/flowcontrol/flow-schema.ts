/** FlowSchema (flowcontrol.apiserver.k8s.io/v1): assigns requests to a priority level. */
import { allMetadata, type TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { checkEach, checkText, collect, type FieldErrors, requireEnum } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { deepEqual, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import { validateConditionTypes } from '../meta/status-validation.ts'
import type { FlowSchema } from '../types.ts'
import { flowSchemaObjects, mandatoryNames } from './bootstrap-objects.ts'
import { flowRuleProblems } from './flow-rule-validation.ts'

const precedenceDefault = 1000
const precedenceMax = 10_000
const methods = ['ByNamespace', 'ByUser']

function setDefaults(schema: FlowSchema): FlowSchema {
  if (schema.spec === undefined) return schema
  return withFields(schema, { spec: withDefaults(schema.spec, { matchingPrecedence: precedenceDefault }) })
}

function validate({ metadata: { name = '' }, spec }: FlowSchema): FieldErrors {
  const { matchingPrecedence: precedence = precedenceDefault, distinguisherMethod, rules } = spec ?? {}
  const refusePrecedence = (text: string) => invalidValue('spec.matchingPrecedence', precedence, text)
  const at = 'spec.priorityLevelConfiguration.name'
  const level = spec?.priorityLevelConfiguration?.name
  const fixed = mandatoryNames.has(name) && flowSchemaObjects.find((one) => one.metadata.name === name)
  return collect(
    precedence <= 0 && refusePrecedence('must be a positive value'),
    precedence > precedenceMax && refusePrecedence(`must not be greater than ${precedenceMax}`),
    precedence === 1 &&
      name !== 'exempt' &&
      refusePrecedence("only the schema named 'exempt' may have matchingPrecedence 1"),
    distinguisherMethod && requireEnum('spec.distinguisherMethod.type', distinguisherMethod.type, methods),
    level ? checkText(at, level, dns1123SubdomainProblems) : required(at, 'must reference a priority level'),
    checkEach('spec.rules', rules, flowRuleProblems),
    fixed &&
      !deepEqual(fixed.spec, spec) &&
      invalidValue('spec', spec, `spec of '${name}' must equal the fixed value`),
  )
}

const columns: readonly TableColumn<FlowSchema>[] = [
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
