/**
 * The Deployments, StatefulSets and DaemonSets of an application, and whether their rollouts are complete.
 */
import { daemonSets } from '../../../lib/api/apps/daemon-set.ts'
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { labelSelectorFrom, matchesLabels, parseLabelSelector } from '../../../lib/api/meta/selector.ts'
import type { DaemonSet, Deployment, Pod, StatefulSet } from '../../../lib/api/persisted.ts'
import { formatMicroTime } from '../../../lib/platform/clock.ts'
import { type ApplicationSite, ownAmong } from './site.ts'

export interface AppWorkload {
  /** As kubectl spells it, such as `statefulset/db`. */
  readonly name: string
  /** Whether its pods belong to the application's selector. */
  readonly isSelected: boolean
  readonly wantedCount: number
  /** What `kubectl rollout status` would still wait for. */
  readonly pending: string | undefined
  /** Why a new template does not replace all of its pods. */
  readonly manualUpdate: string | undefined
  owns(pod: Pod): boolean
  /** As `kubectl rollout restart`. */
  restart(): Promise<unknown>
}

/** The workloads of the namespace, except those of others on a shared cluster. */
export async function workloadsAt(site: ApplicationSite): Promise<readonly AppWorkload[]> {
  const { internals, namespace, selector } = site
  const clients = {
    deployment: internals.client.resource(deployments, namespace),
    statefulset: internals.client.resource(statefulSets, namespace),
    daemonset: internals.client.resource(daemonSets, namespace),
  }
  const describe = (
    kind: keyof typeof clients,
    object: Deployment | StatefulSet | DaemonSet,
    counts: Counts,
  ): AppWorkload => {
    const { metadata, spec, status } = object
    const name = `${kind}/${metadata.name}`
    const isObserved = (status.observedGeneration ?? 0) >= (metadata.generation ?? 0)
    return {
      name,
      isSelected: matchesLabels(parseLabelSelector(selector), spec.template.metadata.labels),
      wantedCount: counts.wanted,
      pending: isObserved ? pendingOf(name, counts) : `the controller has not seen the change of ${name}`,
      manualUpdate: counts.manualUpdate,
      owns: (pod) => matchesLabels(labelSelectorFrom(spec.selector), pod.metadata.labels),
      restart: () => {
        const annotations = {
          'kubectl.kubernetes.io/restartedAt': formatMicroTime(internals.platform.clock.wallMs()),
        }
        return clients[kind].patch(
          metadata.name,
          { spec: { template: { metadata: { annotations } } } },
          { type: 'merge' },
        )
      },
    }
  }
  const own = {
    deployments: await ownAmong(site, (await clients.deployment.list()).items),
    statefulSets: await ownAmong(site, (await clients.statefulset.list()).items),
    daemonSets: await ownAmong(site, (await clients.daemonset.list()).items),
  }
  return [
    ...own.deployments.map((one) => describe('deployment', one, deploymentCounts(one))),
    ...own.statefulSets.map((one) => describe('statefulset', one, statefulSetCounts(one))),
    ...own.daemonSets.map((one) => describe('daemonset', one, daemonSetCounts(one))),
  ]
}

interface Counts {
  readonly wanted: number
  readonly existing?: number | undefined
  readonly updated?: number | undefined
  readonly available?: number | undefined
  readonly manualUpdate?: string | undefined
}

const onDelete = 'its update strategy is OnDelete'

function deploymentCounts({ spec, status }: Deployment): Counts {
  return {
    wanted: spec.replicas,
    existing: status.replicas,
    updated: status.updatedReplicas,
    available: status.availableReplicas,
    manualUpdate: spec.paused ? 'it is paused' : undefined,
  }
}

function statefulSetCounts({ spec, status }: StatefulSet): Counts {
  const partition = spec.updateStrategy.rollingUpdate?.partition ?? 0
  const partitioned = partition > 0 ? `its rolling update has the partition ${partition}` : undefined
  return {
    wanted: spec.replicas,
    existing: status.replicas,
    updated: status.updatedReplicas,
    available: status.availableReplicas,
    manualUpdate: spec.updateStrategy.type === 'OnDelete' ? onDelete : partitioned,
  }
}

function daemonSetCounts({ spec, status }: DaemonSet): Counts {
  return {
    wanted: status.desiredNumberScheduled ?? 0,
    existing: status.currentNumberScheduled,
    updated: status.updatedNumberScheduled,
    available: status.numberAvailable,
    manualUpdate: spec.updateStrategy.type === 'OnDelete' ? onDelete : undefined,
  }
}

function pendingOf(name: string, counts: Counts): string | undefined {
  const { wanted, existing = 0, updated = 0, available = 0, manualUpdate } = counts
  if (updated < wanted && manualUpdate === undefined)
    return `${name} has updated ${updated} of ${wanted} pods`
  if (existing > wanted) return `${name} has ${existing} pods, and wants ${wanted}`
  return available < wanted ? `${name} has ${available} of ${wanted} pods available` : undefined
}
