/**
 * Deletes the content of a terminating namespace, pods first, and then finalizes it.
 *
 *   Terminating ─► delete all pods ─► none left ─► delete everything else ─► none left ─► finalize
 *
 * It lists the content at the apiserver, because most kinds have no cache.
 * Source: Kubernetes pkg/controller/namespace/deletion; KEP-5080 (ordered deletion).
 */
import { commonKinds } from '../lib/api/catalog.ts'
import { namespaces } from '../lib/api/core/namespace.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import type { Kind, Resource } from '../lib/api/kind.ts'
import { deepEqual, trusted } from '../lib/api/meta/json.ts'
import { setCondition } from '../lib/api/meta/conditions.ts'
import { ApiError, isNotFound } from '../lib/api/meta/status.ts'
import { parseTime } from '../lib/api/meta/time.ts'
import type { Namespace, Unsaved } from '../lib/api/persisted.ts'
import type { NamespaceCondition } from '../lib/api/types.ts'
import { type ApiObject, listAll } from '../lib/client/index.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type {
  ConfirmedContext,
  Controller,
  ControllerContext,
  ReconcileResult,
} from './framework/controller.ts'
import { inBatches } from './framework/slow-start.ts'
import { discoverStoredResources } from './framework/discovered-resources.ts'
import { ignoreNotFound, unlessChanged } from './framework/errors.ts'
import { existence } from './framework/reads.ts'

export const namespaceFinalizer = 'kubernetes'
/** The requeue delay for a namespace that still has content is a quarter of the time that it has waited. */
const retryMs = { min: 1000, max: 15_000 }

/** The content that remains in a terminating namespace. */
export interface Remains {
  /** Non-zero object counts by resource (`pods.`, `deployments.apps`). */
  readonly counts: ReadonlyMap<string, number>
  /** Object counts by finalizer. */
  readonly finalizers: ReadonlyMap<string, number>
  readonly failures: readonly string[]
  /** The `group/version` of each unavailable API, whose content is unknown. */
  readonly unknown?: readonly string[]
}

/** The conditions that explain why a namespace is still terminating, with upstream's messages. Pure. */
export function namespaceConditions(
  namespace: Unsaved<Namespace>,
  remains: Remains,
  now: string,
): readonly NamespaceCondition[] {
  const { counts, finalizers, failures, unknown = [] } = remains
  const list = (map: ReadonlyMap<string, number>, text: (name: string, count: number) => string) =>
    [...map]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, count]) => text(name, count))
      .join(', ')
  const contents = list(counts, (name, count) => `${name} has ${count} resource instances`)
  const holders = list(finalizers, (name, count) => `${name} in ${count} resource instances`)
  const wanted = [
    discoveryCondition(unknown),
    yes(
      'NamespaceDeletionGroupVersionParsingFailure',
      false,
      'ParsedGroupVersions',
      'All legacy kube types successfully parsed',
    ),
    failures.length > 0
      ? yes(
          'NamespaceDeletionContentFailure',
          true,
          'ContentDeletionFailed',
          `Failed to delete all resource types, ${failures.length} remaining: ${failures.join(', ')}`,
        )
      : yes(
          'NamespaceDeletionContentFailure',
          false,
          'ContentDeleted',
          'All content successfully deleted, may be waiting on finalization',
        ),
    counts.size > 0
      ? yes(
          'NamespaceContentRemaining',
          true,
          'SomeResourcesRemain',
          `Some resources are remaining: ${contents}`,
        )
      : yes('NamespaceContentRemaining', false, 'ContentRemoved', 'All content successfully removed'),
    finalizers.size > 0
      ? yes(
          'NamespaceFinalizersRemaining',
          true,
          'SomeFinalizersRemain',
          `Some content in the namespace has finalizers remaining: ${holders}`,
        )
      : yes(
          'NamespaceFinalizersRemaining',
          false,
          'ContentHasNoFinalizers',
          'All content-preserving finalizers finished',
        ),
  ]
  let conditions = namespace.status?.conditions ?? []
  for (const condition of wanted) conditions = setCondition(conditions, condition, now)
  return conditions
}

function discoveryCondition(unknown: readonly string[]): NamespaceCondition {
  const type = 'NamespaceDeletionDiscoveryFailure'
  if (unknown.length === 0)
    return yes(type, false, 'ResourcesDiscovered', 'All resources successfully discovered')
  const failed = `Discovery failed for some groups, ${unknown.length} failing: `
  const text = `${failed}unable to retrieve the complete list of server APIs: ${unknown.join(', ')}`
  return yes(type, true, 'DiscoveryFailed', text)
}

function yes(type: string, isTrue: boolean, reason: string, message: string): NamespaceCondition {
  return { type, status: isTrue ? 'True' : 'False', reason, message }
}

/** The deletable namespaced kinds, with one entry per stored collection. */
export function namespacedContent(kinds: readonly Kind[]): readonly Kind[] {
  const seen = new Set<string>()
  return kinds.filter((kind) => {
    if (!kind.namespaced || !kind.verbs.includes('list') || !kind.verbs.includes('delete')) return false
    if (seen.has(kind.storagePath)) return false
    seen.add(kind.storagePath)
    return true
  })
}

