/** What holds for the ControllerRevisions of StatefulSets and DaemonSets. */
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../../lib/api/apps/daemon-set.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import type { Kind } from '../../../lib/api/kind.ts'
import { trusted, valueAt } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { ControllerRevision, DaemonSet, Pod, StatefulSet, Unsaved } from '../../../lib/api/persisted.ts'
import { type ApiObject, objectKey } from '../../../lib/client/index.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import {
  countUids,
  onDelete,
  ownedBy,
  type ReadProblem,
  type SafetyRule,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import { podsOf, wantedImage } from './pod-owners.ts'

export const revisionHashOf = ({ metadata }: Pod): string =>
  metadata.labels?.['controller-revision-hash'] ?? ''
export const imageIn = ({ data }: ControllerRevision): string | undefined => wantedImage(trusted(data ?? {}))
const uses = (pod: Pod, { metadata }: ControllerRevision): boolean =>
  Boolean(metadata.name.endsWith(revisionHashOf(pod)))
const limitOf = ({ spec }: StatefulSet | DaemonSet): number => spec.revisionHistoryLimit

export function historyRule<T extends Unsaved<StatefulSet | DaemonSet>>(kind: Kind<T>): SafetyRule {
  return onDelete(controllerRevisions, (revision, view) => {
    const { namespace } = revision.metadata
    const sets = view.owners(kind, revision)
    const [user] = view.matchingInEveryRecentState(
      pods,
      namespace,
      (pod) => uses(pod, revision) && sets.every((set) => set.metadata.uid === controllerOf(pod)?.uid),
    )
    const count = countUids(view.all(controllerRevisions, namespace))
    return (
      unless(sets.length > 0, `was deleted, but belongs to no ${kind.kind}`) ??
      unless(
        sets.some((set) => count > limitOf(trusted(set))),
        'was deleted within the revisionHistoryLimit',
      ) ??
      problemIf(user, `was deleted while ${user?.metadata.name} uses it`)
    )
  })
}

export function historyProblem(objects: ObjectLog, set: StatefulSet | DaemonSet): ReadProblem {
  const unused = ownedBy(objects.list(controllerRevisions, set.metadata.namespace), set.metadata.uid).filter(
    (revision) =>
      imageIn(revision) !== wantedImage(set) &&
      revision.metadata.name !== valueAt(set, ['status', 'currentRevision']) &&
      !podsOf(objects, set).some((pod) => uses(pod, revision)),
  )
  return unless(unused.length <= limitOf(set), 'keeps too many revisions')
}

/**
 * Whether the pod's revision was deleted after a hash collision. As in Kubernetes, the revision that is
 * created again then has a new hash, and rolls out. See "a StatefulSet rolls out after a hash collision" in
 * `transcripts/exemptions.txt`.
 */
export function hasLostRevision(
  { metadata }: Pod,
  set: StatefulSet | DaemonSet,
  view: ComponentView,
): boolean {
  const hash = metadata.labels?.['controller-revision-hash'] ?? ''
  const isLost = view.objects
    .changesOf(controllerRevisions)
    .some(({ key, after }) => !after && key.endsWith(hash))
  // Look at all owners of this name, because a successor adopts the revision but not the `collisionCount`.
  // See "a successor rolls out after a hash collision" in `transcripts/exemptions.txt`.
  const versions = [statefulSets, daemonSets].flatMap((kind) =>
    view.objects.history<ApiObject>(kind, objectKey(metadata.namespace, set.metadata.name)),
  )
  return isLost && versions.some(({ after }) => valueAt(after, ['status', 'collisionCount']))
}
