/**
 * The deletion of an owner with the orphan policy. A dependent that kept its reference would be deleted, so
 * this lists every kind, and records the owner if one is unreadable (`orphaned-owners.ts`).
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import { ApiError, isConflict } from '../../lib/api/meta/status.ts'
import { keyOf, objectKey } from '../../lib/client/index.ts'
import type {
  ConfirmedContext,
  ControllerContext,
  ControllerSetup,
  ReconcileResult,
} from '../framework/controller.ts'
import { type Collector, discoveryMs, kindOf, warn } from './collector.ts'
import { type Identity, orphanFinalizer } from './graph.ts'
import { type Dependent, listDependents, readLive } from './live-reads.ts'
import { removeFinalizer, removeOwners } from './metadata-patches.ts'
import { orphanedOwnersKey } from './orphaned-owners.ts'

/** Removes the owner's reference from its dependents, then removes its orphan finalizer. */
export async function orphan(
  unconfirmed: ControllerContext,
  collector: Collector,
  uid: string,
): Promise<ReconcileResult | void> {
  const node = collector.graph.get(uid)
  const kind = node?.isOrphaning ? kindOf(collector, node.identity, uid) : undefined
  const context = unconfirmed.confirm()
  if (!node || !kind || !context) return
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
  if (live) await removeFinalizer(context, { kind, live }, orphanFinalizer)
}

async function releaseDependents(
  context: ConfirmedContext,
  collector: Collector,
  owner: Identity,
): Promise<void> {
  const { uid, namespace } = owner
  // Reports that the dependents are unknown. As in Kubernetes, a refused write to one gets no Event.
  const reportUnknown = (error: unknown): never => {
    if (error instanceof ApiError && !isConflict(error))
      warn(
        context,
        owner,
        'DependentsUnknown',
        `the deletion waits until its dependents can be orphaned: ${error.message}`,
      )
    throw error
  }
  const { byOwner, unreadable } = await collector.listDependents(namespace).catch(reportUnknown)
  const listed = byOwner.get(uid) ?? []
  for (const dependent of listed) await release(context, dependent, uid)
  // The graph has the dependents created since the lists. As in Kubernetes, if one of its dependents cannot
  // be read, the deletion waits.
  const released = new Set(listed.map(({ identity }) => identity.uid))
  for (const { identity } of collector.graph.dependentsOf(uid)) {
    const kind = released.has(identity.uid) ? undefined : kindOf(collector, identity, identity.uid)
    if (kind) await release(context, { kind, identity }, uid)
  }
  if (unreadable.length > 0) await collector.orphaned.add(context, uid, unreadable).catch(reportUnknown)
}

async function release(
  context: ConfirmedContext,
  { kind, identity }: Dependent,
  ownerUid: string,
): Promise<void> {
  const live = await readLive(context.client, kind, identity)
  if (live?.metadata.ownerReferences?.some(({ uid }) => uid === ownerUid))
    await removeOwners(context, { kind, live }, [ownerUid])
}

/** Finishes the orphaning of the recorded owners once every kind can be listed, and then forgets them. */
export function followOrphanedOwners(setup: ControllerSetup, { found, orphaned }: Collector): void {
  const reconcile = async (unconfirmed: ControllerContext): Promise<ReconcileResult | void> => {
    // Wait without listing the other kinds again and again, because an API can be unavailable for months.
    if (!found.areAllListed) return { requeueAfterMs: discoveryMs }
    const context = unconfirmed.confirm()
    if (!context) return
    const uids = await orphaned.list()
    const { byOwner, unreadable } = await listDependents(context.client, undefined, [])
    if (unreadable.length > 0) return { requeueAfterMs: discoveryMs }
    for (const uid of uids)
      for (const dependent of byOwner.get(uid) ?? []) await release(context, dependent, uid)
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
