/**
 * An irreversible action must be based on a state that is no older than the reconcile that decided it. This
 * file says which actions are irreversible. For those actions, a lagging cache does not excuse a state from
 * before the decision.
 */
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { isConditionTrue } from '../../../lib/api/meta/conditions.ts'
import { trusted, valueAt } from '../../../lib/api/meta/json.ts'
import type { Job, Namespace, Node, Pod, PodDisruptionBudget } from '../../../lib/api/persisted.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import type { ApiWrite } from '../../../lib/client/model/api-backend.ts'
import type { ObjectChange } from '../../../lib/client/model/object-log.ts'
import { beginsDeletion } from './invariant.ts'

/** The beginning of a reconcile, a periodic task or a preemption. */
export interface DecisionStart {
  /** The store's revision at that moment. */
  readonly revision: number
}

type Test<T> = (before: T, after: T) => boolean

const gains = (type: string): Test<Job | Pod> => {
  const has = ({ status }: Job | Pod): boolean => isConditionTrue(status.conditions, type)
  return (before, after) => !has(before) && has(after)
}
const changes = (...path: readonly string[]): Test<ApiObject> => {
  return (before, after) => valueAt(before, path) !== valueAt(after, path)
}
const isReady = ({ status }: Node): boolean => isConditionTrue(status.conditions, 'Ready')
const allowedBy = ({ status }: PodDisruptionBudget): number => status.disruptionsAllowed ?? 0

/** By kind, the updates whose consequences cannot be taken back. */
const finalUpdates: Readonly<Record<string, readonly Test<never>[]>> = {
  Job: ['SuccessCriteriaMet', 'FailureTarget', 'Complete', 'Failed'].map(gains),
  Namespace: [
    (before: Namespace, after: Namespace) => lacksAny(before.spec.finalizers, after.spec.finalizers),
  ],
  Node: [(before: Node, after: Node) => isReady(before) && !isReady(after)],
  PersistentVolume: [(_: ApiObject, after: ApiObject) => valueAt(after, ['status', 'phase']) === 'Released'],
  Pod: [
    gains('DisruptionTarget'),
    (before: Pod, after: Pod) => isPodReady(before) && !isPodReady(after),
    (before: Pod, after: Pod) => !isPodTerminal(before) && isPodTerminal(after),
  ],
  // Raising `disruptionsAllowed` is irreversible, because an eviction can use the allowance at once.
  PodDisruptionBudget: [
    (before: PodDisruptionBudget, after: PodDisruptionBudget) => allowedBy(after) > allowedBy(before),
  ],
  StatefulSet: [changes('status', 'currentRevision')],
}

export function isIrreversible(change: ObjectChange): boolean {
  const { kind, before, after } = change
  if (!before) return kind.kind === 'Pod' || kind.kind === 'Job'
  if (!after || beginsDeletion(change)) return true
  const ownersOf = ({ metadata }: ApiObject): unknown[] =>
    (metadata.ownerReferences ?? []).map(({ uid }) => uid)
  return (
    lacksAny(before.metadata.finalizers, after.metadata.finalizers) ||
    lacksAny(ownersOf(before), ownersOf(after)) ||
    (finalUpdates[kind.kind] ?? []).some((test) => test(trusted(before), trusted(after)))
  )
}

/** A call of a storage driver, other than a question about its capabilities. */
export function isIrreversibleCall({ subresource, body }: ApiWrite): boolean {
  return subresource === 'storage' && String(valueAt(body, ['method'])).endsWith('Volume')
}

function lacksAny(before: readonly unknown[] = [], after: readonly unknown[] = []): boolean {
  return before.some((each) => !after.includes(each))
}
