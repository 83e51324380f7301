/**
 * ResourceQuota accounting. The controller computes total usage with `measureQuota`, and admission charges a
 * single write with `chargeQuota`. Both use the same rules.
 *
 * Limits are read from the status, so a quota has no effect until the controller has populated it.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/resourcequota/controller.go (CheckRequest), pkg/quota/v1;
 * kubernetes pkg/controller/resourcequota.
 */
import type { KubeObject } from '../../kind.ts'
import { asKind } from '../../meta/as-kind.ts'
import {
  addQuantities,
  compareQuantities,
  formatQuantity,
  subtractQuantities,
  tryParseQuantity,
  zeroQuantity,
} from '../../meta/quantity.ts'
import type { Quantity } from '../../meta/quantity.ts'
import type { Named } from '../../persisted.ts'
import type { Container, Pod, ResourceQuota, ResourceQuotaStatus } from '../../types.ts'
import { addResources, parseResourceAmounts } from '../pod-resources.ts'
import type { Resources } from '../pod-resources.ts'
import { isInScopes } from './scopes.ts'
import { computeUsage, quotaUsage, quotaSubjectOf } from './usage.ts'
import type { QuotaSubject } from './usage.ts'

export interface QuotaObject {
  readonly subject: QuotaSubject
  readonly object: KubeObject
}

type Amounts = { readonly [name: string]: string | number }

function textsOf(resources: Resources): Record<string, string> {
  return Object.fromEntries(Array.from(resources, ([name, quantity]) => [name, formatQuantity(quantity)]))
}

/** The distinct kinds that a quota tracks, which the controller must list. */
export function quotaSubjects(quota: ResourceQuota): readonly QuotaSubject[] {
  const subjects = new Map<string, QuotaSubject>()
  for (const name of Object.keys(quota.spec?.hard ?? {})) {
    const subject = quotaSubjectOf(name)
    if (subject !== undefined) subjects.set(`${subject.resource}.${subject.group}`, subject)
  }
  return [...subjects.values()]
}

/**
 * Computes a quota's status from the objects in its namespace. Kinds outside `quotaSubjects` are ignored.
 * `nowMs` is wall-clock time, used to exclude pods whose grace period has expired.
 */
export function measureQuota(
  quota: ResourceQuota,
  objects: Iterable<QuotaObject>,
  nowMs: number,
): ResourceQuotaStatus {
  const hard = quota.spec?.hard ?? {}
  const names = Object.keys(hard).filter((name) => quotaSubjectOf(name) !== undefined)
  let used: Resources = new Map(names.map((name) => [name, zeroQuantity]))
  for (const { subject, object } of objects) {
    if (!isInScopes(quota.spec, subject, object)) continue
    const usage = quotaUsage(subject, object, nowMs)
    used = addResources(used, new Map([...usage].filter(([name]) => used.has(name))))
  }
  return { hard, used: textsOf(used) }
}

export interface QuotaCharge extends QuotaObject {
  /** The object before an update. Only the increase is charged. */
  readonly oldObject?: KubeObject | undefined
  readonly nowMs: number
}

export type ChargeResult =
  | { readonly outcome: 'free' }
  | { readonly outcome: 'charged'; readonly status: ResourceQuotaStatus }
  | { readonly outcome: 'refused'; readonly message: string }

/** If a quota covers one of these resources, every container must specify it. */
const mandatoryResources = new Set(
  ['cpu', 'memory'].flatMap((name) => [name, `requests.${name}`, `limits.${name}`]),
)

function missingNames({ resources }: Container, wanted: readonly string[]): readonly string[] {
  const specified = computeUsage(
    parseResourceAmounts(resources?.requests),
    parseResourceAmounts(resources?.limits),
  )
  return wanted.filter((name) => !specified.has(name))
}

