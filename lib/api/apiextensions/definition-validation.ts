/**
 * Validates a CustomResourceDefinition's names, versions, columns, subresources and conversion.
 *
 * Error paths follow upstream's internal type, which moves settings shared by all versions to
 * `spec.validation` and `spec.subresources`.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import { isConditionTrue } from '../meta/conditions.ts'
import { checkText } from '../meta/field-checks.ts'
import {
  duplicate,
  type FieldError,
  invalidValue,
  notSupported,
  required,
  tooMany,
} from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { dns1035LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import type {
  CustomResourceColumnDefinition,
  CustomResourceDefinition,
  CustomResourceDefinitionNames,
  CustomResourceDefinitionSpec,
  CustomResourceDefinitionVersion,
  CustomResourceSubresourceScale,
  SelectableField,
} from '../types.ts'
import { conversionProblems } from './conversion-validation.ts'
import { fieldPathSchema } from './field-path.ts'
import { asSchema } from './json-schema.ts'

const scopes = ['Cluster', 'Namespaced']
const columnTypes = ['boolean', 'date', 'integer', 'number', 'string']
const columnFormats = ['byte', 'date', 'date-time', 'double', 'float', 'int32', 'int64', 'password']
const selectableFieldsMax = 8

/** The error path for a per-version field. It is top-level (`spec.validation`) if all versions agree. */
export function partPath(
  { versions }: CustomResourceDefinitionSpec,
  index: number,
  part: 'schema' | 'subresources' | 'additionalPrinterColumns',
): string {
  const isShared = versions.every((version) => deepEqual(version[part], versions[0]?.[part]))
  if (isShared) return part === 'schema' ? 'spec.validation' : `spec.${part}`
  return `spec.versions[${index}].${part}`
}

/** Validates everything except the schemas. See `schemaProblems` for those. */
export function definitionProblems(definition: CustomResourceDefinition): readonly FieldError[] {
  const { metadata, spec, status } = definition
  if (spec === undefined) return [required('spec')]
  const problems: FieldError[] = []
  const { names } = spec
  const [group, scope] = [spec.group ?? '', spec.scope ?? '']
  if (metadata.name !== `${names?.plural ?? ''}.${group}`)
    problems.push(invalidValue('metadata.name', metadata.name, `must be spec.names.plural+"."+spec.group`))
  problems.push(...groupProblems(group))
  if (scope === '') problems.push(required('spec.scope'))
  else if (!scopes.includes(scope)) problems.push(notSupported('spec.scope', scope, scopes))
  problems.push(...versionProblems(spec))
  for (const name of ['plural', 'singular', 'kind', 'listKind'] as const)
    if (!names?.[name]) problems.push(required(`spec.names.${name}`))
  problems.push(...nameProblems(names, 'spec.names'), ...conversionProblems(spec.conversion))
  if (spec.preserveUnknownFields === true) {
    const text =
      'cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead'
    problems.push(invalidValue('spec.preserveUnknownFields', true, text))
  }
  return [
    ...problems,
    ...approvalProblems(definition),
    ...storedVersionProblems(spec, status?.storedVersions),
  ]
}

function groupProblems(group: string): readonly FieldError[] {
  if (group === '') return [required('spec.group')]
  const problems = dns1123SubdomainProblems(group)
  if (problems.length > 0) return [invalidValue('spec.group', group, problems.join(','))]
  return group.includes('.')
    ? []
    : [invalidValue('spec.group', group, 'should be a domain with at least one dot')]
}

/** Validates a DNS label. Kind names may use mixed case. */
function labelProblem(path: string, text: string, isKind: boolean): readonly FieldError[] {
  const problems = text === '' ? [] : dns1035LabelProblems(isKind ? text.toLowerCase() : text)
  if (problems.length === 0) return []
  const detail = problems.join(',')
  return [
    invalidValue(path, text, isKind ? `may have mixed case, but should otherwise match: ${detail}` : detail),
  ]
}

function nameProblems(
  names: Partial<CustomResourceDefinitionNames> | undefined,
  path: string,
): readonly FieldError[] {
  if (names === undefined) return []
  const { plural = '', singular = '', kind = '', listKind = '', shortNames = [], categories = [] } = names
  return [
    ...labelProblem(`${path}.plural`, plural, false),
    ...labelProblem(`${path}.singular`, singular, false),
    ...labelProblem(`${path}.kind`, kind, true),
    ...labelProblem(`${path}.listKind`, listKind, true),
    ...shortNames.flatMap((name, index) =>
      checkText(`${path}.shortNames[${index}]`, name, dns1035LabelProblems),
    ),
    ...(kind !== '' && kind === listKind
      ? [invalidValue(`${path}.listKind`, listKind, 'kind and listKind may not be the same')]
      : []),
    ...categories.flatMap((name, index) =>
      checkText(`${path}.categories[${index}]`, name, dns1035LabelProblems),
    ),
  ]
}

