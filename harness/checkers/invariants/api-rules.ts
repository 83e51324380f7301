/**
 * Rules that the apiserver must enforce, whoever writes: stable identities, one binding per pod, unique
 * allocations, active namespaces, quotas and disruption budgets.
 */
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { resourceQuotas } from '../../../lib/api/core/resource-quota.ts'
import { services } from '../../../lib/api/core/service.ts'
import { labelSelectorFrom, matchesLabels } from '../../../lib/api/meta/selector.ts'
import type { PodDisruptionBudget, ResourceQuota, Service } from '../../../lib/api/persisted.ts'
import { podDisruptionBudgets } from '../../../lib/api/policy/pod-disruption-budget.ts'
import type { ObjectChange, ObjectLog } from '../../../lib/client/model/object-log.ts'
import {
  firstProblem,
  isLive,
  on,
  onCreate,
  onDelete,
  onUpdate,
  type ReadProblem,
  type SafetyRule,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'

/** The rules, by the name of the checker that reports them. */
export const apiRules: Readonly<Record<string, readonly SafetyRule[]>> = {
  'object identity': [{ kind: undefined, check: identityProblem }],
  'single binding': [
    onUpdate(pods, ({ spec: before }, { spec: after }) =>
      problemIf(
        before.nodeName && before.nodeName !== after.nodeName,
        `was moved from node ${before.nodeName}`,
      ),
    ),
  ],
  allocations: [on(services, ({ after }, { objects }) => after && allocationProblem(after, objects))],
  'namespace admission': [{ kind: undefined, check: namespaceProblem }],
  quota: [
    onCreate(pods, ({ metadata }, { objects }) =>
      firstProblem(objects.list(resourceQuotas, metadata.namespace), (quota) => usageProblem(quota, objects)),
    ),
    onCreate(configMaps, ({ metadata }, { objects }) =>
      firstProblem(objects.list(resourceQuotas, metadata.namespace), (quota) => usageProblem(quota, objects)),
    ),
    onUpdate(resourceQuotas, (before, after, _view, { causes }) =>
      causes.length === 0 ? chargeProblem(before, after) : undefined,
    ),
  ],
  'disruption budgets': [
    onDelete(pods, (pod, view, { key, causes }) => {
      const isEvicted = causes.length > 0 && causes.every(({ subresource }) => subresource === 'eviction')
      if (!isEvicted || pod.status.phase !== 'Running' || !isPodReady(pod)) return undefined
      const createdAt = view.objects.history(pods, key).findLast(({ before }) => !before)?.revision ?? 0
      const budgets = view.matchingInEveryRecentState(
        podDisruptionBudgets,
        pod.metadata.namespace,
        ({ spec }) => matchesLabels(labelSelectorFrom(spec.selector), pod.metadata.labels),
      )
      const isCharged = view.objects.changesOf(podDisruptionBudgets).some((change) => {
        const chargedAt = change.after?.status.disruptedPods?.[pod.metadata.name]
        if (change.revision <= createdAt || !isDecrement(change) || chargedAt === undefined) return false
        // The apiserver's own write of a budget has no client request for a budget as its cause. But a second
        // charge for the same pod name within a second changes only the count, so the audit can attribute
        // that charge to an open request.
        return change.causes.length === 0 || chargedAt >= pod.metadata.creationTimestamp
      })
      return unless(
        budgets.length === 0 || isCharged,
        'was evicted while ready, without a charge to its budget',
      )
    }),
    onUpdate(podDisruptionBudgets, ({ metadata, status }, _after, _view, change) => {
      const isCurrent = (status.observedGeneration ?? 0) >= (metadata.generation ?? 0)
      const isAllowed = isDecrement(change) && isCurrent && (status.disruptionsAllowed ?? 0) > 0
      return unless(
        change.causes.length > 0 || isAllowed,
        `was charged with the status ${JSON.stringify(status)}`,
      )
    }),
  ],
}

function identityProblem(
  { kind, key, revision, before, after }: ObjectChange,
  { objects }: ComponentView,
): ReadProblem {
  if (!after) return undefined
  const { uid, creationTimestamp, generation = 0 } = after.metadata
  if (!before) {
    const isReused = objects
      .history(kind, key)
      .some((each) => each.revision < revision && each.after?.metadata.uid === uid)
    return problemIf(isReused, 'was created with the uid of an earlier object')
  }
  return (
    unless(before.metadata.uid === uid, 'changed its uid') ??
    unless(before.metadata.creationTimestamp === creationTimestamp, 'changed its creationTimestamp') ??
    unless((before.metadata.generation ?? 0) <= generation, 'went back to an earlier generation') ??
    problemIf(!isLive(before) && isLive(after), 'lost its deletionTimestamp')
  )
}

function namespaceProblem(
  { revision, before, after }: ObjectChange,
  { objects }: ComponentView,
): ReadProblem {
  const namespace = after?.metadata.namespace
  if (before || namespace === undefined) return undefined
  return unless(
    isLive(objects.get(namespaces, namespace, revision)),
    'was created in a namespace that is not active',
  )
}

function allocationsOf({ spec }: Service): readonly (string | number)[] {
  const addresses = (spec.clusterIPs ?? []).filter((address) => address !== 'None')
  return [...addresses, ...(spec.ports ?? []).flatMap(({ nodePort }) => nodePort || [])]
}

function allocationProblem(service: Service, objects: ObjectLog): ReadProblem {
  const { type, clusterIP, ports = [] } = service.spec
  const own = allocationsOf(service)
  const others = objects.list(services).filter(({ metadata }) => metadata.uid !== service.metadata.uid)
  return (
    unless(
      Boolean(clusterIP) === (type !== 'ExternalName'),
      `has the type ${type} and the cluster IP ${clusterIP}`,
    ) ??
    unless(
      ports.every(({ nodePort }) => Boolean(nodePort) === (type === 'NodePort')),
      `has the wrong node ports for the type ${type}`,
    ) ??
    firstProblem(others, (other) => {
      const shared = allocationsOf(other).find((item) => own.includes(item))
      return unless(shared === undefined, `has ${shared} too`)
    })
  )
}

/** The true usage of the resources that workloads limit. */
export function trueUsageOf(
  { metadata, spec }: ResourceQuota,
  objects: ObjectLog,
): Readonly<Record<string, number>> {
  // A quota with a scope counts nothing, because the scopes in the workloads match none of their pods.
  if (spec.scopeSelector) return { pods: 0 }
  return {
    pods: objects.list(pods, metadata.namespace).filter((pod) => !isPodTerminal(pod) && isLive(pod)).length,
    configmaps: objects.list(configMaps, metadata.namespace).length,
  }
}

export function usageProblem(quota: ResourceQuota, objects: ObjectLog): ReadProblem {
  const usage = trueUsageOf(quota, objects)
  const [name, used] =
    Object.entries(quota.status.used ?? {}).find(([each, count]) => Number(count) < (usage[each] ?? 0)) ?? []
  return name && `counts ${used} ${name}, but there are ${usage[name]}`
}

function chargeProblem({ status: before }: ResourceQuota, { status: after }: ResourceQuota): ReadProblem {
  const exceeded = Object.entries(after.used ?? {}).find(
    ([name, used]) => used !== before.used?.[name] && Number(used) > Number(after.hard?.[name]),
  )
  return exceeded && `was charged beyond its limit, to ${exceeded.toReversed().join(' ')}`
}

function isDecrement({ before, after }: ObjectChange<PodDisruptionBudget>): boolean {
  return (after?.status.disruptionsAllowed ?? 0) === (before?.status.disruptionsAllowed ?? 0) - 1
}
