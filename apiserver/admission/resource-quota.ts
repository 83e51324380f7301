/**
 * ResourceQuota charges a write's additional usage to the namespace's quotas before the object is persisted.
 *
 * Each charge is a compare-and-swap on the quota's status, so concurrent writes through different replicas
 * cannot exceed it. Each replica serializes charges per namespace to avoid needless conflicts. If a write
 * fails after being charged, the quota controller corrects the usage. Usage is computed in
 * `lib/api/core/quota/quota.ts`.
 * Source: k8s.io/apiserver pkg/admission/plugin/resourcequota.
 */
import { chargeQuota, type QuotaCharge } from '../../lib/api/core/quota/quota.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { alreadyExists, conflict, forbidden } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { encodeForStore, type StoredObject } from '../storage/stored-object.ts'
import { listObjectsOf, type Lookup } from './lookup.ts'
import type { AdmissionPlugin, Attributes } from './plugin.ts'

/** The number of conflicts after which the write fails. */
const conflictsMax = 30
const kind = anyKind(resourceQuotas)
/** Resources that expire automatically or are never persisted. */
const uncounted = new Set(['events', 'bindings'])
/** Resources whose usage can grow on update. All others are charged only on create. */
const growing = new Set([
  'services/',
  'persistentvolumeclaims/',
  'persistentvolumeclaims/status',
  'pods/resize',
])

export function resourceQuota(parts: Lookup & { readonly clock: Clock }): AdmissionPlugin {
  const mutex = new KeyedMutex()
  return {
    name: 'ResourceQuota',
    async validate(attributes) {
      const charge = chargeOf(attributes, parts.clock.wallMs())
      if (charge === undefined) return
      const quotas = await listObjectsOf(parts, kind, attributes.namespace)
      const names = quotas.map(({ metadata }) => metadata.name)
      if (names.length === 0) return
      await mutex.take(attributes.namespace, () => spendAll(parts, attributes, names, charge))
    },
  }
}

/** Serializes tasks per key, in FIFO order. */
class KeyedMutex {
  readonly #last = new Map<string, Promise<void>>()

  async take(key: string, work: () => Promise<void>): Promise<void> {
    const before = this.#last.get(key) ?? Promise.resolve()
    const turn = before.then(work)
    // The next task runs whether or not this one succeeds.
    const ended = turn.catch(() => {})
    this.#last.set(key, ended)
    try {
      await turn
    } finally {
      if (this.#last.get(key) === ended) this.#last.delete(key)
    }
  }
}

/** Returns the usage to charge, or undefined if quotas do not apply to the write. */
function chargeOf(attributes: Attributes, nowMs: number): QuotaCharge | undefined {
  const { operation, kind: subject, subresource, object, oldObject } = attributes
  if (object === undefined || !subject.namespaced || uncounted.has(subject.resource)) return undefined
  if (operation === 'CREATE' && subresource === '') return { subject, object, nowMs }
  const path = subject.group === '' ? `${subject.resource}/${subresource}` : ''
  const entersScope = path === 'pods/' && hasDeadline(object) && !hasDeadline(oldObject)
  return operation === 'UPDATE' && (growing.has(path) || entersScope)
    ? { subject, object, oldObject, nowMs }
    : undefined
}

/** A pod with `activeDeadlineSeconds` is in the Terminating scope. */
function hasDeadline(pod: KubeObject | undefined): boolean {
  return valueAt(pod, ['spec', 'activeDeadlineSeconds']) !== undefined
}

/** Charges all quotas. Every quota is checked before any is updated. @throws ApiError 403, 409 */
async function spendAll(
  lookup: Lookup,
  attributes: Attributes,
  names: readonly string[],
  charge: QuotaCharge,
): Promise<void> {
  const found: { readonly name: string; readonly stored: StoredObject }[] = []
  for (const name of names) {
    const stored = await lookup.storage.get(storageKeyOf(kind, attributes.namespace, name))
    if (stored === undefined) continue
    charged(attributes, stored, charge)
    found.push({ name, stored })
  }
  if (attributes.dryRun) return
  // Refuse a create of an existing object before charging it. The write would fail later, and its charge
  // would block other writes until the quota controller recounts the usage.
  const { operation, kind: subject, namespace, name: own } = attributes
  if (operation === 'CREATE' && (await lookup.storage.get(storageKeyOf(subject, namespace, own))))
    throw alreadyExists(subject, own)
  // For the same reason, first confirm that the CRD's schema is current. If it is outdated, the request is
  // served again and would be charged twice.
  if (subject.storedForm) await attributes.parents?.confirm()
  for (const { name, stored } of found) await spend(lookup, attributes, { name, stored, charge })
}

interface Spending {
  readonly name: string
  readonly stored: StoredObject
  readonly charge: QuotaCharge
}

async function spend(lookup: Lookup, attributes: Attributes, spending: Spending): Promise<void> {
  const { name, charge } = spending
  const key = storageKeyOf(kind, attributes.namespace, name)
  let stored: StoredObject | undefined = spending.stored
  for (let race = 0; race < conflictsMax; race += 1) {
    const next = stored && charged(attributes, stored, charge)
    if (!stored || !next) return
    const result = await lookup.storage.put(key, encodeForStore(next), stored.revision, {
      term: attributes.term,
    })
    if (result.outcome === 'written') return
    sometimes('admission: a quota charge loses a race')
    stored = result.found
  }
  throw conflict(kind, name)
}

/** Returns the quota with the usage added, or undefined if it is unchanged. @throws ApiError 403 */
function charged(attributes: Attributes, stored: StoredObject, charge: QuotaCharge): KubeObject | undefined {
  const quota = asKind('ResourceQuota', stored.object())
  const result = chargeQuota(quota, charge)
  sometimes('admission: a quota refuses a write', result.outcome === 'refused')
  if (result.outcome === 'refused') throw forbidden(attributes.kind, attributes.name, result.message)
  return result.outcome === 'free' ? undefined : { ...quota, status: result.status }
}