function versionProblems(spec: CustomResourceDefinitionSpec): readonly FieldError[] {
  const versions = spec.versions ?? []
  const names = versions.map(({ name }) => name)
  const problems = versions.flatMap((version, index) => oneVersionProblems(spec, version, index))
  if (new Set(names).size < names.length)
    problems.push(invalidValue('spec.versions', names, 'must contain unique version names'))
  if (versions.filter(({ storage }) => storage).length !== 1)
    problems.push(
      invalidValue('spec.versions', names, 'must have exactly one version marked as storage version'),
    )
  return problems
}

function oneVersionProblems(
  spec: CustomResourceDefinitionSpec,
  version: Partial<CustomResourceDefinitionVersion>,
  index: number,
): FieldError[] {
  const path = `spec.versions[${index}]`
  const { name = '', schema, subresources, additionalPrinterColumns = [] } = version
  const problems = dns1035LabelProblems(name).map((text) => invalidValue(`${path}.name`, name, text))
  if (schema?.openAPIV3Schema === undefined)
    problems.push(required(`${path}.schema.openAPIV3Schema`, 'schemas are required'))
  problems.push(...deprecationProblems(version, `${path}.deprecationWarning`))
  if (subresources?.scale)
    problems.push(...scaleProblems(subresources.scale, `${partPath(spec, index, 'subresources')}.scale`))
  const columns = partPath(spec, index, 'additionalPrinterColumns')
  for (const [at, column] of additionalPrinterColumns.entries())
    problems.push(...columnProblems(column, `${columns}[${at}]`))
  return [...problems, ...selectableFieldProblems(version, `${path}.selectableFields`)]
}

function deprecationProblems(
  { deprecated, deprecationWarning: text }: Partial<CustomResourceDefinitionVersion>,
  path: string,
): readonly FieldError[] {
  if (text === undefined) return []
  if (deprecated !== true) return [invalidValue(path, text, 'can only be set for deprecated versions')]
  if (text === '') return [invalidValue(path, text, 'must not be an empty string')]
  if (text.length > 256) return [invalidValue(path, text, 'must be <= 256 characters long')]
  const control = text.search(/\p{C}/u)
  if (control < 0) return []
  const found = `non-printable character found at index ${control}`
  return [invalidValue(path, text, `must only contain printable UTF-8 characters; ${found}`)]
}

function pathProblem(text: string, path: string): FieldError | undefined {
  return text.startsWith('.')
    ? undefined
    : invalidValue(path, text, 'must be a simple json path starting with .')
}

function scaleProblems(scale: CustomResourceSubresourceScale, path: string): readonly FieldError[] {
  const check = (name: keyof CustomResourceSubresourceScale, roots: readonly string[], text: string) => {
    const value = scale[name] ?? ''
    if (value === '') return name === 'labelSelectorPath' ? [] : [required(`${path}.${name}`)]
    const problem = pathProblem(value, `${path}.${name}`)
    if (problem !== undefined) return [problem]
    return roots.some((root) => value.startsWith(root)) ? [] : [invalidValue(`${path}.${name}`, value, text)]
  }
  return [
    ...check('specReplicasPath', ['.spec.'], 'should be a json path under .spec'),
    ...check('statusReplicasPath', ['.status.'], 'should be a json path under .status'),
    ...check(
      'labelSelectorPath',
      ['.spec.', '.status.'],
      'should be a json path under either .spec or .status',
    ),
  ]
}

function columnProblems(
  column: Partial<CustomResourceColumnDefinition>,
  path: string,
): readonly FieldError[] {
  const { name = '', type = '', format = '', jsonPath = '' } = column
  const problems: FieldError[] = []
  const oneOfTypes = `must be one of ${columnTypes.join(',')}`
  if (name === '') problems.push(required(`${path}.name`))
  if (type === '') problems.push(required(`${path}.type`, oneOfTypes))
  else if (!columnTypes.includes(type)) problems.push(invalidValue(`${path}.type`, type, oneOfTypes))
  if (format !== '' && !columnFormats.includes(format))
    problems.push(invalidValue(`${path}.format`, format, `must be one of ${columnFormats.join(',')}`))
  if (jsonPath === '') return [...problems, required(`${path}.JSONPath`)]
  const problem = pathProblem(jsonPath, `${path}.JSONPath`)
  return problem === undefined ? problems : [...problems, problem]
}

