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
import { apiVersionOf, ownerReferenceFor } from '../../lib/api/meta/owner.ts'
import { labelSelectorFrom } from '../../lib/api/meta/selector.ts'
import type {
  ControllerRevision,
  DaemonSet,
  Named,
  Persisted,
  StatefulSet,
  Unsaved,
} from '../../lib/api/persisted.ts'
import type { PodTemplateSpec } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { adoptAndRelease, compareTexts } from './adoption.ts'
import type { ReconcileContext } from './controller.ts'
import { revisionTemplateOf, templatePatch } from './template-patch.ts'

/** The label that records a pod's revision. */
export const revisionHashLabel = 'controller-revision-hash'

export interface RevisionHistoryOptions<O extends ApiObject> {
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

export interface RevisionHistory {
  /** The revisions that the owner controlled before this reconcile created one. */
  readonly known: readonly ControllerRevision[]
  /** The revision of the owner's template. */
  readonly latest: Named<Unsaved<ControllerRevision>>
}

/**
 * Adopts the owner's revisions, and makes sure that the newest one has the owner's template. Returns
 * undefined if the reconcile must end, because a revision was adopted or released, or a name collision was
 * counted in the owner's status.
 * @throws ApiError, NetworkError
 */
export async function syncHistory<O extends Unsaved<DaemonSet | StatefulSet>>(
  context: ReconcileContext,
  resource: Resource<O>,
  owner: Persisted<O>,
  emptyStatus: O['status'],
): Promise<RevisionHistory | undefined> {
  const { namespace } = owner.metadata
  const selector = labelSelectorFrom(owner.spec?.selector)
  const adoption = { owner, ownerResource: resource, resource: controllerRevisions, selector }
  const known = await adoptAndRelease(context, adoption)
  if (!known) return undefined
  const { collisionCount } = owner.status ?? {}
  const { features } = context
  const template = owner.spec?.template
  const plan = planHistory({ owner, resource, template, collisionCount, revisions: known, features })
  if (plan.type === 'keep' || plan.type === 'skip') return { known, latest: plan.revision }
  // The name may be taken, because the revision of an earlier owner with the same name stays until it is
  // garbage collected.
  const holder =
    plan.type === 'create'
      ? context.read(controllerRevisions).get(namespace, plan.revision.metadata.name)
      : undefined
  sometimes('revisions: the name of a new revision is taken', holder !== undefined)
  if (holder && isSameData(holder, plan.revision)) return { known, latest: holder }

  if (holder) {
    const status = { ...emptyStatus, ...owner.status, collisionCount: (collisionCount ?? 0) + 1 }
    await context.updateStatus(resource, { ...owner, status })
    return undefined
  }
  const write = plan.type === 'create' ? context.create : context.update
  return { known, latest: await write(controllerRevisions, plan.revision) }
}

/** Finds, renumbers or creates the revision for the current template. Pure. */
export function planHistory<O extends ApiObject>(options: RevisionHistoryOptions<O>): HistoryPlan {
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
  return deepEqual(
    templatePatch(revisionTemplateOf(a), Infinity),
    templatePatch(revisionTemplateOf(b), Infinity),
  )
}

/** Oldest first. */
function sortRevisions(revisions: readonly ControllerRevision[]): readonly ControllerRevision[] {
  return [...revisions].sort(
    (a, b) =>
      a.revision - b.revision ||
      compareTexts(a.metadata.creationTimestamp, b.metadata.creationTimestamp) ||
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
  options: RevisionHistoryOptions<O>,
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
 * The oldest revisions that are not live, as many as the owner has beyond its history limit. A negative limit
 * keeps all revisions. A terminating owner keeps all too, because once its pods are orphaned, revisions that
 * are in use would seem unused. Pure.
 */
export function surplusRevisions(
  owner: ApiObject & { readonly spec?: { readonly revisionHistoryLimit?: number | undefined } | undefined },
  revisions: readonly ControllerRevision[],
  isLive: (hash: string) => boolean = () => false,
): readonly ControllerRevision[] {
  const limit = owner.spec?.revisionHistoryLimit ?? 10
  if (limit < 0 || owner.metadata.deletionTimestamp !== undefined) return []
  const idle = sortRevisions(revisions).filter((revision) => !isLive(hashOfRevision(revision)))
  return idle.slice(0, Math.max(revisions.length - limit, 0))
}

/** @throws ApiError, NetworkError */
export async function deleteRevisions(
  context: ReconcileContext,
  revisions: readonly ControllerRevision[],
): Promise<void> {
  for (const revision of revisions) await context.delete(controllerRevisions, revision)
}
