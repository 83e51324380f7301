/**
 * Maintains `status.used` of ResourceQuotas. `account.ts` explains why it does not simply recount.
 * Source: Kubernetes pkg/controller/resourcequota.
 */
import { kindCatalog } from '../../lib/api/catalog.ts'
import { quotaSubjects } from '../../lib/api/core/quota/quota.ts'
import { type QuotaSubject, quotaSubjectOf } from '../../lib/api/core/quota/usage.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import { deepEqual, trusted } from '../../lib/api/meta/json.ts'
import type { Persisted, ResourceQuota } from '../../lib/api/persisted.ts'
import { type InformerHandler, keyOf } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { isUncertain } from '../framework/pod-control.ts'
import { type LoadedView, ignoreChanges } from '../framework/reads.ts'
import { isSameStatus } from '../framework/status.ts'
import { type AccountPlan, type CountedObject, QuotaAccount } from './account.ts'
import { settleMs } from './lost-charges.ts'

/** The maximum interval between syncs of a quota. A pod's grace period expires without any event. */
const resyncMs = 300_000
const recheckMs = settleMs + 1000
/** A quota can name a built-in kind whose feature gate is off. */
const optional = { isOptional: true }

interface QuotaRecord {
  readonly account: QuotaAccount
  /** The version of the quota that the last reconcile has seen. Its spec says which resources are counted. */
  quota: ResourceQuota
}

interface Accounts {
  /** By namespace, and then by name. */
  readonly records: Map<string, Map<string, QuotaRecord>>
  /** Starts the cache of a built-in kind when the first quota counts it. */
  readonly follow: (kind: Resource) => void
}

/**
 * Unlike other controllers, this one has handlers. A refund is the difference between two versions of an
 * object, and a reconcile for every change in a namespace would cost time in proportion to its size.
 */
export const resourceQuotaController: ControllerDefinition = {
  name: 'resourcequota-controller',
  start: (setup) => {
    const records: Accounts['records'] = new Map()
    const followed = new Set<Resource>()
    const follow = (kind: Resource): void => {
      if (!followed.has(kind)) setup.watch(kind, optional).onChange(handlerOf(kind))
      followed.add(kind)
    }
    const queue = setup.reconcileEach(resourceQuotas, {
      name: 'resourcequota',
      only: ({ spec }) => spec,
      reconcile: (context, quota) => reconcile(context, { records, follow }, quota),
    })
    const handlerOf = (kind: Resource) => chargeHandler(kind, records, (key) => queue.add(key))
    setup.watchDiscovered((kind) => (builtInKind(kind) ? {} : handlerOf(kind)))
    setup.watch(resourceQuotas).onChange({
      // Check again later, because no event follows if a write fails after admission has charged the quota
      // for it.
      update: (_, quota) => queue.addAfter(keyOf(quota), recheckMs),
      delete: ({ metadata: { namespace, name } }) => {
        records.get(namespace)?.delete(name)
        if (records.get(namespace)?.size === 0) records.delete(namespace)
      },
    })
  },
}

function builtInKind({ group, resource }: QuotaSubject): Resource | undefined {
  return kindCatalog.find(
    (kind) => kind.group === group && kind.resource === resource && kind.verbs.includes('watch'),
  )
}

/** Tells the accounts of an object's namespace about each of its changes. */
function chargeHandler(
  { group, resource }: Resource,
  records: Accounts['records'],
  requeue: (key: string) => void,
): InformerHandler<Persisted<KubeObject>> {
  const subject = { group, resource }
  const changed = (
    before: Persisted<KubeObject> | undefined,
    after: Persisted<KubeObject> | undefined,
  ): void => {
    const namespace = (before ?? after)?.metadata.namespace ?? ''
    for (const { account, quota } of records.get(namespace)?.values() ?? [])
      if (account.changed(quota, before && { subject, object: before }, after && { subject, object: after }))
        requeue(keyOf(quota))
  }
  return {
    add: (object) => changed(undefined, object),
    update: changed,
    delete: (object) => changed(object, undefined),
  }
}

async function reconcile(
  context: ReconcileContext,
  { records, follow }: Accounts,
  quota: ResourceQuota,
): Promise<ReconcileResult | void> {
  const { namespace, name } = quota.metadata
  const objects: CountedObject[] = []
  const counted: QuotaSubject[] = []
  const unserved: QuotaSubject[] = []
  for (const subject of quotaSubjects(quota)) {
    const cache = readSubject(context, subject, follow)
    if (cache === 'loading') return
    if (cache === 'not served') unserved.push(subject)
    if (typeof cache === 'string') continue
    counted.push(subject)
    for (const object of cache.only(ignoreChanges).list(namespace)) objects.push({ subject, object })
  }
  const isAmong = (subjects: readonly QuotaSubject[], resource: string): boolean =>
    subjects.some((subject) => deepEqual(subject, quotaSubjectOf(resource)))
  // Planning changes the account's state, so it must pass the barrier even if the plan writes nothing.
  return await context.irreversibly(async () => {
    const wallMs = context.nowMs()
    const inNamespace = records.get(namespace) ?? new Map<string, QuotaRecord>()
    const account = inNamespace.get(name)?.account ?? new QuotaAccount(objects, wallMs)
    records.set(namespace, inNamespace.set(name, { account, quota }))
    const monotonicMs = context.platform.clock.monotonicMs()
    const isCounted = (resource: string): boolean => isAmong(counted, resource)
    const plan = account.plan({ quota, objects, isCounted, wallMs, monotonicMs })
    // The usage of a kind that the server does not have is unknown, rather than zero.
    const used = Object.entries(plan.status.used ?? {}).filter(([resource]) => !isAmong(unserved, resource))
    const status = { ...plan.status, used: Object.fromEntries(used) }
    await write(context, { account, quota }, { ...plan, status })
    return { requeueAfterMs: plan.isOpen ? recheckMs : resyncMs }
  })
}

function readSubject(
  context: ReconcileContext,
  subject: QuotaSubject,
  follow: Accounts['follow'],
): LoadedView<Persisted<KubeObject>> | 'not served' {
  const kind = builtInKind(subject)
  if (!kind) return trusted(context.readDiscovered({ ...subject, namespaced: true }))
  if (!kind.namespaced) return 'not served'
  follow(kind)
  return context.readIfLoaded(kind, optional)
}

/** Writes the status with the planned resourceVersion, so a concurrent charge causes a conflict. */
async function write(
  context: ReconcileContext,
  { account, quota }: QuotaRecord,
  plan: AccountPlan,
): Promise<void> {
  // Write a refund even if the status seems unchanged. The cached quota may lack a recent charge, and only a
  // conflict would reveal that.
  if (plan.credit.size === 0 && isSameStatus(plan.status, quota.status)) return
  try {
    await context.updateStatus(resourceQuotas, { ...quota, status: plan.status })
  } catch (error) {
    sometimes('quota: the response to a refund is lost', isUncertain(error))
    // The write may have succeeded, and refunding twice is worse than refunding late.
    if (isUncertain(error)) account.settle(plan.credit)
    throw error
  }
  account.settle(plan.credit)
}
