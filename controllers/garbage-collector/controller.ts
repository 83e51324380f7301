/**
 * The garbage collector. It deletes objects whose owners are all gone, and implements foreground and orphan
 * deletion.
 *
 * It reads every kind, and most have no cache of whole objects. So a graph that is built from their events
 * says what to look at, and each deletion is based on live reads of the object and of its owners.
 *
 * A stale graph cannot show that an owner has no further dependents. Orphaning therefore lists every kind
 * (`orphaning.ts`), and a foreground deletion confirms the caches and lists the other kinds.
 * Source: Kubernetes pkg/controller/garbagecollector.
 */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { commonKinds } from '../../lib/api/catalog.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { type ApiObject, coalesceReads, type WorkQueue } from '../../lib/client/index.ts'
import { assert } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type {
  ConfirmedContext,
  Controller,
  ControllerContext,
  ControllerEnvironment,
  ReconcileResult,
} from '../framework/controller.ts'
import { inBatches } from '../framework/slow-start.ts'
import { AbsentOwners } from './absent-owners.ts'
import {
  blockingDependents,
  type CollectAction,
  decide,
  type OwnerFinding,
  type OwnerState,
} from './decide.ts'
import { FoundKinds } from './found-kinds.ts'
import {
  foregroundFinalizer,
  type GraphEffects,
  type GraphNode,
  isSameIdentity,
  OwnerGraph,
  ownerIdentity,
} from './graph.ts'
import { referenceLister } from './listed-references.ts'
import { collectedKinds, isCommon, isObjectNotFound, listDependents, readLive } from './live-reads.ts'
import { OrphanedOwners } from './orphaned-owners.ts'
import { type Collector, discoveryMs, kindOf, warn } from './collector.ts'
import { removeFinalizer, removeOwners, type Target, unblockOwners } from './metadata-patches.ts'
import { followOrphanedOwners, orphan } from './orphaning.ts'

/** Only the metadata of these kinds is cached. The others are small, or share a controller's informer. */
const bulkyKinds = new Set(['Secret', 'ConfigMap', 'CustomResourceDefinition'])
const cachedKinds = collectedKinds(commonKinds).map((kind) => ({
  kind,
  scope: { isMetadataOnly: bulkyKinds.has(kind.kind) },
}))
const workers = 20
/** The delay of a second discovery, because another apiserver may serve a new kind later. */
const rediscoveryMs = 2000
/** Retries after a failed list, or a live read of an object that the graph lacks and may never see. */
const afterGraphMiss: ReconcileResult = { requeueAfterMs: 5000 }

export const garbageCollectorController: Controller = {
  name: 'garbage-collector-controller',
  start: (setup) => {
    const graph = new OwnerGraph()
    const put = (object: Persisted<ApiObject>) => enqueue(collector, graph.put(object))
    const remove = (uid: string) => removeNode(collector, uid)
    const found = new FoundKinds(setup, {
      put,
      remove,
      discover: () => discovery.add('kinds'),
      reportUnknown: (uid, kind) => reportUnknownKind(setup, graph, uid, kind),
      lookAgain: (uid) => collector.deletions.add(uid),
    })
    const keys = () => ['changed']
    const discovery: WorkQueue = setup.reconcileKeys({
      name: 'garbage-collector-discovery',
      sources: [
        setup.keysOf(customResourceDefinitions, { scope: { isMetadataOnly: true }, keys }),
        setup.keysOf(apiServices, { keys }),
      ],
      workers: 1,
      reconcile: (context, key) => {
        if (key === 'changed') discovery.addAfter('kinds', rediscoveryMs)
        return found.refresh(context)
      },
    })
    const queueFor = (name: string, work: typeof collect): WorkQueue =>
      setup.reconcileKeys({
        name,
        sources: [],
        workers,
        reconcile: (context, uid) => work(context, collector, uid),
      })
    const collector: Collector = {
      graph,
      absent: new AbsentOwners(),
      found,
      orphaned: new OrphanedOwners(setup.client),
      covered: new WeakSet(),
      listDependents: coalesceReads((namespace) => listDependents(setup.client, namespace)),
      listReferences: referenceLister(setup, () => found.listed()),
      deletions: queueFor('garbage-collector-delete', collect),
      orphans: queueFor('garbage-collector-orphan', orphan),
    }
    for (const { kind, scope } of cachedKinds)
      setup.watch(kind, scope).onChange({
        add: put,
        update: (_, object) => put(object),
        delete: (object) => remove(object.metadata.uid),
      })
    followOrphanedOwners(setup, collector)
    setup.every('garbage-collector-discovery', discoveryMs, async () => discovery.add('kinds'))
  },
}

function enqueue({ deletions, orphans }: Collector, effects: GraphEffects): void {
  for (const uid of effects.toDelete) deletions.add(uid)
  for (const uid of effects.toOrphan) orphans.add(uid)
}

function removeNode(collector: Collector, uid: string): void {
  const node = collector.graph.get(uid)
  if (node && node.dependents.size > 0) collector.absent.add(node.identity)
  enqueue(collector, collector.graph.remove(uid))
}

