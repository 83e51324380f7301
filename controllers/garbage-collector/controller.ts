/**
 * The garbage collector. It deletes objects whose owners are all gone, and implements foreground and orphan
 * deletion.
 *
 * Every deletion is based on live reads of the object and each of its owners. It has uid and resourceVersion
 * preconditions, so it fails if an owner reference is added concurrently.
 *
 * The graph cannot show that an owner has no further dependents. One that is not orphaned would be deleted,
 * so orphaning lists every kind, and records the owner if one is unreadable (`orphaned-owners.ts`). A
 * foreground deletion risks only the order of deletions, and is frequent, so it relies on the graph once
 * every kind has been listed.
 * Source: Kubernetes pkg/controller/garbagecollector.
 */
import { customResourceDefinitions } from '../../lib/api/apiextensions/custom-resource-definition.ts'
import { apiServices } from '../../lib/api/apiregistration/api-service.ts'
import { commonKinds, findKindByGvk } from '../../lib/api/catalog.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import { ApiError, isConflict } from '../../lib/api/meta/status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { type ApiObject, coalesceReads, keyOf, objectKey, type WorkQueue } from '../../lib/client/index.ts'
import { assert, unreachable } from '../../lib/platform/assert.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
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
  type Identity,
  isSameIdentity,
  OwnerGraph,
  orphanFinalizer,
  ownerIdentity,
} from './graph.ts'
import {
  collectedKinds,
  type Dependent,
  isCommon,
  isObjectNotFound,
  listDependents,
  readLive,
} from './live-reads.ts'
import { OrphanedOwners, orphanedOwnersKey } from './orphaned-owners.ts'

interface Collector {
  readonly context: ControllerContext
  readonly graph: OwnerGraph
  readonly absent: AbsentOwners
  readonly orphaned: OrphanedOwners
  readonly deletions: WorkQueue
  readonly orphans: WorkQueue
  readonly found: FoundKinds
  /** The owners in foreground deletion for which the graph covers every kind that existed when it began. */
  readonly covered: WeakSet<GraphNode>
  readonly listDependents: (namespace: string | undefined) => ReturnType<typeof listDependents>
}

/** The other kinds share the informers of their controllers, or are small. */
const bulkyKinds = new Set(['Secret', 'ConfigMap', 'CustomResourceDefinition'])
const workers = 20
/** As upstream. A change of a CRD or an APIService causes a discovery at once, and another after a delay. */
const discoveryMs = 30_000
/** Another apiserver may serve a kind later than the one that has reported it. */
const rediscoveryMs = 2000

