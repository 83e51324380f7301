/**
 * Validates a CustomResourceDefinition's names, versions, columns, subresources and conversion.
 *
 * Error paths follow upstream's internal type, which moves settings shared by all versions to
 * `spec.validation` and `spec.subresources`.
 *
 * Source: apiextensions-apiserver pkg/apis/apiextensions/validation/validation.go.
 */
import { isDefined } from '../../platform/narrowing.ts'
import { validateReviewVersions, validateWebhookClient } from '../admissionregistration/client-validation.ts'
import { immutableProblems } from '../apps/workload-validation.ts'
import { isConditionTrue } from '../meta/conditions.ts'
import {
  checkEach,
  checkText,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  required,
  tooMany,
} from '../meta/field-error.ts'
import { deepEqual } from '../meta/json.ts'
import { dns1035LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import type {
  CustomResourceColumnDefinition,
  CustomResourceConversion,
  CustomResourceDefinition,
  CustomResourceDefinitionNames,
  CustomResourceDefinitionSpec,
  CustomResourceDefinitionVersion,
  CustomResourceSubresourceScale,
  SelectableField,
} from '../types.ts'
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
export function definitionProblems(definition: CustomResourceDefinition): FieldErrors {
  const { metadata, spec, status } = definition
  if (spec === undefined) return [required('spec')]
  const names = spec.names
  const group = spec.group ?? ''
  const preserveUnknownFieldsMessage =
    'cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead'
  return collect(
    metadata.name !== `${names?.plural ?? ''}.${group}` &&
      invalidValue('metadata.name', metadata.name, `must be spec.names.plural+"."+spec.group`),
    requireText('spec.group', group, groupProblems),
    requireEnum('spec.scope', spec.scope, scopes),
    versionProblems(spec),
    (['plural', 'singular', 'kind', 'listKind'] as const).flatMap((name) =>
      requireText(`spec.names.${name}`, names?.[name]),
    ),
    nameProblems(names, 'spec.names'),
    spec.conversion && conversionProblems(spec.conversion, 'spec.conversion'),
    spec.preserveUnknownFields &&
      invalidValue('spec.preserveUnknownFields', true, preserveUnknownFieldsMessage),
    approvalProblems(definition),
    storedVersionProblems(spec, status?.storedVersions),
  )
}

function groupProblems(group: string): readonly string[] {
  const problems = dns1123SubdomainProblems(group)
  if (problems.length > 0) return [problems.join(',')]
  return group.includes('.') ? [] : ['should be a domain with at least one dot']
}

function conversionProblems({ strategy, webhook }: CustomResourceConversion, at: string): FieldErrors {
  if (strategy === 'None' && webhook)
    return [forbiddenField(`${at}.webhook`, 'should not be set when strategy is not set to Webhook')]
  if (strategy !== 'Webhook') return requireEnum(`${at}.strategy`, strategy, ['None', 'Webhook'])
  return collect(
    webhook?.clientConfig
      ? validateWebhookClient(`${at}.webhookClientConfig`, webhook.clientConfig)
      : required(`${at}.webhookClientConfig`, 'required when strategy is set to Webhook'),
    validateReviewVersions(`${at}.conversionReviewVersions`, webhook?.conversionReviewVersions ?? []),
  )
}

/** Validates a DNS label. Kind names may use mixed case. */
function labelProblem(path: string, text: string, { isKind }: { readonly isKind: boolean }): FieldErrors {
  const problems = text === '' ? [] : dns1035LabelProblems(isKind ? text.toLowerCase() : text)
  if (problems.length === 0) return []
  const detail = problems.join(',')
  return [
    invalidValue(path, text, isKind ? `may have mixed case, but should otherwise match: ${detail}` : detail),
  ]
}

function nameProblems(names: Partial<CustomResourceDefinitionNames> | undefined, path: string): FieldErrors {
  const { plural = '', singular = '', kind = '', listKind = '', shortNames, categories } = names ?? {}
  const checkLabel = (at: string, name: string) => checkText(at, name, dns1035LabelProblems)
  return collect(
    labelProblem(`${path}.plural`, plural, { isKind: false }),
    labelProblem(`${path}.singular`, singular, { isKind: false }),
    labelProblem(`${path}.kind`, kind, { isKind: true }),
    labelProblem(`${path}.listKind`, listKind, { isKind: true }),
    checkEach(`${path}.shortNames`, shortNames, checkLabel),
    kind !== '' &&
      kind === listKind &&
      invalidValue(`${path}.listKind`, listKind, 'kind and listKind may not be the same'),
    checkEach(`${path}.categories`, categories, checkLabel),
  )
}

function versionProblems(spec: CustomResourceDefinitionSpec): FieldErrors {
  const versions = spec.versions ?? []
  const names = versions.map(({ name }) => name)
  return collect(
    versions.flatMap((version, index) => oneVersionProblems(spec, version, index)),
    new Set(names).size < names.length &&
      invalidValue('spec.versions', names, 'must contain unique version names'),
    versions.filter(({ storage }) => storage).length !== 1 &&
      invalidValue('spec.versions', names, 'must have exactly one version marked as storage version'),
  )
}

function oneVersionProblems(
  spec: CustomResourceDefinitionSpec,
  version: Partial<CustomResourceDefinitionVersion>,
  index: number,
): FieldErrors {
  const path = `spec.versions[${index}]`
  const { name = '', schema, subresources, additionalPrinterColumns } = version
  return collect(
    checkText(`${path}.name`, name, dns1035LabelProblems),
    !schema?.openAPIV3Schema && required(`${path}.schema.openAPIV3Schema`, 'schemas are required'),
    checkText(`${path}.deprecationWarning`, version.deprecationWarning, (text) =>
      version.deprecated ? deprecationProblems(text) : ['can only be set for deprecated versions'],
    ),
    subresources?.scale &&
      scaleProblems(subresources.scale, `${partPath(spec, index, 'subresources')}.scale`),
    checkEach(partPath(spec, index, 'additionalPrinterColumns'), additionalPrinterColumns, columnProblems),
    selectableFieldProblems(version, `${path}.selectableFields`),
  )
}

function deprecationProblems(text: string): readonly string[] {
  if (text === '') return ['must not be an empty string']
  if (text.length > 256) return ['must be <= 256 characters long']
  const control = text.search(/\p{C}/u)
  if (control < 0) return []
  return [`must only contain printable UTF-8 characters; non-printable character found at index ${control}`]
}

function pathProblems(text: string, roots: readonly string[] = []): readonly string[] {
  if (!text.startsWith('.')) return ['must be a simple json path starting with .']
  if (roots.length === 0 || roots.some((root) => text.startsWith(`${root}.`))) return []
  return [`should be a json path under ${roots.length > 1 ? 'either ' : ''}${roots.join(' or ')}`]
}

function scaleProblems(scale: CustomResourceSubresourceScale, at: string): FieldErrors {
  const under =
    (...roots: string[]) =>
    (text: string) =>
      pathProblems(text, roots)
  return collect(
    requireText(`${at}.specReplicasPath`, scale.specReplicasPath, under('.spec')),
    requireText(`${at}.statusReplicasPath`, scale.statusReplicasPath, under('.status')),
    checkText(`${at}.labelSelectorPath`, scale.labelSelectorPath || undefined, under('.spec', '.status')),
  )
}

function columnProblems(at: string, column: Partial<CustomResourceColumnDefinition>): FieldErrors {
  const { name, type = '', format = '', jsonPath } = column
  const oneOfTypes = `must be one of ${columnTypes.join(',')}`
  return collect(
    requireText(`${at}.name`, name),
    type === '' && required(`${at}.type`, oneOfTypes),
    type !== '' && !columnTypes.includes(type) && invalidValue(`${at}.type`, type, oneOfTypes),
    format !== '' &&
      !columnFormats.includes(format) &&
      invalidValue(`${at}.format`, format, `must be one of ${columnFormats.join(',')}`),
    requireText(`${at}.JSONPath`, jsonPath, pathProblems),
  )
}

function selectableFieldProblems(
  { selectableFields = [], schema }: Partial<CustomResourceDefinitionVersion>,
  path: string,
): FieldErrors {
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
    const fieldErrors: FieldError[] = []
    if (jsonPath.startsWith('.metadata'))
      fieldErrors.push(invalidValue(at, jsonPath, 'must not point to fields in metadata'))
    if (!['string', 'boolean', 'integer'].includes(found.schema.type ?? '')) {
      const text =
        'must point to a field of type string, boolean or integer. Enum string fields and strings with formats are allowed.'
      fieldErrors.push(invalidValue(at, jsonPath, text))
    }
    if (seen.has(jsonPath)) fieldErrors.push(duplicate(at, jsonPath))
    seen.add(jsonPath)
    return fieldErrors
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

function approvalProblems(definition: CustomResourceDefinition): FieldErrors {
  const path = `metadata.annotations[${approvalAnnotation}]`
  const { state, text } = approvalOf(definition)
  if (state === 'missing') return [required(path, missingApproval)]
  return state === 'invalid' ? [invalidValue(path, text, invalidApproval)] : []
}

function storedVersionProblems(
  { versions = [] }: Partial<CustomResourceDefinitionSpec>,
  stored: readonly string[] = [],
): FieldErrors {
  return stored
    .map((name, index) => {
      if (versions.some((version) => version.name === name)) return undefined
      const text = `missing from spec.versions; ${name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in ${name} and removes ${name} from status.storedVersions`
      return invalidValue(`status.storedVersions[${index}]`, name, text)
    })
    .filter(isDefined)
}

/** A field is immutable if existing custom resources depend on it. */
export function definitionUpdateProblems(
  { spec: next }: CustomResourceDefinition,
  { spec: previous, status }: CustomResourceDefinition,
): FieldErrors {
  if (next === undefined || previous === undefined) return []
  const isEstablished = isConditionTrue(status?.conditions, 'Established')
  return collect(
    isEstablished && immutableProblems(next.scope, previous.scope, 'spec.scope'),
    isEstablished && immutableProblems(next.names?.kind, previous.names?.kind, 'spec.names.kind'),
    immutableProblems(next.group, previous.group, 'spec.group'),
    immutableProblems(next.names?.plural, previous.names?.plural, 'spec.names.plural'),
  )
}
