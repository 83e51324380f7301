/**
 * Deletes an owner with the orphan policy. A dependent that kept its owner reference would later be deleted
 * as garbage, so the caches of all kinds must first catch up. If the cache of a discovered kind cannot, the
 * owner is recorded instead (`orphaned-owners.ts`).
 */
import { commonKinds } from '../../lib/api/catalog.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { ApiError, isConflict, serviceUnavailable } from '../../lib/api/meta/status.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import { kindWaitMs, type Patience, resourceName } from '../framework/all-kinds.ts'
import type { ReconcileContext, ControllerSetup, ReconcileResult } from '../framework/controller.ts'
import { discoveryMs } from '../framework/discovered-kinds.ts'
import type { Collector } from './collector.ts'
import { type ObjectIdentity, orphanFinalizer } from './graph.ts'
import { recordWarning } from './kind-resolver.ts'
import { isCommon, readLive } from './live-reads.ts'
import { removeOwners } from './metadata-patches.ts'
import { orphanedOwnersKey } from './orphaned-owners.ts'

/**
 * The record of orphaned owners protects the dependents of a missing kind, so the deletion need not wait long
 * for that kind.
 */
const orphanPatience: Patience = { purpose: 'an orphan deletion', waitMs: 2000, listsAggregated: true }
const recordPatience: Patience = { ...orphanPatience, waitMs: kindWaitMs }
const commonNames = new Set(commonKinds.map(resourceName))

/** Removes the owner's reference from its dependents, then removes its orphan finalizer. */
export async function orphan(
  context: ReconcileContext,
  collector: Collector,
  uid: string,
): Promise<ReconcileResult | void> {
  const node = collector.graph.get(uid)
  const kind = node?.isOrphaning ? await collector.resolver.resolve(node.identity, uid) : undefined
  if (!node || !kind) return
  const readOwner = async () => {
    const live = await readLive(context.client, kind, node.identity)
    return live?.metadata.deletionTimestamp && live.metadata.finalizers?.includes(orphanFinalizer)
      ? live
      : undefined
  }
  // The graph may still show an orphaning that has finished, or that a second deletion has replaced.
  if (!(await readOwner())) return
  try {
    await releaseDependents(context, collector, node.identity)
  } catch (error) {
    if (!(error instanceof ApiError) || isConflict(error) || context.signal.aborted) throw error
    const state = `waits until its dependents can be orphaned: ${error.message}`
    const { namespace, name } = node.identity
    return { wait: `the deletion of ${kind.kind} ${objectKey(namespace, name)} ${state}` }
  }
  const live = await readOwner()
  if (live) await context.removeFinalizer(kind, live, orphanFinalizer)
}

async function releaseDependents(
  context: ReconcileContext,
  collector: Collector,
  owner: ObjectIdentity,
): Promise<void> {
  // Reports that the dependents are unknown. As in Kubernetes, a refused write to a dependent gets no Event.
  const reportUnknown = (error: unknown): never => {
    if (error instanceof ApiError && !isConflict(error)) {
      const message = `the deletion waits until its dependents can be orphaned: ${error.message}`
      recordWarning(context, owner, 'DependentsUnknown', message)
    }
    throw error
  }
  const missing = await collector.kinds.catchUp(orphanPatience).catch(reportUnknown)
  // A missing common kind blocks the deletion. The record does not protect those kinds, because the collector
  // would have to read it before every deletion.
  const common = missing.find((name) => commonNames.has(name))
  if (common) reportUnknown(serviceUnavailable(`cannot list ${common}`))
  // As in Kubernetes, the deletion waits if a known dependent cannot be read.
  for (const { identity } of collector.graph.dependentsOf(owner.uid))
    await release(context, collector, identity, [owner.uid])
  if (missing.length > 0) await collector.orphaned.add(context, owner.uid, missing).catch(reportUnknown)
}

async function release(
  context: ReconcileContext,
  { resolver }: Collector,
  dependent: ObjectIdentity,
  ownerUids: readonly string[],
): Promise<void> {
  const kind = await resolver.resolve(dependent, dependent.uid)
  const live = kind && (await readLive(context.client, kind, dependent))
  if (kind && live?.metadata.ownerReferences?.some(({ uid }) => ownerUids.includes(uid)))
    await removeOwners(context, { kind, live }, ownerUids)
}

/** Finishes the orphaning of the recorded owners once every kind can be read, and then forgets them. */
export function followOrphanedOwners(setup: ControllerSetup, collector: Collector): void {
  const { kinds, orphaned, graph, resolver } = collector
  const reconcile = async (context: ReconcileContext): Promise<ReconcileResult | void> => {
    // Wait without any request, because an API can be unavailable for months.
    if (kinds.hasOutage) return { requeueAfterMs: discoveryMs }
    const uids = await orphaned.list()
    if ((await kinds.catchUp(recordPatience)).length > 0) return { requeueAfterMs: discoveryMs }
    for (const { identity } of graph.referringTo(uids)) {
      const kind = await resolver.resolve(identity, identity.uid)
      if (kind && !isCommon(kind)) await release(context, collector, identity, uids)
    }
    await orphaned.remove(context, new Set(uids))
  }
  setup.reconcileEach(configMaps, {
    name: 'garbage-collector-orphaned-owners',
    scope: { isMetadataOnly: true },
    when: (map) => keyOf(map) === orphanedOwnersKey,
    workers: 1,
    reconcile,
  })
}