/** Lists the containers that omit a required resource: `limits.cpu for: web,db`. */
function unspecifiedText({ spec }: Pod, names: readonly string[]): string {
  const wanted = names.filter((name) => mandatoryResources.has(name))
  const podLevel = computeUsage(
    parseResourceAmounts(spec?.resources?.requests),
    parseResourceAmounts(spec?.resources?.limits),
  )
  const containers = new Map<string, string[]>()
  for (const container of [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])]) {
    for (const name of missingNames(container, wanted)) {
      if (!podLevel.has(name)) containers.set(name, [...(containers.get(name) ?? []), container.name])
    }
  }
  return [...containers]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, list]) => `${name} for: ${list.sort().join(',')}`)
    .join('; ')
}

function amountOf(amounts: Amounts | undefined, name: string): Quantity {
  return tryParseQuantity(amounts?.[name]) ?? zeroQuantity
}

/** The increase in usage caused by a write. Resources that do not increase are omitted. */
function addedUsage({ subject, object, oldObject, nowMs }: QuotaCharge): Resources {
  const before: Resources = oldObject === undefined ? new Map() : quotaUsage(subject, oldObject, nowMs)
  const added = Array.from(
    quotaUsage(subject, object, nowMs),
    ([name, quantity]) => [name, subtractQuantities(quantity, before.get(name) ?? zeroQuantity)] as const,
  )
  return new Map(added.filter(([, { nano }]) => nano > 0n))
}

function exceededText(
  quota: Named<ResourceQuota>,
  requested: ReadonlyMap<string, Quantity>,
  names: readonly string[],
): string {
  const list = (amount: (name: string) => Quantity): string =>
    names.map((name) => `${name}=${formatQuantity(amount(name))}`).join(',')
  return (
    `exceeded quota: ${quota.metadata.name}, ` +
    `requested: ${list((name) => requested.get(name) ?? zeroQuantity)}, ` +
    `used: ${list((name) => amountOf(quota.status?.used, name))}, ` +
    `limited: ${list((name) => amountOf(quota.status?.hard, name))}`
  )
}

/**
 * Charges a write against a quota. The result is no change, a rejection, or a new quota status. The caller
 * must store that status with a compare-and-swap before it writes the object.
 */
export function chargeQuota(quota: Named<ResourceQuota>, charge: QuotaCharge): ChargeResult {
  const { subject, object } = charge
  const { hard = {}, used = {} } = quota.status ?? {}
  const names = Object.keys(hard)
    .filter((name) => {
      const counted = quotaSubjectOf(name)
      return counted?.group === subject.group && counted.resource === subject.resource
    })
    .sort()
  if (names.length === 0 || !isInScopes(quota.spec, subject, object)) return { outcome: 'free' }
  const name = quota.metadata.name
  const isPod = subject.group === '' && subject.resource === 'pods'
  const unspecified = isPod ? unspecifiedText(asKind('Pod', object), names) : ''
  if (unspecified !== '') {
    return { outcome: 'refused', message: `failed quota: ${name}: must specify ${unspecified}` }
  }
  const unknown = names.filter((each) => used[each] === undefined)
  if (unknown.length > 0) {
    const text = `status unknown for quota: ${name}, resources: ${unknown.join(',')}`
    return { outcome: 'refused', message: text }
  }
  const wasCounted = charge.oldObject !== undefined && isInScopes(quota.spec, subject, charge.oldObject)
  const usage = addedUsage(wasCounted ? charge : { ...charge, oldObject: undefined })
  const added = new Map([...usage].filter(([each]) => names.includes(each)))
  if (added.size === 0) return { outcome: 'free' }
  const next = new Map(
    Array.from(added, ([each, quantity]) => [each, addQuantities(amountOf(used, each), quantity)] as const),
  )
  const exceeded = names.filter((each) => {
    const sum = next.get(each)
    return sum !== undefined && compareQuantities(sum, amountOf(hard, each)) > 0
  })
  if (exceeded.length > 0) return { outcome: 'refused', message: exceededText(quota, added, exceeded) }
  return { outcome: 'charged', status: { ...quota.status, used: { ...used, ...textsOf(next) } } }
}
