/** The invariant of DaemonSets. */
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { daemonSets, templateGeneration } from '../../../lib/api/apps/daemon-set.ts'
import { matchesRequiredNodeAffinity } from '../../../lib/api/core/node-affinity.ts'
import { nodes } from '../../../lib/api/core/node.ts'
import { isPodActive, isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { findUntoleratedTaint } from '../../../lib/api/core/taints.ts'
import { deepEqual, valueAt } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { DaemonSet, Node, Pod } from '../../../lib/api/types.ts'
import { keyOf } from '../../../lib/client/index.ts'
import {
  countUids,
  firstProblem,
  type Invariant,
  isLive,
  onCreate,
  onDelete,
  ownedBy,
  unless,
  type View,
} from './invariant.ts'
import { imageOf, ownershipRules, podsOf, surplusProblem, wantedImage } from './pod-owners.ts'
import { hashOf, hasLostRevision, historyProblem, historyRule } from './revisions.ts'

function targetOf({ spec }: Pod): string {
  const [term] =
    spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? []
  return term?.matchFields?.[0]?.values?.[0] ?? ''
}

/** Daemons tolerate the taints of node conditions, besides those of their template. */
function isEligible({ spec }: DaemonSet, node: Node | undefined, effects: readonly string[]): boolean {
  const isTolerated = (key: string, effect: string): boolean =>
    key === 'node.kubernetes.io/unschedulable' ||
    (key.startsWith('node.kubernetes.io/') && effect === 'NoExecute')
  const taints = node?.spec?.taints?.filter(({ key, effect }) => !isTolerated(key, effect))
  const { tolerations, nodeName = node?.metadata.name } = spec?.template.spec ?? {}
  return (
    node !== undefined &&
    nodeName === node.metadata.name &&
    matchesRequiredNodeAffinity({ spec: spec?.template.spec }, node) &&
    !findUntoleratedTaint(taints, tolerations, effects)
  )
}

/** The number of additional pods that one node may have. */
const surgeOf = ({ spec }: DaemonSet): number => (spec?.updateStrategy?.rollingUpdate?.maxSurge ? 1 : 0)
const isManual = ({ spec }: DaemonSet): boolean => spec?.updateStrategy?.type === 'OnDelete'

/** A pod that was adopted from an earlier DaemonSet can differ in more than its image. */
function hasOtherTemplate(pod: Pod, set: DaemonSet, { objects }: View): boolean {
  return objects.states(controllerRevisions, `${keyOf(set)}-${hashOf(pod)}`, 0).some((revision) => {
    const spec = valueAt(revision, ['data', 'spec', 'template', 'spec'])
    return (
      spec &&
      ['affinity', 'hostNetwork', 'nodeName', 'nodeSelector', 'tolerations'].some(
        (field) => !deepEqual(valueAt(spec, [field]), valueAt(set.spec?.template.spec, [field])),
      )
    )
  })
}

/**
 * Such a pod counts as current whatever its hash. See "a DaemonSet keeps its pods after a hash collision" and
 * "a DaemonSet keeps an adopted pod of its template generation" in `transcripts/exemptions.txt`.
 */
function hasGeneration({ metadata }: Pod, set: DaemonSet): boolean {
  return metadata.labels?.['pod-template-generation'] === set.metadata.annotations?.[templateGeneration]
}

export const daemonSetInvariant: Invariant = {
  rule: 'A DaemonSet has one current pod on each eligible node and none elsewhere, and replaces pods within the limits of its strategy.',
  safety: [
    ...ownershipRules(daemonSets),
    historyRule(daemonSets),
    onCreate(pods, (pod, view, change) => {
      const sets = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      return (
        unless(
          sets.some((set) => states.some((node) => isEligible(set, node, ['NoSchedule', 'NoExecute']))),
          'is for a node that is not eligible',
        ) ??
        surplusProblem(
          change,
          view,
          1 + Math.max(...sets.map(surgeOf)),
          (each) => targetOf(each) === targetOf(pod),
        )
      )
    }),
    onDelete(pods, (pod, view) => {
      const sets = view.owners(daemonSets, pod)
      const states = view.states(nodes, undefined, targetOf(pod))
      const siblings = ownedBy(view.all(pods, pod.metadata.namespace), controllerOf(pod)?.uid).filter(
        isPodActive,
      )
      const isDoubled = countUids(siblings.filter((each) => targetOf(each) === targetOf(pod))) > 1
      const isMisplaced = sets.some((set) => states.some((node) => !isEligible(set, node, ['NoExecute'])))
      if (sets.length === 0 || isPodTerminal(pod) || isDoubled || isMisplaced) return undefined
      const isAvailable = view.versionsOf(pods, pod).every(isPodReady)
      return (
        unless(
          sets.some(
            (set) =>
              !isManual(set) &&
              !hasGeneration(pod, set) &&
              (wantedImage(set) !== imageOf(pod) ||
                hasLostRevision(pod, set, view) ||
                hasOtherTemplate(pod, set, view)),
          ),
          'was deleted, although it is wanted and up to date',
        ) ??
        // A node that takes no new pod cannot have a replacement.
        unless(
          !isAvailable ||
            sets.some(
              (set) => surgeOf(set) === 0 || states.some((node) => !isEligible(set, node, ['NoSchedule'])),
            ),
          'was deleted before it had a replacement',
        )
      )
    }),
  ],
  findWork: (objects) =>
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
              (imageOf(pod) === wantedImage(set) || hasGeneration(pod, set) || isManual(set)),
          )
        )
      }
      const { observedGeneration, numberAvailable = 0, numberMisscheduled } = set.status ?? {}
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
