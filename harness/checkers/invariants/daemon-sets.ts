/**
 * The invariant of DaemonSets: each eligible node gets one current pod, and a rollout stays within maxSurge
 * and maxUnavailable.
 *
 * The controller acts on caches, so a write is excused if any *recent* version of the DaemonSet and the node
 * justifies it (see `invariant.ts`). A limit counts only what the controller must have known. `versions` are
 * always the recent versions of one DaemonSet.
 */
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { daemonSets, templateGeneration } from '../../../lib/api/apps/daemon-set.ts'
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { isPodActive, isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { findUntoleratedTaint } from '../../../lib/api/core/taints.ts'
import { resolveIntOrPercent } from '../../../lib/api/meta/int-or-string.ts'
import { deepEqual, valueAt } from '../../../lib/api/meta/json.ts'
import { controllerOf, isControlledBy } from '../../../lib/api/meta/owner.ts'
import type { DaemonSet, Node, Pod } from '../../../lib/api/persisted.ts'
import { keyOf } from '../../../lib/client/index.ts'
import type { ObjectChange } from '../../../lib/client/model/object-log.ts'
import { sometimes } from '../../../lib/platform/instrumentation/coverage.ts'
import {
  countUids,
  firstProblem,
  type ControllerInvariant,
  isLive,
  onCreate,
  onDelete,
  ownedBy,
  type ReadProblem,
  changeTermOf,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'
import {
  podImageOf,
  isAvailableAt,
  knownDeletions,
  ownershipRules,
  podsOf,
  surplusProblem,
  wantedImage,
} from './pod-owners.ts'
import { revisionHashOf, hasLostRevision, historyProblem, historyRule } from './revisions.ts'

/** The node that a daemon pod was created for. */
function targetOf({ spec }: Pod): string {
  const [term] =
    spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? []
  return term?.matchFields?.[0]?.values?.[0] ?? ''
}

/**
 * Whether the node suits the DaemonSet, given its taints with these `effects`. Besides their template's
 * tolerations, daemons tolerate a cordon and the NoExecute taints of node conditions.
 */
function isEligible({ spec }: DaemonSet, node: Node | undefined, effects: readonly string[]): boolean {
  const isTolerated = (key: string, effect: string): boolean =>
    key === 'node.kubernetes.io/unschedulable' ||
    (key.startsWith('node.kubernetes.io/') && effect === 'NoExecute')
  const taints = node?.spec.taints?.filter(({ key, effect }) => !isTolerated(key, effect))
  const { tolerations, nodeName = node?.metadata.name } = spec.template.spec
  return (
    node !== undefined &&
    nodeName === node.metadata.name &&
    matchesRequiredNodeAffinity({ spec: spec.template.spec }, node) &&
    !findUntoleratedTaint(taints, tolerations, effects)
  )
}

/** The number of additional pods that one node may have. */
const surgeOf = ({ spec }: DaemonSet): number => (spec.updateStrategy.rollingUpdate?.maxSurge ? 1 : 0)
const isManual = ({ spec }: DaemonSet): boolean => spec.updateStrategy.type === 'OnDelete'

/**
 * Whether the pod's revision differs from the DaemonSet's template in a field other than the image. That
 * happens to a pod that was adopted from an earlier DaemonSet.
 */
function hasOtherTemplate(pod: Pod, set: DaemonSet, { objects }: ComponentView): boolean {
  return objects.states(controllerRevisions, `${keyOf(set)}-${revisionHashOf(pod)}`, 0).some((revision) => {
    const spec = valueAt(revision, ['data', 'spec', 'template', 'spec'])
    return (
      spec &&
      ['affinity', 'hostNetwork', 'nodeName', 'nodeSelector', 'tolerations'].some(
        (field) => !deepEqual(valueAt(spec, [field]), valueAt(set.spec.template.spec, [field])),
      )
    )
  })
}

/**
 * Whether the pod has the DaemonSet's template generation. If so, it counts as current whatever its hash.
 * See "a DaemonSet keeps its pods after a hash collision" and
 * "a DaemonSet keeps an adopted pod of its template generation" in `transcripts/exemptions.txt`.
 */
function hasGeneration({ metadata }: Pod, set: DaemonSet): boolean {
  return metadata.labels?.['pod-template-generation'] === set.metadata.annotations?.[templateGeneration]
}

/** The active pods of one DaemonSet on one node, in all their recent versions. */
interface Daemons {
  /** Whether the node is eligible in every recent state of the node and of the DaemonSet. */
  readonly isWanted: boolean
  readonly pods: readonly Pod[]
}

function daemonsOf(view: ComponentView, versions: readonly DaemonSet[]): ReadonlyMap<string, Daemons> {
  const owned = ownedBy(view.all(pods, versions[0]?.metadata.namespace), versions[0]?.metadata.uid).filter(
    isPodActive,
  )
  const names = new Set(view.all(nodes).map(keyOf))
  return new Map(
    [...names].map((name) => {
      const states = view.states(nodes, undefined, name)
      const isWanted = versions.every((set) =>
        states.every((node) => isEligible(set, node, ['NoSchedule', 'NoExecute'])),
      )
      return [name, { isWanted, pods: owned.filter((pod) => targetOf(pod) === name) }]
    }),
  )
}

const mayBeAvailable = (pod: Pod, versions: readonly DaemonSet[], { wallMs }: ComponentView): boolean =>
  versions.some((set) => isAvailableAt(wallMs, set, pod))

/** Whether the pod was available in every recent state, so that no cache can have shown it otherwise. */
function isSurelyAvailable(pod: Pod, versions: readonly DaemonSet[], view: ComponentView): boolean {
  const isSamePod = (state: Pod, set: DaemonSet): boolean =>
    state.metadata.uid === pod.metadata.uid && isControlledBy(state, set)
  // Leave out the change that is being judged, which may be this pod's deletion.
  const states = view.objects.states(pods, keyOf(pod), view.horizon, view.objects.revision - 1)
  return states.every((state) =>
    versions.every(
      (set) =>
        state && isSamePod(state, set) && isPodActive(state) && isAvailableAt(view.horizonWallMs, set, state),
    ),
  )
}

/** The highest value that a limit has recently had. Percentages are rounded up. */
function limitOf(
  versions: readonly DaemonSet[],
  field: 'maxSurge' | 'maxUnavailable',
  nodeCount: number,
): number {
  const values = versions.map(({ spec }) => spec.updateStrategy.rollingUpdate?.[field] ?? 0)
  return Math.max(1, ...values.map((value) => resolveIntOrPercent(value, nodeCount, true)))
}

/**
 * Checks the deletion of an available pod. A rollout must stay within maxUnavailable, and with maxSurge it
 * may delete an available pod only when another one replaces it.
 */
function availabilityProblem(pod: Pod, view: ComponentView, change: ObjectChange<Pod>): ReadProblem {
  const versions = view.owners(daemonSets, pod)
  const daemons = daemonsOf(view, versions)
  const own = daemons.get(targetOf(pod))
  if (
    !own?.isWanted ||
    !isSurelyAvailable(pod, versions, view) ||
    !view.isKnown(change, changeTermOf(change))
  )
    return undefined
  const deleted = knownDeletions(change, view)
  const isUnserved = ({ isWanted, pods: here }: Daemons): boolean =>
    isWanted && !here.some((each) => !deleted.has(each.metadata.uid) && mayBeAvailable(each, versions, view))
  if (versions.every(surgeOf))
    return problemIf(isUnserved(own), 'was the only available pod on its node, despite maxSurge')
  // Excuse a node with two pods: Kubernetes keeps the older one, whether or not that one is available.
  if (countUids(own.pods) > 1) return undefined
  const count = [...daemons.values()].filter(isUnserved).length
  const limit = limitOf(versions, 'maxUnavailable', daemons.size)
  sometimes('limits: a DaemonSet reaches a maxUnavailable above one', count === limit && limit > 1)
  return unless(
    count <= limit,
    `leaves ${count} nodes without an available pod, where maxUnavailable is ${limit}`,
  )
}

/** Checks maxSurge. A node surges while it has an available old pod, and a new one that is not available. */
function surgeProblem(pod: Pod, view: ComponentView, change: ObjectChange<Pod>): ReadProblem {
  const versions = view.owners(daemonSets, pod)
  const daemons = daemonsOf(view, versions)
  const isOld = (each: Pod): boolean =>
    podImageOf(each) !== podImageOf(pod) && isSurelyAvailable(each, versions, view)
  const isStarting = (each: Pod): boolean => {
    const history = view.objects
      .history(pods, keyOf(each))
      .filter(({ after }) => after?.metadata.uid === each.metadata.uid)
    return (
      revisionHashOf(each) === revisionHashOf(pod) &&
      history.at(-1)?.after === view.objects.get(pods, keyOf(each)) &&
      history.slice(0, 1).every((creation) => view.isKnown(creation, changeTermOf(change))) &&
      history.every(
        ({ after }) =>
          after && isPodActive(after) && controllerOf(after) && !mayBeAvailable(after, versions, view),
      )
    )
  }
  const isSurging = (node: Daemons | undefined): unknown =>
    node?.isWanted && node.pods.some(isOld) && node.pods.some(isStarting)
  if (!isSurging(daemons.get(targetOf(pod)))) return undefined
  const count = [...daemons.values()].filter(isSurging).length
  const limit = limitOf(versions, 'maxSurge', daemons.size)
  sometimes('limits: a DaemonSet reaches a maxSurge above one', count === limit && limit > 1)
  return unless(count <= limit, `makes ${count} nodes surge, where maxSurge is ${limit}`)
}

export const daemonSetInvariant: ControllerInvariant = {
  rule: 'A DaemonSet has one current pod on each eligible node and none elsewhere, and replaces pods within the limits of its strategy.',
  safety: [
    ...ownershipRules(daemonSets),
    historyRule(daemonSets),
    onCreate(pods, surgeProblem),
    onDelete(pods, availabilityProblem),
    onCreate(pods, (pod, view, change) => {
      const versions = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      return (
        unless(
          versions.some((set) => states.some((node) => isEligible(set, node, ['NoSchedule', 'NoExecute']))),
          'is for a node that is not eligible',
        ) ??
        surplusProblem(
          change,
          view,
          1 + Math.max(...versions.map(surgeOf)),
          (each) => targetOf(each) === targetOf(pod),
        )
      )
    }),
    onDelete(pods, (pod, view) => {
      const versions = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      const siblings = ownedBy(view.all(pods, pod.metadata.namespace), controllerOf(pod)?.uid).filter(
        isPodActive,
      )
      const isDoubled = countUids(siblings.filter((each) => targetOf(each) === targetOf(pod))) > 1
      const isMisplaced = versions.some((set) => states.some((node) => !isEligible(set, node, ['NoExecute'])))
      if (versions.length === 0 || isPodTerminal(pod) || isDoubled || isMisplaced) return undefined
      const isAvailable = view.versionsOf(pods, pod).every(isPodReady)
      return (
        unless(
          versions.some(
            (set) =>
              !isManual(set) &&
              !hasGeneration(pod, set) &&
              (wantedImage(set) !== podImageOf(pod) ||
                hasLostRevision(pod, set, view) ||
                hasOtherTemplate(pod, set, view)),
          ),
          'was deleted, although it is wanted and up to date',
        ) ??
        // With maxSurge, an available pod stays until it is replaced, unless its node takes no new pod.
        problemIf(
          isAvailable &&
            !versions.some(
              (set) => surgeOf(set) === 0 || states.some((node) => !isEligible(set, node, ['NoSchedule'])),
            ),
          'was deleted before it had a replacement',
        )
      )
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(daemonSets).filter(isLive), (set) => {
      const owned = podsOf(objects, set)
      const wanted = objects.list(nodes).filter((node) => isEligible(set, node, ['NoSchedule', 'NoExecute']))
      const isServed = ({ metadata }: Node): boolean => {
        const here = owned.filter((pod) => targetOf(pod) === metadata.name)
        return (
          here.length === 1 &&
          here.every(
            (pod) =>
              isPodReady(pod) &&
              (podImageOf(pod) === wantedImage(set) || hasGeneration(pod, set) || isManual(set)),
          )
        )
      }
      const { observedGeneration, numberAvailable = 0, numberMisscheduled } = set.status
      return (
        unless(wanted.every(isServed), 'lacks a current pod on a node') ??
        historyProblem(objects, set) ??
        unless(
          owned.every((pod) => isEligible(set, objects.get(nodes, targetOf(pod)), ['NoExecute'])),
          'has a pod on a node that is not eligible',
        ) ??
        unless(
          observedGeneration === set.metadata.generation &&
            numberAvailable === wanted.length &&
            numberMisscheduled === owned.length - wanted.length,
          'has an outdated status',
        )
      )
    }),
}
