/**
 * Validates container environment variables and downward API references.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go.
 */
import {
  checkEach,
  checkText,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import {
  configMapKeyProblems,
  dns1123SubdomainProblems,
  envVarNameProblems,
  qualifiedNameProblems,
} from '../meta/names.ts'
import type {
  Container,
  EnvFromSource,
  EnvVar,
  ObjectFieldSelector,
  ResourceFieldSelector,
  SecretKeySelector,
} from '../types.ts'

const identityFields = ['metadata.name', 'metadata.namespace', 'metadata.uid']
const podFields = {
  variable: [
    ...identityFields,
    'spec.nodeName',
    'spec.serviceAccountName',
    'status.hostIP',
    'status.hostIPs',
    'status.podIP',
    'status.podIPs',
  ],
  file: [...identityFields, 'metadata.annotations', 'metadata.labels'],
}
const resourceFields = ['limits', 'requests'].flatMap((side) =>
  ['cpu', 'ephemeral-storage', 'memory'].map((name) => `${side}.${name}`),
)
const byteDivisors = ['1', '1k', '1M', '1G', '1T', '1P', '1E', '1Ki', '1Mi', '1Gi', '1Ti', '1Pi', '1Ei']
const oneAtATime = 'may not have more than one field specified at a time'

export function validateEnvironment(
  at: string,
  { env, envFrom }: Pick<Container, 'env' | 'envFrom'>,
): FieldErrors {
  return collect(
    checkEach(`${at}.env`, env, variableProblems),
    checkEach(`${at}.envFrom`, envFrom, sourceProblems),
  )
}

export function fieldReferenceProblems(
  at: string,
  { apiVersion = 'v1', fieldPath }: ObjectFieldSelector,
  use: keyof typeof podFields,
): FieldErrors {
  const field = `${at}.fieldPath`
  if (apiVersion !== 'v1')
    return [
      invalidValue(field, fieldPath, `error converting fieldPath: unsupported pod version: ${apiVersion}`),
    ]
  const [, map, key = ''] = /^metadata\.(labels|annotations)\['(.*)'\]$/.exec(fieldPath ?? '') ?? []
  if (map === undefined) return requireEnum(field, fieldPath, podFields[use])
  return checkText(at, map === 'labels' ? key : key.toLowerCase(), qualifiedNameProblems)
}

export function resourceReferenceProblems(
  at: string,
  { resource, divisor = '0' }: ResourceFieldSelector,
): FieldErrors {
  const divisors = resource?.endsWith('.cpu') ? ['1m', '1'] : byteDivisors
  return collect(
    !/^(limits|requests)\.hugepages-/.test(resource) &&
      requireEnum(`${at}.resource`, resource, resourceFields),
    !['0', ...divisors].includes(String(divisor)) &&
      invalidValue(
        `${at}.divisor`,
        divisor,
        `only divisor's values ${divisors.join(', ')} are supported with ${resource}`,
      ),
  )
}

function variableProblems(at: string, { name, value, valueFrom: from }: EnvVar): FieldErrors {
  const ofName = requireText(`${at}.name`, name, envVarNameProblems)
  if (from === undefined) return ofName
  const field = `${at}.valueFrom`
  const count = Object.values(from).filter(Boolean).length
  return collect(
    ofName,
    count === 0 &&
      invalidValue(
        field,
        '',
        'must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef` or `secretKeyRef`',
      ),
    count > 1 && invalidValue(field, '', oneAtATime),
    Boolean(value) && invalidValue(field, '', 'may not be specified when `value` is not empty'),
    from.fieldRef && fieldReferenceProblems(`${field}.fieldRef`, from.fieldRef, 'variable'),
    from.resourceFieldRef && resourceReferenceProblems(`${field}.resourceFieldRef`, from.resourceFieldRef),
    from.configMapKeyRef && keyProblems(`${field}.configMapKeyRef`, from.configMapKeyRef),
    from.secretKeyRef && keyProblems(`${field}.secretKeyRef`, from.secretKeyRef),
  )
}

function keyProblems(at: string, { name, key }: SecretKeySelector): FieldErrors {
  return collect(
    requireText(`${at}.name`, name, dns1123SubdomainProblems),
    requireText(`${at}.key`, key, configMapKeyProblems),
  )
}

function sourceProblems(at: string, { prefix, configMapRef, secretRef }: EnvFromSource): FieldErrors {
  return collect(
    checkText(`${at}.prefix`, prefix, envVarNameProblems),
    !configMapRef && !secretRef && invalidValue(at, '', 'must specify one of: `configMapRef` or `secretRef`'),
    configMapRef && secretRef && invalidValue(at, '', oneAtATime),
    configMapRef && requireText(`${at}.configMapRef.name`, configMapRef.name, dns1123SubdomainProblems),
    secretRef && requireText(`${at}.secretRef.name`, secretRef.name, dns1123SubdomainProblems),
  )
}
