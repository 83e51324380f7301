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
import { type Informer, keyOf, listAll, splitKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { Controller, ControllerContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
import { isUncertain } from '../framework/pod-control.ts'
import { findResourceNamed } from '../framework/resource-lookup.ts'
import { isSameStatus } from '../framework/status.ts'
import { type AccountPlan, type CountedObject, QuotaAccount } from './account.ts'

/** Must exceed the time between a write's admission and its storage. */
export const quietMs = 30_000
/** The maximum interval between syncs of a quota. */
const resyncMs = 300_000
const cachePollMs = 200
const discoveryPollMs = 10_000

interface QuotaRecord {
  readonly account: QuotaAccount
  /** The last charge or refund, and when it was seen. */
  resourceVersion: string | undefined
  sinceMs: number
}

interface State {
  readonly context: ControllerContext
  readonly queue: () => WorkQueue
  readonly records: Map<string, QuotaRecord>
  /** Informers by `resource.group`; undefined: the server has no such resource. */
  readonly watched: Map<string, Watched | undefined>
}

interface Watched {
  readonly subject: QuotaSubject
  readonly resource: Resource
  readonly informer: Informer<Persisted<KubeObject>>
}

export const resourceQuotaController: Controller = {
  name: 'resourcequota-controller',
  start: (context) => {
    const queue = context.reconciler('resourcequota', {
      reconcile: (key, signal) => reconcile(state, key, signal),
    })
    const state: State = { context, queue: () => queue, records: new Map(), watched: new Map() }
    context.informer(resourceQuotas).onChange({
      add: (quota) => queue.add(keyOf(quota)),
      update: (previous, next) => {
        if (!deepEqual(previous.spec, next.spec)) queue.add(keyOf(next))
        // Admission made a charge. If that write fails, no further event will arrive.
        else queue.addAfter(keyOf(next), quietMs + 1000)
      },
      delete: (quota) => state.records.delete(keyOf(quota)),
    })
  },
}

async function reconcile(
  state: State,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | undefined> {
  const { context, records } = state
  const { namespace, name } = splitKey(key)
  const cached = context.informer(resourceQuotas).get(namespace, name)
  if (!cached) return undefined
  const watched = await watch(state, quotaSubjects(cached), signal)
  if (watched.some(({ informer }) => !informer.hasSynced())) return { requeueAfterMs: cachePollMs }
  const quota = await ignoreNotFound(context.client.resource(resourceQuotas, namespace).get(name, { signal }))
  sometimes(
    'quota: a live read finds a newer quota',
    quota?.metadata.resourceVersion !== cached.metadata.resourceVersion,
  )
  if (!quota || quota.metadata.uid !== cached.metadata.uid) return undefined
  const objects = () => objectsOf(watched, namespace)
  const record = records.get(key) ?? {
    account: new QuotaAccount(objects(), context.nowMs()),
    resourceVersion: undefined,
    sinceMs: 0,
  }
  records.set(key, record)
  const nowMs = context.platform.clock.monotonicMs()
  if (record.resourceVersion !== quota.metadata.resourceVersion) {
    record.resourceVersion = quota.metadata.resourceVersion
    record.sinceMs = nowMs
  }
  let plan = record.account.plan(quota, objects(), { nowMs: context.nowMs(), isSettled: false })
  const isQuiet = nowMs - record.sinceMs >= quietMs
  if (plan.isOpen && isQuiet && (await isCurrent(context, watched, namespace, signal))) {
    sometimes('quota: usage is recounted')
    plan = record.account.plan(quota, objects(), { nowMs: context.nowMs(), isSettled: true })
  }
  await write(state, { quota, record, plan: withKnownUsage(plan, watched), signal })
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
async function write(
  { context }: State,
  work: {
    readonly quota: ResourceQuota
    readonly record: QuotaRecord
    readonly plan: AccountPlan
    readonly signal: AbortSignal
  },
): Promise<void> {
  const { quota, record, plan, signal } = work
  // A refund that seems to change nothing may have missed a charge, which only a conflict reveals.
  if (plan.credit.size > 0 || !isSameStatus(plan.status, quota.status)) {
    const resource = context.client.resource(resourceQuotas, quota.metadata.namespace)
    try {
      const written = await resource.updateStatus({ ...quota, status: plan.status }, { signal })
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

/** Returns the informers for the resources that a quota tracks, starting them on first use. */
async function watch(
  state: State,
  subjects: readonly QuotaSubject[],
  signal: AbortSignal,
): Promise<readonly Watched[]> {
  const found: Watched[] = []
  for (const subject of subjects) {
    const name = `${subject.resource}.${subject.group}`
    if (!state.watched.has(name)) {
      const resource = await resourceOf(state.context, subject, signal)
      if (!state.watched.has(name)) state.watched.set(name, resource && follow(state, subject, resource))
    }
    const watched = state.watched.get(name)
    if (watched) found.push(watched)
    // Its CRD may be created later.
    else state.watched.delete(name)
  }
  return found
}

async function resourceOf(
  { client }: ControllerContext,
  { group, resource }: QuotaSubject,
  signal: AbortSignal,
): Promise<Resource | undefined> {
  const known = commonKinds.find(
    (kind) => kind.group === group && kind.resource === resource && kind.verbs.includes('watch'),
  )
  return known ?? (await findResourceNamed(client, { group, resource }, signal))
}

function follow(state: State, subject: QuotaSubject, resource: Resource): Watched {
  const informer = state.context.lateInformer(resource)
  const changed = (before: Persisted<KubeObject>, after: Persisted<KubeObject> | undefined) => {
    for (const quota of state.context.informer(resourceQuotas).list(before.metadata.namespace)) {
      const record = state.records.get(keyOf(quota))
      const next = after && { subject, object: after }
      if (record?.account.changed(quota, { subject, object: before }, next)) state.queue().add(keyOf(quota))
    }
  }
  informer.onChange({ update: changed, delete: (object) => changed(object, undefined) })
  return { subject, resource, informer }
}

function objectsOf(watched: readonly Watched[], namespace: string | undefined): readonly CountedObject[] {
  return watched.flatMap(({ subject, informer }) =>
    informer.list(namespace).map((object) => ({ subject, object })),
  )
}

/** Whether the caches show exactly what the server has. */
async function isCurrent(
  { client }: ControllerContext,
  watched: readonly Watched[],
  namespace: string | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  const lists: (readonly KubeObject[])[] = []
  for (const { resource } of watched)
    lists.push((await listAll(client.resource(resource, namespace), { signal })).items)
  return watched.every(({ informer }, index) => {
    const versions = (objects: readonly KubeObject[]) =>
      objects.map(({ metadata }) => `${metadata.uid} ${metadata.resourceVersion}`).sort()
    const [live, cached] = [versions(lists[index] ?? []), versions(informer.list(namespace))]
    sometimes('quota: a live list finds more objects than the cache has', live.length > cached.length)
    return deepEqual(live, cached)
  })
}