async function collect(
  context: ControllerContext,
  collector: Collector,
  uid: string,
): Promise<ReconcileResult | void> {
  const { graph } = collector
  const node = graph.get(uid)
  if (!node || (node.isDeleting && !node.isWaiting)) return
  const kind = kindOf(collector, node.identity, uid)
  // The kind is unknown, so the object's existence cannot be checked.
  if (!kind) return
  const { identity } = node
  const live = await readLive(context.client, kind, identity)
  if (!live) {
    // Keep the node if the real object has been observed meanwhile, under a name other than the reference's.
    const current = graph.get(uid)
    if (current && isSameIdentity(current.identity, identity)) removeNode(collector, uid)
    return
  }
  sometimes('garbage collector: a live read finds an owner that the cache lacks', node.isVirtual)
  if (node.isVirtual) return afterGraphMiss
  if (node.isWaiting)
    return (
      (await coverKinds(context, collector, node, uid)) ??
      (await finishForeground(context, collector, node, { kind, live }))
    )
  const owners: OwnerFinding[] = []
  for (const reference of live.metadata.ownerReferences ?? []) {
    owners.push({ reference, state: await readOwnerState(context, collector, { kind, live }, reference) })
  }
  // Wait for all kinds, because the object's own dependents decide whether a foreground deletion cascades.
  for (const { reference } of owners.filter(({ state }) => state === 'waiting')) {
    const delay = await coverKinds(context, collector, graph.get(reference.uid), uid)
    if (delay) return delay
  }
  let action = decide({ live, owners, dependents: graph.dependentsOf(uid) })
  const isCascading = owners.some(({ state }) => state === 'waiting')
  if (isCascading && action.type === 'delete' && action.policy !== 'Foreground') {
    if (!confirmGraph(context)) return
    const { references, wait } = await collector.listReferences(identity.namespace)
    if (references.some((each) => each.uid === uid))
      action = decide({ live, owners, dependents: [{ isWaiting: false }] })
    else if (wait) return { ...afterGraphMiss, wait }
  }
  const confirmed = action.type === 'none' ? undefined : context.confirm()
  if (confirmed) await execute(confirmed, { kind, live }, action)
}

/** Confirms the caches of which the graph is made. */
function confirmGraph(context: ControllerContext): ConfirmedContext | undefined {
  for (const { kind, scope } of cachedKinds) context.read(kind, scope)
  return context.confirm()
}

/** Returns a delay for `uid` while the graph lacks a kind that the dependents of `owner` could have. */
async function coverKinds(
  context: ControllerContext,
  { found, covered }: Collector,
  owner: GraphNode | undefined,
  uid: string,
): Promise<ReconcileResult | undefined> {
  if (owner && covered.has(owner)) return undefined
  await found.refresh(context)
  const awaited = found.awaitedList(uid)
  if (awaited) {
    const wait = `a foreground deletion waits up to 30 s for the first list of ${awaited.name}`
    return { requeueAfterMs: awaited.leftMs, wait }
  }
  if (owner) covered.add(owner)
  return undefined
}

async function readOwnerState(
  context: ControllerContext,
  collector: Collector,
  { kind: dependentKind, live }: Target,
  reference: OwnerReference,
): Promise<OwnerState> {
  const identity = ownerIdentity(reference, live.metadata.namespace)
  const kind = kindOf(collector, identity, live.metadata.uid)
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

function reportUnknownKind(
  environment: ControllerEnvironment,
  graph: OwnerGraph,
  uid: string,
  unknown: string,
): void {
  const node = graph.get(uid)
  const message = `an ownerRef has the kind ${unknown.replace(/\.$/, '')}, which the cluster does not serve; until the reference is corrected, this object is not collected and may block its owner's deletion`
  for (const { identity } of node?.isVirtual === false ? [node] : graph.dependentsOf(uid))
    warn(environment, identity, 'OwnerRefUnknownKind', message)
}

/** Records an event if a reference points to an object in another namespace. */
function reportInvalid(
  context: ControllerContext,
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

async function execute(context: ConfirmedContext, target: Target, action: CollectAction): Promise<void> {
  if (action.type === 'drop-references') await removeOwners(context, target, action.uids)
  if (action.type !== 'delete') return
  const live = action.unblock ? await unblockOwners(context, target) : target.live
  try {
    if (live) await context.delete(target.kind, live, { propagationPolicy: action.policy })
  } catch (error) {
    if (!isObjectNotFound(error)) throw error
  }
}

/** Removes the foregroundDeletion finalizer once no blocking dependents remain. */
async function finishForeground(
  context: ControllerContext,
  collector: Collector,
  node: GraphNode,
  target: Target,
): Promise<ReconcileResult | void> {
  const { uid } = node.identity
  const { finalizers = [] } = target.live.metadata
  assert(collector.covered.has(node), `the dependents of ${uid} are counted before their kinds are known`)
  const blocking = blockingDependents(uid, collector.graph.dependentsOf(uid))
  sometimes('garbage collector: a foreground deletion waits for a dependent', blocking.length > 0)
  for (const dependent of blocking) if (!dependent.isWaiting) collector.deletions.add(dependent.identity.uid)
  if (blocking.length > 0 || !finalizers.includes(foregroundFinalizer)) return
  const confirmed = confirmGraph(context)
  if (!confirmed) return
  const { references, wait } = await collector.listReferences(node.identity.namespace)
  if (wait || references.some((each) => each.uid === uid && each.blockOwnerDeletion))
    return { ...afterGraphMiss, wait }
  // Another finalizer may keep the owner, which then looks solid again. So the dependents that do not block
  // get one attempt first. They are queued too, which repeats an attempt that fails.
  const others =
    finalizers.length > 1 ? collector.graph.dependentsOf(uid).filter(({ isDeleting }) => !isDeleting) : []
  await inBatches(others, ({ identity }) => collect(context, collector, identity.uid))
  await removeFinalizer(confirmed, target, foregroundFinalizer)
}
