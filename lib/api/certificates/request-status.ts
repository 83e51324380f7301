/**
 * Validates the status of a CertificateSigningRequest. The approver sets the Approved and Denied conditions
 * through `/approval`. The signer sets the certificate and other conditions, such as Failed, through
 * `/status`. A decision cannot be reverted.
 *
 * Source: kubernetes pkg/apis/certificates/validation/validation.go.
 */
import { messageOf } from '../../platform/assert.ts'
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  notSupported,
  required,
} from '../meta/field-error.ts'
import { derElements, derInside, derTags } from '../../platform/encoding/der.ts'
import { deepEqual } from '../meta/json.ts'
import type { CertificateSigningRequest, CertificateSigningRequestCondition } from '../types.ts'
import { pemBlocks } from './pem.ts'

const decisions = ['Approved', 'Denied'] as const
const finalTypes = [...decisions, 'Failed'] as const
const conditionsField = 'status.conditions'
const certificateField = 'status.certificate'

/** Validates an update through `/approval`, which changes only conditions. */
export function approvalProblems(
  next: CertificateSigningRequest,
  previous: CertificateSigningRequest,
): readonly FieldError[] {
  return [...conditionProblems(next), ...removedConditionProblems(next, previous)]
}

/**
 * Validates an update through `/status`. It may set the certificate once and must not change the approval.
 */
export function signingProblems(
  next: CertificateSigningRequest,
  previous: CertificateSigningRequest,
): readonly FieldError[] {
  return [
    ...conditionProblems(next),
    ...removedConditionProblems(next, previous),
    ...decisions.flatMap((type) =>
      decisionProblems(type, conditionsOf(next, type), conditionsOf(previous, type)),
    ),
    ...certificateProblems(next.status?.certificate ?? '', previous.status?.certificate ?? ''),
  ]
}

function conditionsOf(
  request: CertificateSigningRequest,
  type: string,
): readonly CertificateSigningRequestCondition[] {
  return (request.status?.conditions ?? []).filter((condition) => condition.type === type)
}

function conditionProblems({ status }: CertificateSigningRequest): readonly FieldError[] {
  const conditions = status?.conditions ?? []
  const types = conditions.map(({ type }) => type)
  const problems = conditions.flatMap(({ type, status: state }, index): readonly FieldError[] => {
    const at = `${conditionsField}[${index}]`
    const states = finalTypes.some((final) => final === type) ? ['True'] : ['False', 'True', 'Unknown']
    return [
      ...(type ? [] : [required(`${at}.type`)]),
      ...(state ? [] : [required(`${at}.status`)]),
      ...(state && !states.includes(state) ? [notSupported(`${at}.status`, state, states)] : []),
      ...(types.indexOf(type) < index ? [duplicate(`${at}.type`, type)] : []),
    ]
  })
  if (!decisions.every((type) => types.includes(type))) return problems
  const later = types.findLast((type) => decisions.some((decision) => decision === type))
  return [
    ...problems,
    invalidValue(conditionsField, later, 'Approved and Denied conditions are mutually exclusive'),
  ]
}

/** Final conditions cannot be removed. Otherwise a denied request could later be signed. */
function removedConditionProblems(
  next: CertificateSigningRequest,
  previous: CertificateSigningRequest,
): readonly FieldError[] {
  return finalTypes
    .filter((type) => conditionsOf(next, type).length < conditionsOf(previous, type).length)
    .map((type) => forbiddenField(conditionsField, `updates may not remove a condition of type "${type}"`))
}

type Conditions = readonly CertificateSigningRequestCondition[]

function decisionProblems(type: string, next: Conditions, previous: Conditions): readonly FieldError[] {
  if (next.length > previous.length)
    return [forbiddenField(conditionsField, `updates may not add a condition of type "${type}"`)]
  if (next.length < previous.length || deepEqual(next, previous)) return []
  return [forbiddenField(conditionsField, `updates may not modify a condition of type "${type}"`)]
}

function certificateProblems(next: string, previous: string): readonly FieldError[] {
  if (next === previous) return []
  if (previous !== '')
    return [forbiddenField(certificateField, 'updates may not modify existing certificate content')]
  const problem = chainProblem(next)
  return problem === undefined ? [] : [invalidValue(certificateField, '<certificate data>', problem)]
}

/** Returns an error message unless the base64-encoded PEM is a certificate chain. */
function chainProblem(base64: string): string | undefined {
  try {
    const blocks = pemBlocks(Buffer.from(base64, 'base64').toString('latin1'))
    if (blocks.length === 0) return 'must contain at least one CERTIFICATE PEM block'
    for (const { type, hasHeaders, bytes } of blocks) {
      if (type !== 'CERTIFICATE') return `only CERTIFICATE PEM blocks are allowed, found "${type}"`
      if (hasHeaders) return 'no PEM block headers are permitted'
      const [body, algorithm, signature] = derInside(derElements(bytes)[0], derTags.sequence)
      derInside(body, derTags.sequence)
      derInside(algorithm, derTags.sequence)
      if (signature?.tag !== derTags.bitString) return 'a certificate has no signature'
    }
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}
