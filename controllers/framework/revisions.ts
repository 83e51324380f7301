/**
 * The ControllerRevisions of DaemonSets and StatefulSets. A revision stores the template as a strategic merge
 * patch, is named after its hash, and is reused on rollback.
 * Source: Kubernetes pkg/controller/history/controller_history.go.
 */
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import type { Features } from '../../lib/api/features.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { fnv32, hashOf, safeEncode } from '../../lib/api/meta/hash.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { deepEqual, escapeJson } from '../../lib/api/meta/json.ts'
import { controllerOf, apiVersionOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import { isAlreadyExists } from '../../lib/api/meta/status.ts'
import type {
  ControllerRevision,
  DaemonSet,
  Named,
  Persisted,
  StatefulSet,
  Unsaved,
} from '../../lib/api/persisted.ts'
import type { PodTemplateSpec } from '../../lib/api/types.ts'
import { type ApiClient, type ApiObject, objectKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { adoptAndRelease, candidatesFor, compareTexts } from './adoption.ts'
import type { ControllerContext } from './controller.ts'
import { ignoreNotFound } from './errors.ts'
import { templateOf, templatePatch } from './template-patch.ts'

/** The label that records a pod's revision. */
export const revisionHashLabel = 'controller-revision-hash'

const requeueAfterMs = 1000

export interface HistoryOptions<O extends ApiObject> {
  readonly owner: Persisted<O>
  readonly resource: Resource<O>
  readonly template: PodTemplateSpec | undefined
  readonly collisionCount: number | undefined
  /** The revisions that the owner controls. */
  readonly revisions: readonly ControllerRevision[]
  readonly features: Features
}

/** The revision of the owner's template. */
export type HistoryPlan =
  | { readonly type: 'keep'; readonly revision: ControllerRevision }
  /** The revision exists but is not the latest, as after a rollback. */
  | { readonly type: 'renumber'; readonly revision: ControllerRevision }
  | { readonly type: 'create'; readonly revision: Named<Unsaved<ControllerRevision>> }
  /** The owner is being deleted, so the garbage collector would delete a new revision at once. */
  | { readonly type: 'skip'; readonly revision: Named<Unsaved<ControllerRevision>> }

/**
 * Returns the owner's revisions, adopting matching orphans.
 * @throws ApiError, NetworkError
 */
export function ownedRevisions<O extends Unsaved<DaemonSet | StatefulSet>>(
  context: ControllerContext,
  ownerResource: Resource<O>,
  owner: Persisted<O>,
): Promise<readonly ControllerRevision[]> {
  return adoptAndRelease({
    client: context.client,
    owner,
    ownerResource,
    resource: controllerRevisions,
    selector: labelSelectorFrom(owner.spec?.selector),
    candidates: candidatesFor(context.informer(controllerRevisions), owner),
    signal: context.signal,
  })
}

/** Finds, renumbers or creates the revision for the current template. Pure. */
export function planHistory<O extends ApiObject>(options: HistoryOptions<O>): HistoryPlan {
  const sorted = sortRevisions(options.revisions)
  const wanted = newRevision(options, (sorted.at(-1)?.revision ?? 0) + 1)
  const equal = sorted.findLast((revision) => isSameData(revision, wanted))
  const isTerminating = options.owner.metadata.deletionTimestamp !== undefined
  if (!equal) return { type: isTerminating ? 'skip' : 'create', revision: wanted }
  if (equal === sorted.at(-1)) return { type: 'keep', revision: equal }
  return { type: 'renumber', revision: { ...equal, revision: wanted.revision } }
}

/** Whether two revisions contain the same template, regardless of serialization. */
function isSameData(a: Unsaved<ControllerRevision>, b: Unsaved<ControllerRevision>): boolean {
  return deepEqual(templatePatch(templateOf(a), Infinity), templatePatch(templateOf(b), Infinity))
}

/** Oldest first. */
function sortRevisions(revisions: readonly ControllerRevision[]): readonly ControllerRevision[] {
  return [...revisions].sort(
    (a, b) =>
      a.revision - b.revision ||
      compareTexts(a.metadata.creationTimestamp ?? '', b.metadata.creationTimestamp ?? '') ||
      compareTexts(a.metadata.name, b.metadata.name),
  )
}

/** The hash under which pods of this revision are labelled. */
export function hashOfRevision(revision: Unsaved<ControllerRevision>): string {
  return revision.metadata.labels?.[revisionHashLabel] ?? ''
}

/**
 * StatefulSets hash the serialized bytes and count collisions from 0. DaemonSets use a different hash and
 * label.
 */
function newRevision<O extends ApiObject>(
  options: HistoryOptions<O>,
  revision: number,
): Named<Unsaved<ControllerRevision>> {
  const { owner, resource, template, collisionCount } = options
  const data = templatePatch(template, options.features.minor)
  const isDaemon = resource.kind === 'DaemonSet'
  const hash = isDaemon
    ? hashOf(data, collisionCount)
    : safeEncode(String(fnv32(`${escapeJson(stringifyJson(data))}${collisionCount ?? 0}`)))
  const label = isDaemon ? revisionHashLabel : 'controller.kubernetes.io/hash'
  return {
    apiVersion: apiVersionOf(controllerRevisions),
    kind: controllerRevisions.kind,
    metadata: {
      name: `${owner.metadata.name.slice(0, 223)}-${hash}`,
      namespace: owner.metadata.namespace,
      labels: { ...template?.metadata?.labels, [label]: hash },
      annotations: owner.metadata.annotations,
      ownerReferences: [ownerReferenceFor(owner, resource)],
    },
    data,
    revision,
  }
}

/**
 * Applies a plan. Returns undefined on a name collision, after which the caller increments `collisionCount`.
 * @throws ApiError, NetworkError
 */
export async function syncHistory(
  client: ApiClient,
  plan: HistoryPlan,
  signal: AbortSignal,
): Promise<Named<Unsaved<ControllerRevision>> | undefined> {
  const resource = client.resource(controllerRevisions, plan.revision.metadata.namespace)
  if (plan.type === 'keep' || plan.type === 'skip') return plan.revision
  if (plan.type === 'renumber') return resource.update(plan.revision, { signal })
  try {
    return await resource.create(plan.revision, { signal })
  } catch (error) {
    if (!isAlreadyExists(error)) throw error
    sometimes('revisions: the name of a new revision is taken')
    const found = await resource.get(plan.revision.metadata.name, { signal })
    return isSameData(found, plan.revision) ? found : undefined
  }
}

/** Deletes the oldest revisions beyond `limit`, except the live ones. A negative limit keeps all. */
export async function cleanHistory(
  client: ApiClient,
  options: {
    readonly revisions: readonly ControllerRevision[]
    readonly limit: number
    readonly isLive: (hash: string) => boolean
    readonly signal: AbortSignal
  },
): Promise<void> {
  if (options.limit < 0) return
  const idle = sortRevisions(options.revisions).filter(
    (revision) => !options.isLive(hashOfRevision(revision)),
  )
  for (const { metadata } of idle.slice(0, Math.max(options.revisions.length - options.limit, 0))) {
    const preconditions = { uid: metadata.uid }
    const resource = client.resource(controllerRevisions, metadata.namespace)
    await ignoreNotFound(resource.delete(metadata.name, { preconditions, signal: options.signal }))
  }
}

/**
 * A delayed write of a former leader can add or renumber a revision. And an owner that replaces one of the
 * same name finds its revision's name taken until the garbage collector deletes that revision. It must then
 * create its own. The delay slows a fight with the collector while the cache still shows a deleted owner.
 */
export function requeueOnRevisionChange(context: ControllerContext, kind: string, queue: WorkQueue): void {
  const requeue = (revision: ControllerRevision): void => {
    const owner = controllerOf(revision)
    if (owner?.kind === kind)
      queue.addAfter(objectKey(revision.metadata.namespace, owner.name), requeueAfterMs)
  }
  context
    .informer(controllerRevisions)
    .onChange({ add: requeue, update: (old, next) => [old, next].forEach(requeue), delete: requeue })
}
