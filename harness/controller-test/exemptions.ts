/**
 * The differences that are not findings. A controller's behaviour under faults cannot enable an exemption.
 * For each one, verdict.test.ts has a harmless difference that needs it and a bug that it must not hide.
 */
import {
  allEqual,
  type StateDifference,
  type ObjectGroup,
  groupFieldPaths,
  groupTextAt,
  groupValuesAt,
} from './differences.ts'
import { historyMark } from './snapshot.ts'

export interface ExemptionContext {
  /** The references applied the step to a fresh cluster, and the run applied it after other steps. */
  readonly isAcrossPaths?: boolean
  /** In the references, the controller could not connect to its pods. */
  readonly lacksStub?: boolean
  /** The controller was shown an old custom resource beside the current state of everything else. */
  readonly hasOldSpec?: boolean
  /** If the controller missed a step: how the run differs from fault-free runs that omit that step. */
  readonly withoutMissedStep?: readonly StateDifference[]
}

/** The fields by which a resource tells its users whether it works. */
export const summaryPath = /^status\.(phase|state|ready|conditions\[(Ready|Available)\]\.status)$/

export type Exemption = keyof typeof exemptions

export const exemptions = {
  /** The number of objects differs between the references, and this run's is within their range. */
  varyingCount: ({ aspect, expected, found }) =>
    aspect === 'count' &&
    expected.some(({ length }) => length <= found.length) &&
    expected.some(({ length }) => length >= found.length),

  /**
   * A field differs between the references. It must still be present, and a summary such as `status.phase`
   * must have a value that some reference has.
   */
  varyingValue: ({ aspect, expected, found, path }) => {
    const values = expected.map((group) => groupTextAt(group, path))
    if (aspect !== 'field' || allEqual(values)) return false
    if (summaryPath.test(path) && found.length === 1) return values.includes(groupTextAt(found, path))
    return isOptional(expected, path) || !isOptional([...expected, found], path)
  },

  /** If a map's keys differ between the references, every run is expected to have new keys in that map. */
  randomKey: ({ aspect, expected, path }) => {
    const paths = groupFieldPaths(expected)
    if (aspect !== 'field' || paths.includes(path) || summaryPath.test(path)) return false
    const common = paths.filter((one) => !isOptional(expected, one))
    return paths.some((one) => !common.includes(one) && mapOf(one, common) === mapOf(path, common))
  },

  /**
   * A list of conditions in which a type repeats even without faults is a log. Only its latest entry about
   * readiness is compared.
   */
  conditionLog: ({ expected, path }) => {
    const list = /^.*\.conditions(?=\[)/.exec(path)?.[0]
    return !summaryPath.test(path) && groupValuesAt(expected.flat(), `${list}${historyMark}`).length > 0
  },

  /**
   * Controllers often add a condition only once it is true, so an absent condition is equivalent to False.
   */
  absentCondition: ({ expected: [expected = []], found, path }) => {
    const status = `${/^.*\.conditions\[[^\]]*\]/.exec(path)?.[0]}.status`
    const others = (group: ObjectGroup): string =>
      groupValuesAt(group, status)
        .filter((one) => one !== '"False"')
        .join()
    return isOptional([expected, found], status) && others(expected) === others(found)
  },

  /** Pods and objects with generated names are interchangeable, so one more replacement does no harm. */
  replacedPod: ({ aspect, id }) => aspect === 'deletion' && /^Pod |[*<]/.test(id),

  /** If the controller cannot reach its pods, a status depends on when each connection times out. */
  unreachablePods: ({ path }, { lacksStub }) => lacksStub && path.startsWith('status.'),

  /**
   * After a missed step, an object may look as if that step had never happened: a Deployment has no
   * ReplicaSet for a template that nobody saw. The size of an application must still be the same.
   */
  missedStep: ({ aspect, id, path }, { withoutMissedStep }) =>
    !(path === 'spec.replicas' && /^(StatefulSet|Deployment) /.test(id)) &&
    withoutMissedStep?.every(
      (other) => other.id !== id || (other.aspect === 'survival') !== (aspect === 'survival'),
    ),

  /**
   * Nearly every controller that sees an old spec changes its objects back and forth, which leaves traces in
   * them. It must not delete any of the objects, though.
   */
  oldSpec: ({ aspect }, { hasOldSpec }) => hasOldSpec && aspect !== 'deletion',

  /** Earlier steps create and delete objects, and Kubernetes keeps revisions and volumes on purpose. */
  earlierObjects: ({ aspect, id }, { isAcrossPaths }) =>
    isAcrossPaths &&
    ((aspect !== 'count' && aspect !== 'field') ||
      /^(ControllerRevision|ReplicaSet|PersistentVolume|PersistentVolumeClaim) /.test(id)),

  /** A status may record earlier steps, so only its summary is compared. */
  earlierStatus: ({ path }, { isAcrossPaths }) =>
    isAcrossPaths &&
    /^status\.|^metadata\.annotations\..*(revision|generation)$/i.test(path) &&
    !summaryPath.test(path),

  /**
   * An annotation with a hash of the controller's inputs may include a generation, and so depend on earlier
   * steps. Such a hash in a pod template is not exempt, because it would restart pods.
   */
  opaqueAnnotation: ({ expected, found, path }, { isAcrossPaths }) =>
    isAcrossPaths &&
    path.startsWith('metadata.annotations.') &&
    [...expected, found].every((group) => isOpaque(path, groupTextAt(group, path))),
} satisfies Record<
  string,
  (difference: StateDifference, circumstances: ExemptionContext) => boolean | undefined
>

function isOptional(groups: readonly ObjectGroup[], path: string): boolean {
  return !allEqual(groups.map((group) => groupValuesAt(group, path).length))
}

function isOpaque(path: string, value: string): boolean {
  return /hash|checksum|digest/i.test(path) ? value !== '' : /^"[\da-f]{16,}"$/.test(value)
}

/** The deepest ancestor of `path` that all references have, or else its top-level field. */
function mapOf(path: string, commonPaths: readonly string[]): string {
  const ancestors = Array.from(path.matchAll(/[.[]/g), ({ index }) => path.slice(0, index + 1))
  return (
    ancestors.findLast((prefix) => commonPaths.some((one) => one.startsWith(prefix))) ?? ancestors[0] ?? path
  )
}
