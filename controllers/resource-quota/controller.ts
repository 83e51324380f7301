/**
 * Maintains `status.used` of ResourceQuotas. `account.ts` explains why it does not simply recount.
 * Source: Kubernetes pkg/controller/resourcequota.
 */
import { commonKinds } from '../../lib/api/catalog.ts'
import { quotaSubjects } from '../../lib/api/core/quota/quota.ts'
import { type QuotaSubject, subjectOf } from '../../lib/api/core/quota/usage.ts'
import { resourceQuotas } from '../../lib/api/core/resource-quota.ts'
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Persisted, ResourceQuota } from '../../lib/api/persisted.ts'
import { keyOf, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type {
  ConfirmedContext,
  Controller,
  ControllerContext,
  ControllerSetup,
  ReconcileResult,
  WatchedCache,
} from '../framework/controller.ts'
import type { ReadClient } from '../framework/clients.ts'
import { nothing } from '../framework/reads.ts'
import { isUncertain } from '../framework/pod-control.ts'
import { findResourceNamed } from '../framework/resource-lookup.ts'
import { isSameStatus } from '../framework/status.ts'
import { type AccountPlan, type CountedObject, QuotaAccount } from './account.ts'

/** The quiet period of `account.ts`. It must exceed the time between a write's admission and storage. */
export const quietMs = 30_000
/** The maximum interval between syncs of a quota. */
const resyncMs = 300_000
/** The caches are optional, because a quota can name a kind whose CRD has been deleted. */
const optional = { isOptional: true }
const cachePollMs = 200
const discoveryPollMs = 10_000

interface QuotaRecord {
  readonly account: QuotaAccount
  /** The version that the last reconcile has seen, which says what is counted. */
  quota: ResourceQuota
  /** The quota's version after the last charge or refund, and when that version was seen. */
  resourceVersion: string | undefined
  sinceMs: number
}

interface State {
  readonly setup: ControllerSetup
  readonly requeue: (key: string) => void
  /** By namespace, and then by name. */
  readonly records: Map<string, Map<string, QuotaRecord>>
  /** By `resource.group`. */
  readonly watched: Map<string, Watched>
}

interface Watched {
  readonly subject: QuotaSubject
  readonly resource: Resource
  readonly cache: WatchedCache<Persisted<KubeObject>>
}

/**
 * Unlike other controllers, this one has handlers. A refund is the difference between two versions of an
 * object, and a reconcile for every change in a namespace would cost time in proportion to its size.
 */
export const resourceQuotaController: Controller = {
  name: 'resourcequota-controller',
  start: (setup) => {
    const state: State = { setup, requeue: (key) => queue.add(key), records: new Map(), watched: new Map() }
    const queue: WorkQueue = setup.reconcileEach(resourceQuotas, {
      name: 'resourcequota',
      only: ({ spec }) => spec,
      reconcile: (context, quota) => reconcile(context, state, quota),
    })
    setup.watch(resourceQuotas).onChange({
      // Recount after the quiet period. If a write that admission has charged fails, no event follows.
      update: (_, quota) => queue.addAfter(keyOf(quota), quietMs + 1000),
      delete: ({ metadata: { namespace, name } }) => {
        state.records.get(namespace)?.delete(name)
        if (state.records.get(namespace)?.size === 0) state.records.delete(namespace)
      },
    })
  },
}

async function reconcile(
  context: ControllerContext,
  state: State,
  quota: ResourceQuota,
): Promise<ReconcileResult | void> {
  const { namespace, name, uid, resourceVersion } = quota.metadata
  const watched = await watch(context, state, quotaSubjects(quota))
  if (watched.some(({ cache }) => !cache.hasSynced())) return { requeueAfterMs: cachePollMs }
  const objects = watched.flatMap(({ subject, resource }): readonly CountedObject[] =>
    context
      .read(resource, optional)
      .only(nothing)
      .list(namespace)
      .map((object) => ({ subject, object })),
  )
  // Every plan needs the latest charge. The quota may also have been deleted during the discovery.
  const confirmed = context.confirm()
  if (!confirmed || context.read(resourceQuotas).only(nothing).get(namespace, name)?.metadata.uid !== uid)
    return
  const records = state.records.get(namespace) ?? new Map<string, QuotaRecord>()
  const record = records.get(name) ?? {
    account: new QuotaAccount(objects, context.nowMs()),
    quota,
    resourceVersion: undefined,
    sinceMs: 0,
  }
  state.records.set(namespace, records.set(name, record))
  record.quota = quota
  const nowMs = context.platform.clock.monotonicMs()
  if (record.resourceVersion !== resourceVersion) {
    record.resourceVersion = resourceVersion
    record.sinceMs = nowMs
  }
  let plan = record.account.plan(quota, objects, { nowMs: context.nowMs(), isSettled: false })
  if (plan.isOpen && nowMs - record.sinceMs >= quietMs) {
    sometimes('quota: usage is recounted')
    plan = record.account.plan(quota, objects, { nowMs: context.nowMs(), isSettled: true })
  }
  await write(confirmed, record, withKnownUsage(plan, watched))
  if (watched.length < quotaSubjects(quota).length) return { requeueAfterMs: discoveryPollMs }
  return { requeueAfterMs: plan.isOpen ? quietMs + 1000 : resyncMs }
}

/** The usage of a resource that the server does not have is unknown, rather than zero. */
function withKnownUsage(plan: AccountPlan, watched: readonly Watched[]): AccountPlan {
  const known = Object.entries(plan.status.used ?? {}).filter(([name]) =>
    watched.some(({ subject, resource }) => resource.namespaced && deepEqual(subject, subjectOf(name))),
  )
  return { ...plan, status: { ...plan.status, used: Object.fromEntries(known) } }
}

/** Writes the status with the planned resourceVersion, so a concurrent charge causes a conflict. */
async function write(context: ConfirmedContext, record: QuotaRecord, plan: AccountPlan): Promise<void> {
  const { quota } = record
  // Write a refund even if it seems to change nothing. Only a conflict reveals a missed charge.
  if (plan.credit.size > 0 || !isSameStatus(plan.status, quota.status)) {
    const resource = context.client.resource(resourceQuotas, quota.metadata.namespace)
    try {
      const written = await resource.updateStatus({ ...quota, status: plan.status })
      record.resourceVersion = written.metadata.resourceVersion
      record.sinceMs = context.platform.clock.monotonicMs()
    } catch (error) {
      sometimes('quota: the response to a refund is lost', isUncertain(error))
      // The write may have succeeded, and refunding twice is worse than refunding late.
      if (isUncertain(error)) record.account.settle(plan.credit)
      throw error
    }
  }
  record.account.settle(plan.credit)
}

/** Returns the caches of the resources that a quota tracks, starting them on first use. */
async function watch(
  { client }: ControllerContext,
  state: State,
  subjects: readonly QuotaSubject[],
): Promise<readonly Watched[]> {
  const found: Watched[] = []
  for (const subject of subjects) {
    const name = `${subject.resource}.${subject.group}`
    const resource = state.watched.get(name)?.resource ?? (await resourceOf(client, subject))
    // Skip an unknown resource. Its CRD may be created later.
    if (!resource) continue
    const watched = state.watched.get(name) ?? follow(state, subject, resource)
    state.watched.set(name, watched)
    found.push(watched)
  }
  return found
}

async function resourceOf(
  client: ReadClient,
  { group, resource }: QuotaSubject,
): Promise<Resource | undefined> {
  const known = commonKinds.find(
    (kind) => kind.group === group && kind.resource === resource && kind.verbs.includes('watch'),
  )
  return known ?? (await findResourceNamed(client, { group, resource }))
}

function follow({ setup, records, requeue }: State, subject: QuotaSubject, resource: Resource): Watched {
  const cache = setup.watch(resource, optional)
  const changed = (before: Persisted<KubeObject>, after: Persisted<KubeObject> | undefined): void => {
    for (const { account, quota } of records.get(before.metadata.namespace ?? '')?.values() ?? [])
      if (account.changed(quota, { subject, object: before }, after && { subject, object: after }))
        requeue(keyOf(quota))
  }
  cache.onChange({ update: changed, delete: (object) => changed(object, undefined) })
  return { subject, resource, cache }
}