export const garbageCollectorController: Controller = {
  name: 'garbage-collector-controller',
  start: (context) => {
    const graph = new OwnerGraph()
    const absent = new AbsentOwners()
    const put = (object: Persisted<ApiObject>) => enqueue(collector, graph.put(object))
    const remove = (uid: string) => removeNode(collector, uid)
    const discovery: WorkQueue = context.reconciler('garbage-collector-discovery', {
      reconcile: () => found.refresh(),
      workers: 1,
    })
    const discover = (): void => discovery.add('kinds')
    const found = new FoundKinds(context, {
      put,
      remove,
      discover,
      reportUnknown: (uid, kind) => reportUnknownKind(collector, uid, kind),
      lookAgain: (uid) => collector.deletions.add(uid),
    })
    const collector: Collector = {
      context,
      graph,
      absent,
      found,
      orphaned: new OrphanedOwners(context),
      covered: new WeakSet(),
      listDependents: coalesceReads((namespace) => listDependents(context, namespace)),
      deletions: context.reconciler('garbage-collector-delete', {
        reconcile: (uid, signal) => collect(collector, uid, signal),
        workers,
      }),
      orphans: context.reconciler('garbage-collector-orphan', {
        reconcile: (uid, signal) => orphan(collector, uid, signal),
        workers,
      }),
    }
    for (const kind of collectedKinds(commonKinds)) {
      context.informer(kind, { isMetadataOnly: bulkyKinds.has(kind.kind) }).onChange({
        add: put,
        update: (_, object) => put(object),
        delete: (object) => remove(object.metadata.uid),
      })
    }
    followOrphanedOwners(collector)
    const rediscover = (): void => {
      discover()
      discovery.addAfter('again', rediscoveryMs)
    }
    const onChange = { add: rediscover, update: rediscover, delete: rediscover }
    context.informer(customResourceDefinitions, { isMetadataOnly: true }).onChange(onChange)
    context.informer(apiServices).onChange(onChange)
    context.every('garbage-collector-discovery', discoveryMs, async () => discover())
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

/** If the kind is unknown, `uid` is requeued once it is discovered. */
function kindOf({ found }: Collector, identity: Identity, uid: string): Resource | undefined {
  const { group, version } = parseApiVersion(identity.apiVersion)
  const builtIn = findKindByGvk(group, version, identity.kind)
  return builtIn?.verbs.includes('get') ? builtIn : found.find(identity, uid)
}

async function collect(
  collector: Collector,
  uid: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const { graph } = collector
  const node = graph.get(uid)
  if (!node || (node.isDeleting && !node.isWaiting)) return
  const kind = kindOf(collector, node.identity, uid)
  // The kind is unknown, so the object's existence cannot be checked.
  if (!kind) return
  const { identity } = node
  const live = await readLive(collector.context.client, kind, identity, signal)
  if (!live) {
    // Meanwhile the object may have been observed, under another name than a wrong reference gave it.
    const current = graph.get(uid)
    if (current && isSameIdentity(current.identity, identity)) removeNode(collector, uid)
    return
  }
  sometimes('garbage collector: a live read finds an owner that the cache lacks', node.isVirtual)
  if (node.isVirtual) return afterCacheMiss
  if (node.isWaiting)
    return (
      (await coverKinds(collector, node, uid)) ??
      (await finishForeground(collector, { node, kind, live, signal }))
    )
  const owners: OwnerFinding[] = []
  for (const reference of live.metadata.ownerReferences ?? []) {
    owners.push({ reference, state: await readOwnerState(collector, { kind, live, signal }, reference) })
  }
  // The object's own dependents decide whether a foreground deletion cascades.
  for (const { reference } of owners.filter(({ state }) => state === 'waiting')) {
    const delay = await coverKinds(collector, graph.get(reference.uid), uid)
    if (delay) return delay
  }
  const action = decide({ live, owners, dependents: graph.dependentsOf(uid) })
  await execute(collector, { kind, live, action, signal })
}

/** Returns a delay for `uid` while the graph lacks a kind that the dependents of `owner` could have. */
async function coverKinds(
  { found, covered }: Collector,
  owner: GraphNode | undefined,
  uid: string,
): Promise<ReconcileResult | undefined> {
  if (owner && covered.has(owner)) return undefined
  await found.refresh()
  const awaited = found.awaitedList(uid)
  if (awaited) {
    const wait = `a foreground deletion waits up to 30 s for the first list of ${awaited.name}`
    return { requeueAfterMs: awaited.leftMs, wait }
  }
  if (owner) covered.add(owner)
  return undefined
}

async function readOwnerState(
  collector: Collector,
  dependent: Target,
  reference: OwnerReference,
): Promise<OwnerState> {
  const { live, signal } = dependent
  const identity = ownerIdentity(reference, live.metadata.namespace)
  const kind = kindOf(collector, identity, live.metadata.uid)
  if (!kind) return 'unknown'
  // A cluster-scoped object cannot have a namespaced owner. Such a reference is invalid, not dangling.
  if (kind.namespaced && identity.namespace === undefined) {
    reportInvalid(collector, reference, live)
    return 'unknown'
  }
  const scoped = kind.namespaced ? identity : { ...identity, namespace: undefined }
  const owner = collector.absent.has(scoped)
    ? undefined
    : await readLive(collector.context.client, kind, scoped, signal)
  if (!owner) {
    collector.absent.add(scoped)
    if (kind.namespaced && collector.graph.get(reference.uid)?.isVirtual === false)
      reportInvalid(collector, reference, live)
    if (isCommon(dependent.kind)) return 'dangling'
    return (await collector.orphaned.list()).includes(reference.uid) ? 'orphaning' : 'dangling'
  }
  const isTerminating = owner.metadata.deletionTimestamp !== undefined
  return isTerminating && owner.metadata.finalizers?.includes(foregroundFinalizer) ? 'waiting' : 'solid'
}

function reportUnknownKind(collector: Collector, uid: string, unknown: string): void {
  const { graph } = collector
  const node = graph.get(uid)
  const message = `an ownerRef has the kind ${unknown.replace(/\.$/, '')}, which the cluster does not serve; until the reference is corrected, this object is not collected and may block its owner's deletion`
  for (const { identity } of node?.isVirtual === false ? [node] : graph.dependentsOf(uid))
    warn(collector, identity, 'OwnerRefUnknownKind', message)
}

function warn({ context }: Collector, identity: Identity, reason: string, message: string): void {
  const { apiVersion, kind, ...metadata } = identity
  context
    .recorder('garbage-collector-controller')
    .event({ apiVersion, kind, metadata }, 'Warning', reason, message)
}

/** Records an event if a reference points to an object in another namespace. */
function reportInvalid(
  { context, graph }: Collector,
  { apiVersion, kind, name, uid }: OwnerReference,
  live: ApiObject,
): void {
  const known = graph.get(uid)
  const { namespace = '' } = live.metadata
  if (known && known.identity.namespace === (namespace || undefined)) return
  const message = `ownerRef [${apiVersion}/${kind}, namespace: ${namespace}, name: ${name}, uid: ${uid}] does not exist in namespace "${namespace}"`
  context.recorder('garbage-collector-controller').event(live, 'Warning', 'OwnerRefInvalidNamespace', message)
}

interface ApplyAction {
  readonly kind: Resource
  readonly live: Persisted<KubeObject>
  readonly action: CollectAction
  readonly signal: AbortSignal
}

async function execute(collector: Collector, { kind, live, action, signal }: ApplyAction): Promise<void> {
  switch (action.type) {
    case 'none':
      return
    case 'drop-references':
      await patchMetadata(collector, { kind, live, signal }, withoutOwners(live, action.uids))
      return
    case 'delete': {
      const current = action.unblock
        ? await patchMetadata(collector, { kind, live, signal }, unblocked(live))
        : live
      if (current) await deleteLive(collector, { kind, live: current, signal }, action.policy)
      return
    }
    default:
      unreachable(action)
  }
}

interface Target {
  readonly kind: Resource
  readonly live: Persisted<KubeObject>
  readonly signal: AbortSignal
}

async function deleteLive(
  { context }: Collector,
  { kind, live, signal }: Target,
  propagationPolicy: 'Background' | 'Foreground' | 'Orphan',
): Promise<void> {
  const { uid, resourceVersion, namespace, name } = live.metadata
  const preconditions = { uid, resourceVersion }
  try {
    await context.client.resource(kind, namespace).delete(name, { propagationPolicy, preconditions, signal })
  } catch (error) {
    if (!isObjectNotFound(error)) throw error
  }
}

/** Patches with a resourceVersion precondition. On a conflict, the queue retries. */
async function patchMetadata(
  { context }: Collector,
  { kind, live, signal }: Target,
  metadata: Readonly<Record<string, unknown>>,
): Promise<Persisted<KubeObject> | undefined> {
  const { uid, resourceVersion, namespace, name } = live.metadata
  const patch = { metadata: { uid, resourceVersion, ...metadata } }
  try {
    return await context.client.resource(kind, namespace).patch(name, patch, { type: 'merge', signal })
  } catch (error) {
    if (isObjectNotFound(error)) return undefined
    throw error
  }
}

function withoutOwners({ metadata }: ApiObject, uids: readonly string[]): Readonly<Record<string, unknown>> {
  const left = (metadata.ownerReferences ?? []).filter(({ uid }) => !uids.includes(uid))
  return { ownerReferences: left.length > 0 ? left : null }
}

function unblocked({ metadata }: ApiObject): Readonly<Record<string, unknown>> {
  return {
    ownerReferences: (metadata.ownerReferences ?? []).map((owner) => ({
      ...owner,
      blockOwnerDeletion: false,
    })),
  }
}

function withoutFinalizer({ metadata }: ApiObject, finalizer: string): Readonly<Record<string, unknown>> {
  const left = (metadata.finalizers ?? []).filter((name) => name !== finalizer)
  return { finalizers: left.length > 0 ? left : null }
}

/** Removes the foregroundDeletion finalizer once no blocking dependents remain. */
async function finishForeground(
  collector: Collector,
  { node, kind, live, signal }: Target & { readonly node: GraphNode },
): Promise<void> {
  const { uid } = node.identity
  assert(collector.covered.has(node), `the dependents of ${uid} are counted before their kinds are known`)
  const blocking = blockingDependents(uid, collector.graph.dependentsOf(uid))
  if (blocking.length > 0) {
    sometimes('garbage collector: a foreground deletion waits for a dependent')
    for (const dependent of blocking)
      if (!dependent.isWaiting) collector.deletions.add(dependent.identity.uid)
    return
  }
  if (!live.metadata.finalizers?.includes(foregroundFinalizer)) return
  // Another finalizer may keep the owner, which then looks solid again. So the dependents that do not block
  // get one attempt first. They are queued too, which repeats an attempt that fails.
  const others =
    live.metadata.finalizers.length > 1
      ? collector.graph.dependentsOf(uid).filter(({ isDeleting }) => !isDeleting)
      : []
  await inBatches(others.length, async (index) => {
    await collect(collector, others[index]?.identity.uid ?? '', signal)
  })
  await patchMetadata(collector, { kind, live, signal }, withoutFinalizer(live, foregroundFinalizer))
}

/** Removes the owner's reference from its dependents, then removes its orphan finalizer. */
async function orphan(
  collector: Collector,
  uid: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const node = collector.graph.get(uid)
  // The queue of a former standby also holds the owners that its predecessor has finished.
  if (!node?.isOrphaning) return
  const kind = kindOf(collector, node.identity, uid)
  if (!kind) return
  try {
    await releaseDependents(collector, node.identity)
  } catch (error) {
    if (!(error instanceof ApiError) || isConflict(error) || signal.aborted) throw error
    const state = `waits until its dependents can be orphaned: ${error.message}`
    const { namespace, name } = node.identity
    return { wait: `the deletion of ${kind.kind} ${objectKey(namespace, name)} ${state}` }
  }
  const live = await readLive(collector.context.client, kind, node.identity, signal)
  if (!live?.metadata.finalizers?.includes(orphanFinalizer)) return
  await patchMetadata(collector, { kind, live, signal }, withoutFinalizer(live, orphanFinalizer)).catch(
    (error: unknown) => {
      if (!isConflict(error)) throw error
      collector.orphans.add(uid)
    },
  )
}

async function releaseDependents(collector: Collector, owner: Identity): Promise<void> {
  const { uid, namespace } = owner
  // As in Kubernetes, a refused write to a dependent gets no Event.
  const reportUnknown = (error: unknown): never => {
    if (error instanceof ApiError && !isConflict(error))
      warn(
        collector,
        owner,
        'DependentsUnknown',
        `the deletion waits until its dependents can be orphaned: ${error.message}`,
      )
    throw error
  }
  const { byOwner, unreadable } = await collector.listDependents(namespace).catch(reportUnknown)
  const listed = byOwner.get(uid) ?? []
  for (const dependent of listed) await release(collector, dependent, uid)
  // The graph has those created since the lists. As in Kubernetes, a known one that is unreadable is awaited.
  const released = new Set(listed.map(({ identity }) => identity.uid))
  for (const { identity } of collector.graph.dependentsOf(uid)) {
    const kind = released.has(identity.uid) ? undefined : kindOf(collector, identity, identity.uid)
    if (kind) await release(collector, { kind, identity }, uid)
  }
  if (unreadable.length > 0) await collector.orphaned.add(uid, unreadable).catch(reportUnknown)
}

async function release(collector: Collector, { kind, identity }: Dependent, ownerUid: string): Promise<void> {
  const { client, signal } = collector.context
  const live = await readLive(client, kind, identity, signal)
  if (!live?.metadata.ownerReferences?.some(({ uid }) => uid === ownerUid)) return
  await patchMetadata(collector, { kind, live, signal }, withoutOwners(live, [ownerUid]))
}

/** Finishes the orphaning of the recorded owners once every kind can be listed, and then forgets them. */
function followOrphanedOwners(collector: Collector): void {
  const { context, orphaned } = collector
  const reconcile = async (): Promise<ReconcileResult | void> => {
    // An API can stay unavailable for months, in which the other kinds should not be listed again and again.
    if (!collector.found.areAllListed) return { requeueAfterMs: discoveryMs }
    const uids = await orphaned.list()
    if (uids.length === 0) return
    const { byOwner, unreadable } = await listDependents(context, undefined, [])
    if (unreadable.length > 0) return { requeueAfterMs: discoveryMs }
    for (const uid of uids)
      for (const dependent of byOwner.get(uid) ?? []) await release(collector, dependent, uid)
    await orphaned.remove(new Set(uids))
  }
  const queue = context.reconciler('garbage-collector-orphaned-owners', { reconcile, workers: 1 })
  const notice = (map: ApiObject): void => {
    if (keyOf(map) === orphanedOwnersKey) queue.addAfter(orphanedOwnersKey, rediscoveryMs)
  }
  context.informer(configMaps, { isMetadataOnly: true }).onChange({ add: notice, update: notice })
}
