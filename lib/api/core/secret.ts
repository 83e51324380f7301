/**
 * Secret (v1): sensitive data as key-value pairs.
 *
 * `stringData` is write-only. Defaulting merges it into `data`, and it is never stored.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidateSecret), v1/conversion.go.
 */
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { collect, type FieldErrors, requireText } from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { withDefaults } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { Secret } from '../types.ts'
import { base64Bytes, sizeProblems, validateImmutable, validateKeys } from './config-data-validation.ts'
import { lookupTable } from '../../platform/encoding/lookup-table.ts'

function setDefaults(secret: Secret): Secret {
  const defaulted = withDefaults(secret, { type: 'Opaque' })
  const { stringData, ...rest } = defaulted
  if (stringData === undefined) return defaulted
  const encoded = Object.entries(stringData).map(([key, text]) => [
    key,
    Buffer.from(text, 'utf8').toString('base64'),
  ])
  return { ...rest, data: { ...rest.data, ...Object.fromEntries(encoded) } }
}

/** Keys that a type of secret must have. */
const requiredKeys = lookupTable<readonly string[]>({
  'kubernetes.io/tls': ['tls.crt', 'tls.key'],
  'kubernetes.io/dockercfg': ['.dockercfg'],
  'kubernetes.io/dockerconfigjson': ['.dockerconfigjson'],
  'kubernetes.io/ssh-auth': ['ssh-privatekey'],
})
const serviceAccountNameAnnotation = 'kubernetes.io/service-account.name'

function isJson(base64: string): boolean {
  try {
    JSON.parse(Buffer.from(base64, 'base64').toString('utf8'))
    return true
  } catch {
    return false
  }
}

function typeProblems({ type = '', data = {}, metadata }: Secret): FieldErrors {
  const keys = requiredKeys[type] ?? []
  const hasLogin = data['username'] !== undefined || data['password'] !== undefined
  return collect(
    keys.filter((key) => data[key] === undefined).map((key) => required(`data[${key}]`)),
    keys
      .filter((key) => key.startsWith('.docker') && data[key] !== undefined && !isJson(data[key]))
      .map((key) =>
        invalidValue(`data[${key}]`, '<secret contents redacted>', 'invalid character: not JSON'),
      ),
    type === 'kubernetes.io/basic-auth' &&
      !hasLogin && [required('data[username]'), required('data[password]')],
    type === 'kubernetes.io/service-account-token' &&
      requireText(
        `metadata.annotations[${serviceAccountNameAnnotation}]`,
        metadata.annotations?.[serviceAccountNameAnnotation],
      ),
  )
}

function validate(secret: Secret): FieldErrors {
  const bytes = Object.values(secret.data ?? {}).reduce((sum, text) => sum + base64Bytes(text), 0)
  return [...validateKeys(secret.data, 'data'), ...sizeProblems(bytes, 'data'), ...typeProblems(secret)]
}

function validateUpdate(next: Secret, previous: Secret): FieldErrors {
  const typeErrors =
    next.type === previous.type ? [] : [invalidValue('type', next.type, 'field is immutable')]
  return [...typeErrors, ...validateImmutable(next, previous)]
}

export const secrets = defineKind<Secret>({
  group: '',
  version: 'v1',
  kind: 'Secret',
  resource: 'secrets',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Secret',
  setDefaults,
  prepareForUpdate: (next, previous) => ((next.type ?? '') === '' ? { ...next, type: previous.type } : next),
  validate,
  validateUpdate,
  columns: [
    nameColumn(),
    column('Type', 'Type of the secret.', ({ type }) => type ?? ''),
    column('Data', 'Number of keys.', ({ data }) => Object.keys(data ?? {}).length, { type: 'integer' }),
    ageColumn(),
  ],
  selectableFields: { type: ({ type }) => type ?? '' },
})
