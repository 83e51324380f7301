/**
 * The rules of a certificate request's status. Two hands write it, and neither does the other's work: who
 * approves sets the conditions Approved and Denied through `/approval`; who signs sets the certificate,
 * Failed, and conditions of its own through `/status`. What was decided stays decided.
 * Source: kubernetes pkg/apis/certificates/validation/validation.go. Pure.
 */
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  notSupported,
  required,
} from '../meta/field-error.ts'
import { derElements, derInside, derTags } from '../../platform/der.ts'
import { deepEqual } from '../meta/json.ts'
import type { CertificateSigningRequest, CertificateSigningRequestCondition } from '../types.ts'
import { pemBlocks } from './pem.ts'

const decisions = ['Approved', 'Denied'] as const
const finalTypes = [...decisions, 'Failed'] as const
const conditionsField = 'status.conditions'
const certificateField = 'status.certificate'

/** Problems of a change through `/approval`: of conditions alone. */
export function approvalProblems(
  next: CertificateSigningRequest,
  previous: CertificateSigningRequest,
): readonly FieldError[] {
  return [...conditionProblems(next), ...lostProblems(next, previous)]
}

/** Problems of a change through `/status`: a certificate once, and nothing of the decision. */
export function signingProblems(
  next: CertificateSigningRequest,
  previous: CertificateSigningRequest,
): readonly FieldError[] {
  return [
    ...conditionProblems(next),
    ...lostProblems(next, previous),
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

/** A decision that could be taken back would be a request that is signed after it was denied. */
function lostProblems(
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

/** Why base64 of a PEM text is no chain of certificates, or undefined. */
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
    return error instanceof Error ? error.message : String(error)
  }
}
