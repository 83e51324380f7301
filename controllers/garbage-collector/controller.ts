/**
 * The garbage collector. It deletes objects whose owners are all gone, and implements foreground and orphan
 * deletion.
 *
 * It reads every kind, and most kinds have no cache of whole objects. So it builds an ownership graph from
 * the events of all kinds, and uses the graph only to choose which objects to examine. Each deletion is based
 * on live reads of the object and of its owners.
 *
 * A stale graph cannot prove that an object has no further dependents. Foreground and orphan deletions need
 * that proof, so they first let the caches of all kinds catch up. They have queues of their own, so that a
 * broken kind can delay them without delaying an ordinary deletion.
 *
 * Source: Kubernetes pkg/controller/garbagecollector.
 */
import { commonKinds } from '../../lib/api/catalog.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import type { ApiObject, WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { kindWaitMs, type Patience } from '../framework/all-kinds.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { inBatches } from '../framework/slow-start.ts'
import { AbsentOwners } from './absent-owners.ts'
import type { Collector } from './collector.ts'
import {
  blockingDependents,
  type CollectAction,
  decideCollection,
  type OwnerFinding,
  type OwnerState,
} from './decide.ts'
import { foregroundFinalizer, type GraphEffects, isSameIdentity, OwnerGraph, ownerIdentity } from './graph.ts'
import { KindResolver } from './kind-resolver.ts'
import { collectedKinds, isCommon, readLive } from './live-reads.ts'
import { type LiveObject, removeOwners, unblockOwners } from './metadata-patches.ts'
import { OrphanedOwners } from './orphaned-owners.ts'
import { followOrphanedOwners, orphan } from './orphaning.ts'

/** Only the metadata of these kinds is cached. The others are small, or share a controller's informer. */
const bulkyKinds = new Set(['Secret', 'ConfigMap', 'CustomResourceDefinition'])
const cachedKinds = new Map(
  collectedKinds(commonKinds).map((kind) => [kind, { isMetadataOnly: bulkyKinds.has(kind.kind) }]),
)
const workers = 20
/**
 * The result when a live read finds an object that the graph has not observed. The graph may never observe
 * it, so the object is checked again after a delay.
 */
const afterGraphMiss: ReconcileResult = { requeueAfterMs: 5000 }
/**
 * If a foreground deletion goes on without a kind, the only risk is that dependents are deleted after their
 * owner.
 */
const foregroundPatience: Patience = {
  purpose: 'a foreground deletion',
  waitMs: kindWaitMs,
  listsAggregated: false,
}

export const garbageCollectorController: ControllerDefinition = {
  name: 'garbage-collector-controller',
  start: (setup) => {
    const queueFor = (
      name: string,
      work: (context: ReconcileContext, uid: string) => Promise<ReconcileResult | void>,
    ): WorkQueue =>
      setup.reconcileKeys({ name: `garbage-collector-${name}`, sources: [], workers, reconcile: work })
    const graph = new OwnerGraph()
    const queues = {
      deletions: queueFor('delete', (context, uid) => collect(context, collector, uid, false)),
      foreground: queueFor('foreground', (context, uid) => collect(context, collector, uid, true)),
      orphans: queueFor('orphan', (context, uid) => orphan(context, collector, uid)),
    }
    const put = (object: Persisted<ApiObject>): void => enqueue(queues, graph.put(object))
    const kinds = setup.watchAllKinds(cachedKinds, () => ({
      add: put,
      update: (_, object) => put(object),
      delete: ({ metadata }) => removeNode(collector, metadata.uid),
    }))
    const collector: Collector = {
      ...queues,
      graph,
      kinds,
      resolver: new KindResolver(setup, kinds.discovered, graph, (uid) => queues.deletions.add(uid)),
      absent: new AbsentOwners(),
      orphaned: new OrphanedOwners(setup.client),
    }
    followOrphanedOwners(setup, collector)
  },
}

function enqueue(queues: Pick<Collector, 'deletions' | 'orphans'>, effects: GraphEffects): void {
  for (const uid of effects.toDelete) queues.deletions.add(uid)
  for (const uid of effects.toOrphan) queues.orphans.add(uid)
}

function removeNode(collector: Collector, uid: string): void {
  const node = collector.graph.get(uid)
  if (node && node.dependents.size > 0) collector.absent.add(node.identity)
  enqueue(collector, collector.graph.remove(uid))
}

/**
 * Examines one object, and deletes it if it is garbage. If `mayWait` is false, an object that is part of a
 * foreground deletion is moved to the foreground queue instead.
 */