function selectableFieldProblems(
  { selectableFields = [], schema }: Partial<CustomResourceDefinitionVersion>,
  path: string,
): readonly FieldError[] {
  const root = schema?.openAPIV3Schema
  if (root === undefined) return []
  const seen = new Set<string>()
  const problems = selectableFields.flatMap(({ jsonPath = '' }: Partial<SelectableField>, index) => {
    const at = `${path}[${index}].jsonPath`
    if (jsonPath === '') return [required(at)]
    if (jsonPath.includes('['))
      return [invalidValue(at, jsonPath, 'is an invalid path: array notation is not allowed')]
    const found = fieldPathSchema(jsonPath, asSchema(root))
    if ('problem' in found) return [invalidValue(at, jsonPath, `is an invalid path: ${found.problem}`)]
    const own: FieldError[] = []
    if (jsonPath.startsWith('.metadata'))
      own.push(invalidValue(at, jsonPath, 'must not point to fields in metadata'))
    if (!['string', 'boolean', 'integer'].includes(found.schema.type ?? '')) {
      const text =
        'must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.'
      own.push(invalidValue(at, jsonPath, text))
    }
    if (seen.has(jsonPath)) own.push(duplicate(at, jsonPath))
    seen.add(jsonPath)
    return own
  })
  return seen.size > selectableFieldsMax
    ? [...problems, tooMany(path, seen.size, selectableFieldsMax)]
    : problems
}

const approvalAnnotation = 'api-approved.kubernetes.io'

/** Classifies the approval annotation: a URL satisfies the policy, and `unapproved` bypasses it. */
export function approvalOf({ metadata, spec }: CustomResourceDefinition): {
  readonly state: 'unneeded' | 'missing' | 'unapproved' | 'approved' | 'invalid'
  readonly text: string
} {
  const text = metadata.annotations?.[approvalAnnotation] ?? ''
  if (!/(^|\.)(k8s|kubernetes)\.io$/.test(spec?.group ?? '')) return { state: 'unneeded', text }
  if (text === '') return { state: 'missing', text }
  if (text.startsWith('unapproved')) return { state: 'unapproved', text }
  return { state: /^https?:\/\/[^/]+./.test(text) ? 'approved' : 'invalid', text }
}

/** Upstream's message for a CRD in a protected group that has no approval annotation. */
export const missingApproval = `protected groups must have approval annotation "${approvalAnnotation}", see https://github.com/kubernetes/enhancements/pull/1111`
/** Upstream's message for a malformed approval annotation. */
export const invalidApproval = `protected groups must have approval annotation "${approvalAnnotation}" with either a URL or a reason starting with "unapproved", see https://github.com/kubernetes/enhancements/pull/1111`

function approvalProblems(definition: CustomResourceDefinition): readonly FieldError[] {
  const path = `metadata.annotations[${approvalAnnotation}]`
  const { state, text } = approvalOf(definition)
  if (state === 'missing') return [required(path, missingApproval)]
  return state === 'invalid' ? [invalidValue(path, text, invalidApproval)] : []
}

function storedVersionProblems(
  { versions = [] }: Partial<CustomResourceDefinitionSpec>,
  stored: readonly string[] = [],
): readonly FieldError[] {
  return stored.flatMap((name, index) => {
    if (versions.some((version) => version.name === name)) return []
    const text = `missing from spec.versions; ${name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in ${name} and removes ${name} from status.storedVersions`
    return [invalidValue(`status.storedVersions[${index}]`, name, text)]
  })
}

/** Fields that stored objects depend on are immutable. */
export function definitionUpdateProblems(
  next: CustomResourceDefinition,
  previous: CustomResourceDefinition,
): readonly FieldError[] {
  if (next.spec === undefined || previous.spec === undefined) return []
  const same = (path: string, a: unknown, b: unknown) =>
    a === b ? [] : [invalidValue(path, a, 'field is immutable')]
  const isEstablished = isConditionTrue(previous.status?.conditions, 'Established')
  return [
    ...(isEstablished
      ? [
          ...same('spec.scope', next.spec.scope, previous.spec.scope),
          ...same('spec.names.kind', next.spec.names?.kind, previous.spec.names?.kind),
        ]
      : []),
    ...same('spec.group', next.spec.group, previous.spec.group),
    ...same('spec.names.plural', next.spec.names?.plural, previous.spec.names?.plural),
  ]
}