export const namespaceController: Controller = {
  name: 'namespace-controller',
  start: (setup) => {
    setup.watch(podResource)
    setup.reconcileEach(namespaces, {
      name: 'namespace',
      when: ({ metadata, spec }) =>
        metadata.deletionTimestamp !== undefined && spec.finalizers?.includes(namespaceFinalizer) === true,
      workers: 10,
      reconcile,
    })
  },
}

async function reconcile(context: ControllerContext, namespace: Namespace): Promise<ReconcileResult | void> {
  const { name, deletionTimestamp } = namespace.metadata
  // Pods take longest. This read queues the namespace as soon as one of them has gone.
  context.read(podResource).only(existence).list(name)
  const confirmed = context.confirm()
  if (!confirmed) return
  const remains = await deleteContent(confirmed, name)
  const conditions = namespaceConditions(namespace, remains, context.now())
  let latest = namespace
  if (!deepEqual(conditions, namespace.status.conditions)) {
    const status = { ...namespace.status, phase: 'Terminating', conditions }
    latest = await confirmed.client.resource(namespaces).updateStatus({ ...namespace, status })
  }
  sometimes('namespace: content delays the deletion', isLeft(remains))
  if (!isLeft(remains)) return finalize(confirmed, latest)
  const waitedMs = context.nowMs() - (parseTime(deletionTimestamp) ?? 0)
  const requeueAfterMs = Math.min(Math.max(waitedMs / 4, retryMs.min), retryMs.max)
  const [api] = remains.unknown ?? []
  return { requeueAfterMs, wait: api && `the deletion of namespace ${name} waits for the API ${api}` }
}

function isLeft({ counts, failures, unknown = [] }: Remains): boolean {
  return counts.size > 0 || failures.length > 0 || unknown.length > 0
}

/** Deletes all content, pods first, and counts what remains. */
async function deleteContent(context: ConfirmedContext, namespace: string): Promise<Remains> {
  const remains = {
    counts: new Map<string, number>(),
    finalizers: new Map<string, number>(),
    failures: [] as string[],
  }
  await deleteCollection(context, podResource, namespace, remains)
  if (isLeft(remains)) return remains
  const { resources, unknown } = await discoverStoredResources(context.client)
  const rest = [
    ...namespacedContent(commonKinds).filter(({ resource }) => resource !== 'pods'),
    ...resources.filter(({ namespaced, verbs }) => namespaced && verbs.includes('deletecollection')),
  ]
  // Delete concurrently, because a cluster with operators has hundreds of kinds, nearly all empty here.
  const errors = await inBatches(rest, (resource: Resource) =>
    deleteCollection(context, resource, namespace, remains),
  )
  if (errors.length > 0) throw errors[0]
  return { ...remains, failures: remains.failures.toSorted(), unknown }
}

/** The apiserver's default limit for a request. A collection's objects are deleted one by one. */
const collectionTimeoutMs = 60_000

interface MutableRemains {
  readonly counts: Map<string, number>
  readonly finalizers: Map<string, number>
  readonly failures: string[]
}

async function deleteCollection<T extends ApiObject>(
  { client }: ConfirmedContext,
  resource: Resource<T>,
  namespace: string,
  remains: MutableRemains,
): Promise<void> {
  const objects = client.resource(resource, namespace)
  const label = `${resource.resource}.${resource.group}`
  try {
    const before = await objects.list({ limit: 1 })
    if (before.items.length === 0) return
    await objects.deleteCollection({
      propagationPolicy: 'Background',
      timeoutMs: collectionTimeoutMs,
    })
    const { items } = await listAll(objects, { isMetadataOnly: true })
    if (items.length === 0) return
    remains.counts.set(label, items.length)
    for (const finalizer of items.flatMap(({ metadata }) => metadata.finalizers ?? [])) {
      remains.finalizers.set(finalizer, (remains.finalizers.get(finalizer) ?? 0) + 1)
    }
  } catch (error) {
    // Kinds that this server does not serve have no content.
    if (isNotFound(error) || (error instanceof ApiError && error.code === 405)) return
    if (!(error instanceof ApiError)) throw error
    remains.failures.push(`${label}: ${messageOf(error)}`)
  }
}

/** Removes the finalizer, after which the apiserver deletes the namespace. */
async function finalize(context: ConfirmedContext, namespace: Namespace): Promise<void> {
  const finalizers = (namespace.spec.finalizers ?? []).filter((finalizer) => finalizer !== namespaceFinalizer)
  const body = { ...namespace, spec: { ...namespace.spec, finalizers } }
  const resource = context.client.resource(namespaces)
  const finalized = await ignoreNotFound(
    resource.updateSubresource(namespace.metadata.name, 'finalize', body),
  )
  if (finalized) await unlessChanged(context.delete(namespaces, trusted<Namespace>(finalized)))
}