async function collect(
  context: ReconcileContext,
  collector: Collector,
  uid: string,
  mayWait: boolean,
): Promise<ReconcileResult | void> {
  const { graph } = collector
  const node = graph.get(uid)
  if (!node || (node.isDeleting && !node.isWaiting)) return
  const isInForeground = node.isWaiting || node.owners.some((owner) => graph.get(owner.uid)?.isWaiting)
  if (isInForeground && !mayWait) return collector.foreground.add(uid)
  const { identity } = node
  const kind = await collector.resolver.resolve(identity, uid)
  // The kind is unknown, so the object's existence cannot be checked.
  if (!kind) return
  const live = await readLive(context.client, kind, identity)
  if (!live) {
    // Keep the graph's node if the real object has been observed meanwhile, with an identity other than the
    // one in the reference.
    const current = graph.get(uid)
    if (current && isSameIdentity(current.identity, identity)) removeNode(collector, uid)
    return
  }
  sometimes('garbage collector: a live read finds an owner that the cache lacks', node.isVirtual)
  if (node.isVirtual) return afterGraphMiss
  if (node.isWaiting)
    return mayWait
      ? await finishForeground(context, collector, { kind, live })
      : collector.foreground.add(uid)
  const owners: OwnerFinding[] = []
  for (const reference of live.metadata.ownerReferences ?? [])
    owners.push({ reference, state: await readOwnerState(context, collector, { kind, live }, reference) })
  let action = decideCollection({ live, owners, dependents: graph.dependentsOf(uid) })
  // If the object has dependents of its own, it must be deleted in the foreground too. So let all kinds catch
  // up before concluding that it has none.
  const isCascading = owners.some(({ state }) => state === 'waiting')
  if (isCascading && action.type === 'delete' && action.policy !== 'Foreground') {
    if (!mayWait) return collector.foreground.add(uid)
    await collector.kinds.catchUp(foregroundPatience)
    action = decideCollection({ live, owners, dependents: graph.dependentsOf(uid) })
  }
  await execute(context, { kind, live }, action)
}

async function readOwnerState(
  context: ReconcileContext,
  collector: Collector,
  { kind: dependentKind, live }: LiveObject,
  reference: OwnerReference,
): Promise<OwnerState> {
  const identity = ownerIdentity(reference, live.metadata.namespace)
  const kind = await collector.resolver.resolve(identity, live.metadata.uid)
  if (!kind) return 'unknown'
  // A cluster-scoped object cannot have a namespaced owner. Such a reference is invalid, not dangling.
  if (kind.namespaced && identity.namespace === undefined) {
    reportInvalid(context, collector.graph, reference, live)
    return 'unknown'
  }
  const scoped = kind.namespaced ? identity : { ...identity, namespace: undefined }
  const owner = collector.absent.has(scoped) ? undefined : await readLive(context.client, kind, scoped)
  if (!owner) {
    collector.absent.add(scoped)
    if (kind.namespaced && collector.graph.get(reference.uid)?.isVirtual === false)
      reportInvalid(context, collector.graph, reference, live)
    if (isCommon(dependentKind)) return 'dangling'
    return (await collector.orphaned.list()).includes(reference.uid) ? 'orphaning' : 'dangling'
  }
  const isTerminating = owner.metadata.deletionTimestamp !== undefined
  return isTerminating && owner.metadata.finalizers?.includes(foregroundFinalizer) ? 'waiting' : 'solid'
}

/** Records an event if a reference points to an object in another namespace. */
function reportInvalid(
  context: ReconcileContext,
  graph: OwnerGraph,
  { apiVersion, kind, name, uid }: OwnerReference,
  live: Persisted<ApiObject>,
): void {
  const known = graph.get(uid)
  const { namespace = '' } = live.metadata
  if (known && known.identity.namespace === (namespace || undefined)) return
  const message = `ownerRef [${apiVersion}/${kind}, namespace: ${namespace}, name: ${name}, uid: ${uid}] does not exist in namespace "${namespace}"`
  context.recorder('garbage-collector-controller').event(live, 'Warning', 'OwnerRefInvalidNamespace', message)
}

async function execute(context: ReconcileContext, object: LiveObject, action: CollectAction): Promise<void> {
  if (action.type === 'drop-references') await removeOwners(context, object, action.uids)
  if (action.type !== 'delete') return
  const live = action.unblock ? await unblockOwners(context, object) : object.live
  if (live) await context.delete(object.kind, live, { propagationPolicy: action.policy })
}

/** Removes the foregroundDeletion finalizer once no blocking dependents remain. */
async function finishForeground(
  context: ReconcileContext,
  collector: Collector,
  owner: LiveObject,
): Promise<void> {
  const { graph } = collector
  const { uid, finalizers = [] } = owner.live.metadata
  const isBlocked = (): boolean => {
    const blocking = blockingDependents(uid, graph.dependentsOf(uid))
    sometimes('garbage collector: a foreground deletion waits for a dependent', blocking.length > 0)
    for (const { isWaiting, identity } of blocking) if (!isWaiting) collector.deletions.add(identity.uid)
    return blocking.length > 0
  }
  if (isBlocked() || !finalizers.includes(foregroundFinalizer)) return
  await collector.kinds.catchUp(foregroundPatience)
  if (isBlocked()) return
  // If another finalizer keeps the owner after this one is removed, the owner no longer counts as waiting,
  // and its dependents would be kept. So first make one attempt to delete the dependents that do not block
  // the owner. They are also in the queue, which retries an attempt that fails.
  const others = finalizers.length > 1 ? graph.dependentsOf(uid).filter(({ isDeleting }) => !isDeleting) : []
  await inBatches(others, ({ identity }) => collect(context, collector, identity.uid, true))
  await context.removeFinalizer(owner.kind, owner.live, foregroundFinalizer)
}
