/**
 * Shared status validation: counts, load balancer addresses and conditions.
 *
 * Source: kubernetes pkg/apis/{apps,batch,policy,core,networking}/validation (the …StatusUpdate functions).
 */
import type { Condition, LoadBalancerIngress } from '../types.ts'
import {
  checkEach,
  checkEnum,
  checkBounds,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
  type TextRule,
} from './field-checks.ts'
import { type FieldError, forbiddenField, invalidValue } from './field-error.ts'
import { parseIpAddress } from './ip-address.ts'
import { ipAddressProblems } from './ip-validation.ts'
import { fieldOf, valueAt } from './json.ts'
import { dns1123SubdomainProblems, qualifiedNameProblems } from './names.ts'

interface CountRules {
  readonly counts: readonly string[]
  /** Maps each total to the counts that must not exceed it. */
  readonly parts?: Readonly<Record<string, readonly string[]>>
}

/** Checks the counts of a kind's status. */
export function validateCounts({
  counts,
  parts = {},
}: CountRules): (object: object, previous?: object) => readonly FieldError[] {
  return (object, previous) => {
    const status = fieldOf(object, 'status')
    const numberOf = (field: string) => Number(fieldOf(status, field) ?? 0)
    const negative = counts
      .filter((field) => numberOf(field) < 0)
      .map((field) => invalidValue(`status.${field}`, numberOf(field), 'must be greater than or equal to 0'))
    const excessive = Object.entries(parts).flatMap(([whole, fields]) =>
      fields
        .filter((field) => numberOf(field) > numberOf(whole))
        .map((field) =>
          invalidValue(`status.${field}`, numberOf(field), `cannot be greater than status.${whole}`),
        ),
    )
    const collisions = numberOf('collisionCount')
    const isDecremented = collisions < Number(valueAt(previous, ['status', 'collisionCount']) ?? collisions)
    return collect(
      negative,
      excessive,
      isDecremented && invalidValue('status.collisionCount', collisions, 'cannot be decremented'),
    )
  }
}

/** Validates a load balancer's ingress addresses. */
export function validateBalancerStatus(ingress: readonly LoadBalancerIngress[] | undefined): FieldErrors {
  return checkEach('status.loadBalancer.ingress', ingress, (at, { ip, ipMode, hostname }) =>
    collect(
      ip !== undefined && ipAddressProblems(`${at}.ip`, ip),
      ipMode !== undefined &&
        !ip &&
        forbiddenField(`${at}.ipMode`, 'may not be specified when `ip` is not set'),
      checkEnum(`${at}.ipMode`, ipMode, ['Proxy', 'VIP']),
      checkText(`${at}.hostname`, hostname, (name) =>
        parseIpAddress(name) ? ['must be a DNS name, not an IP address'] : dns1123SubdomainProblems(name),
      ),
    ),
  )
}

/** Condition types must be unique. */
export function validateConditionTypes(
  conditions: readonly { readonly type?: string | undefined }[] | undefined,
): FieldErrors {
  return collect(
    checkUnique('status.conditions', conditions, 'type'),
    checkEach('status.conditions', conditions, (at, { type }) => requireText(`${at}.type`, type)),
  )
}

/** Validates a list of `metav1.Condition`. */
export function validateConditions(
  conditions: readonly Condition[] | undefined,
  field = 'status.conditions',
): FieldErrors {
  const reasonProblems: TextRule = (reason) =>
    /^[A-Za-z]([\w,:]*\w)?$/.test(reason)
      ? []
      : ["a condition reason must start with a letter and consist of alphanumeric characters or '_,:'"]
  return collect(
    checkUnique(field, conditions, 'type'),
    checkEach(field, conditions, (at, condition) =>
      collect(
        requireText(`${at}.type`, condition.type, qualifiedNameProblems),
        requireEnum(`${at}.status`, condition.status, ['False', 'True', 'Unknown']),
        checkBounds(`${at}.observedGeneration`, condition.observedGeneration, 0),
        requireText(`${at}.lastTransitionTime`, condition.lastTransitionTime),
        requireText(`${at}.reason`, condition.reason, reasonProblems),
      ),
    ),
  )
}
