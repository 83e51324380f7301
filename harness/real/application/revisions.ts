/** Tells the pods that run the current settings of an application from those that run earlier ones. */
import type { Cluster } from '../../../cluster/library/types.ts'
import { controllerRevisions } from '../../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../../lib/api/apps/daemon-set.ts'
import { deployments } from '../../../lib/api/apps/deployment.ts'
import { replicaSets } from '../../../lib/api/apps/replica-set.ts'
import { statefulSets } from '../../../lib/api/apps/stateful-set.ts'
import { deepEqual } from '../../../lib/api/meta/json.ts'
import { controllerOf } from '../../../lib/api/meta/owner.ts'
import type { Pod } from '../../../lib/api/types.ts'
import type { TestedRevision } from '../../checkers/application-record.ts'
import { podTarget } from './pod-observer.ts'

export interface OutdatedPod {
  readonly pod: Pod
  /** Follows the pod's name, as in `has the revision db-1, and its StatefulSet wants db-2`. */
  readonly reason: string
  /** Set if its controller leaves the deletion to the user, as with the strategy `OnDelete`. */
  readonly needsDeletion: boolean
  /** Set if its successor would be outdated too. It says what the user must change. */
  readonly obstacle?: string | undefined
}

type Client = Cluster['client']
type Outdatedness = Omit<OutdatedPod, 'pod'> | undefined

const revisionLabel = 'controller-revision-hash'
const revisionAnnotation = 'deployment.kubernetes.io/revision'

/** The pods that were made from an earlier template. @throws Error while a controller lags behind its spec */
export async function findOutdatedPods(
  client: Client,
  pods: readonly Pod[],
): Promise<readonly OutdatedPod[]> {
  const outdated: OutdatedPod[] = []
  for (const pod of pods) {
    const owner = controllerOf(pod)
    const check = owner?.apiVersion === 'apps/v1' ? checks[owner.kind] : undefined
    const found = owner && (await check?.(client, pod, owner.name))
    if (found) outdated.push({ pod, ...found })
  }
  return outdated
}

/** Whether each controller of these pods has as many of them as it wants. */
export async function areComplete(client: Client, pods: readonly Pod[]): Promise<boolean> {
  const namespace = pods[0]?.metadata.namespace
  const sets = [
    ...(await client.resource(statefulSets, namespace).list()).items,
    ...(await client.resource(replicaSets, namespace).list()).items,
  ]
  const daemons = (await client.resource(daemonSets, namespace).list()).items
  const wanted = new Map([
    ...sets.map(({ metadata, spec }) => [metadata.uid, spec?.replicas] as const),
    ...daemons.map(({ metadata, status }) => [metadata.uid, status?.desiredNumberScheduled] as const),
  ])
  const owners = pods.map((pod) => controllerOf(pod)?.uid)
  return owners.every((uid) => owners.filter((other) => other === uid).length >= (wanted.get(uid) ?? 0))
}

/** What these pods run, each combination of revision and images once. */
export function revisionsOf(pods: readonly Pod[]): readonly TestedRevision[] {
  const revisions = new Map<string, TestedRevision>()
  for (const { metadata, spec, status } of pods) {
    const revision = metadata.labels?.[revisionLabel] ?? metadata.labels?.['pod-template-hash']
    const images = (spec?.containers ?? []).map(({ name, image = '' }) => ({
      name: image,
      id: status?.containerStatuses?.find((one) => one.name === name)?.imageID || undefined,
    }))
    const key = JSON.stringify([revision, images.map(({ name }) => name)])
    const known = revisions.get(key) ?? { revision, images, replicas: [] }
    revisions.set(key, { ...known, replicas: [...new Set([...known.replicas, podTarget(metadata)])] })
  }
  return [...revisions.values()]
}

const checks: Readonly<Record<string, (client: Client, pod: Pod, owner: string) => Promise<Outdatedness>>> = {
  StatefulSet: async (client, { metadata }, name) => {
    const set = requireObserved(await client.resource(statefulSets, metadata.namespace).get(name))
    const own = metadata.labels?.[revisionLabel]
    if (own === set.status?.updateRevision) return undefined
    const { type, rollingUpdate: { partition = 0 } = {} } = set.spec?.updateStrategy ?? {}
    const index = Number(metadata.name?.split('-').at(-1)) - (set.spec?.ordinals?.start ?? 0)
    return {
      reason: `has the revision ${own}, and the StatefulSet ${name} wants ${set.status?.updateRevision}`,
      needsDeletion: type === 'OnDelete',
      obstacle: index < partition ? 'set its updateStrategy.rollingUpdate.partition to 0' : undefined,
    }
  },
  DaemonSet: async (client, { metadata }, name) => {
    const set = requireObserved(await client.resource(daemonSets, metadata.namespace).get(name))
    const { items } = await client.resource(controllerRevisions, metadata.namespace).list()
    const [newest] = items
      .filter((one) => controllerOf(one)?.uid === set.metadata.uid)
      .sort((a, b) => Number(b.revision) - Number(a.revision))
    const own = metadata.labels?.[revisionLabel]
    const wanted = newest?.metadata.labels?.[revisionLabel]
    if (own === wanted) return undefined
    return {
      reason: `has the revision ${own}, and the DaemonSet ${name} wants ${wanted}`,
      needsDeletion: set.spec?.updateStrategy?.type === 'OnDelete',
    }
  },
  ReplicaSet: async (client, { metadata }, name) => {
    const set = await client.resource(replicaSets, metadata.namespace).get(name)
    const owner = controllerOf(set)
    if (owner?.kind !== deployments.kind) return undefined
    const deployment = requireObserved(await client.resource(deployments, metadata.namespace).get(owner.name))
    const { 'pod-template-hash': _hash, ...labels } = set.spec?.template?.metadata?.labels ?? {}
    const template = { ...set.spec?.template, metadata: { ...set.spec?.template?.metadata, labels } }
    // A paused Deployment gives its new template no revision, so compare the templates themselves.
    if (deepEqual(template, deployment.spec?.template)) return undefined
    return {
      reason: `has the revision ${set.metadata.annotations?.[revisionAnnotation]}, and the Deployment ${owner.name} has a newer template`,
      needsDeletion: false,
      obstacle: deployment.spec?.paused ? 'resume it with kubectl rollout resume' : undefined,
    }
  },
}

interface Workload {
  readonly kind?: string | undefined
  readonly metadata: Pick<Pod['metadata'], 'name' | 'generation'>
  readonly status?: { readonly observedGeneration?: number | undefined } | undefined
}

function requireObserved<T extends Workload>(workload: T): T {
  const { kind, metadata, status } = workload
  if (status?.observedGeneration === metadata.generation) return workload
  throw new Error(`the controller of the ${kind} ${metadata.name} has not seen its latest spec`)
}
