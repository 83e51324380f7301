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
import { parseApiTime } from '../lib/api/meta/time.ts'
import type { Namespace, Unsaved } from '../lib/api/persisted.ts'
import type { NamespaceCondition } from '../lib/api/types.ts'
import { type ApiObject, listAll } from '../lib/client/index.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { sometimes } from '../lib/platform/instrumentation/coverage.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from './framework/controller.ts'
import { inBatches } from './framework/slow-start.ts'
import { discoverStoredResources } from './framework/discovered-resources.ts'
import { existence } from './framework/reads.ts'

export const contentFinalizer = 'kubernetes'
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
  const failed = `Discovery failed for some groups, ${unknown.length} failing`
  const wanted = [
    condition(
      'NamespaceDeletionDiscoveryFailure',
      ['ResourcesDiscovered', 'All resources successfully discovered'],
      unknown.length > 0 && [
        'DiscoveryFailed',
        `${failed}: unable to retrieve the complete list of server APIs: ${unknown.join(', ')}`,
      ],
    ),
    condition(
      'NamespaceDeletionGroupVersionParsingFailure',
      ['ParsedGroupVersions', 'All legacy kube types successfully parsed'],
      false,
    ),
    condition(
      'NamespaceDeletionContentFailure',
      ['ContentDeleted', 'All content successfully deleted, may be waiting on finalization'],
      failures.length > 0 && [
        'ContentDeletionFailed',
        `Failed to delete all resource types, ${failures.length} remaining: ${failures.join(', ')}`,
      ],
    ),
    condition(
      'NamespaceContentRemaining',
      ['ContentRemoved', 'All content successfully removed'],
      counts.size > 0 && ['SomeResourcesRemain', `Some resources are remaining: ${contents}`],
    ),
    condition(
      'NamespaceFinalizersRemaining',
      ['ContentHasNoFinalizers', 'All content-preserving finalizers finished'],
      finalizers.size > 0 && [
        'SomeFinalizersRemain',
        `Some content in the namespace has finalizers remaining: ${holders}`,
      ],
    ),
  ]
  let conditions = namespace.status?.conditions ?? []
  for (const each of wanted) conditions = setCondition(conditions, each, now)
  return conditions
}

type Explanation = readonly [reason: string, message: string]

/** A condition that is true while there is a `problem`. */
function condition(type: string, usual: Explanation, problem: Explanation | false): NamespaceCondition {
  const [reason, message] = problem || usual
  return { type, status: problem ? 'True' : 'False', reason, message }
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

export const namespaceController: ControllerDefinition = {
  name: 'namespace-controller',
  start: (setup) => {
    setup.watch(podResource)
    setup.reconcileEach(namespaces, {
      name: 'namespace',
      when: ({ metadata, spec }) =>
        metadata.deletionTimestamp !== undefined && spec.finalizers?.includes(contentFinalizer) === true,
      workers: 10,
      reconcile,
    })
  },
}

async function reconcile(context: ReconcileContext, namespace: Namespace): Promise<ReconcileResult | void> {
  const { name, deletionTimestamp } = namespace.metadata
  // Pods take longest to delete. This read makes the framework queue the namespace as soon as one of its pods
  // is gone.
  context.read(podResource).only(existence).list(name)
  // Pass the barrier before listing anything. Otherwise the first deletion would interrupt the run, and the
  // lists of all kinds would be repeated.
  const remains = await context.irreversibly(() => deleteContent(context, name))
  const conditions = namespaceConditions(namespace, remains, context.now())
  let latest = namespace
  if (!deepEqual(conditions, namespace.status.conditions)) {
    const status = { ...namespace.status, phase: 'Terminating', conditions }
    latest = await context.updateStatus(namespaces, { ...namespace, status })
  }
  sometimes('namespace: content delays the deletion', isLeft(remains))
  if (!isLeft(remains)) return finalize(context, latest)
  const waitedMs = context.nowMs() - (parseApiTime(deletionTimestamp) ?? 0)
  const requeueAfterMs = Math.min(Math.max(waitedMs / 4, retryMs.min), retryMs.max)
  const [api] = remains.unknown ?? []
  return { requeueAfterMs, wait: api && `the deletion of namespace ${name} waits for the API ${api}` }
}

function isLeft({ counts, failures, unknown = [] }: Remains): boolean {
  return counts.size > 0 || failures.length > 0 || unknown.length > 0
}

/** Deletes all content, pods first, and counts what remains. */
async function deleteContent(context: ReconcileContext, namespace: string): Promise<Remains> {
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

/**
 * The apiserver's default timeout for a request. Deleting a collection can take that long, because its
 * objects are deleted one by one.
 */
const collectionTimeoutMs = 60_000

interface MutableRemains {
  readonly counts: Map<string, number>
  readonly finalizers: Map<string, number>
  readonly failures: string[]
}

async function deleteCollection<T extends ApiObject>(
  context: ReconcileContext,
  resource: Resource<T>,
  namespace: string,
  remains: MutableRemains,
): Promise<void> {
  const objects = context.client.resource(resource, namespace)
  const label = `${resource.resource}.${resource.group}`
  try {
    const before = await objects.list({ limit: 1 })
    if (before.items.length === 0) return
    await context.deleteCollection(resource, namespace, {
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
async function finalize(context: ReconcileContext, namespace: Namespace): Promise<void> {
  const finalizers = (namespace.spec.finalizers ?? []).filter((finalizer) => finalizer !== contentFinalizer)
  const body = { ...namespace, spec: { ...namespace.spec, finalizers } }
  const finalized = await context.updateSubresource(namespaces, 'finalize', body)
  await context.delete(namespaces, trusted<Namespace>(finalized))
}
