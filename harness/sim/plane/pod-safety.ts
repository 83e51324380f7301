/**
 * Checks that a pod is bound only once, that a StatefulSet pod's name is reused only after its containers
 * have exited, and that a ReplicaSet creates no surplus pods while its expectations are intact, however stale
 * its cache.
 */
import { statefulSets } from '../../../api/apps/stateful-set.ts'
import { pods } from '../../../api/core/pod.ts'
import { isPodReady } from '../../../api/core/pod-conditions.ts'
import { isConflict, isNotFound } from '../../../api/meta/status.ts'
import type { Pod, ReplicaSet } from '../../../api/types.ts'
import type { ApiClient } from '../../../client/index.ts'
import type { Problem, Simulation } from '../simulation.ts'
import type { PlaneCluster } from './cluster.ts'
import { retry } from './retry.ts'
import type { ObjectLog } from './object-log.ts'

const labels = { app: 'db' }
const lastImage = 'skedia.local/web:2'
const templateOf = (image: string) => ({
  metadata: { labels },
  spec: { containers: [{ name: 'db', image }] },
})

export function watchPods(simulation: Simulation, objects: ObjectLog, cluster: PlaneCluster): void {
  /** The highest replica count of each ReplicaSet, by UID. */
  const replicasMax = new Map<string | undefined, number>()
  objects.onChange<ReplicaSet>('replicasets/', ({ after }) => {
    if (after)
      replicasMax.set(
        after.metadata.uid,
        Math.max(after.spec?.replicas ?? 0, replicasMax.get(after.metadata.uid) ?? 0),
      )
  })
  const checkCreated = (pod: Pod): void => {
    const owner = ownerOf(pod)
    const most = replicasMax.get(owner?.uid)
    if (most === undefined || cluster.leaseHolders.hasLostTrack) return
    const { length } = objects
      .list<Pod>('pods/')
      .filter((each) => ownerOf(each)?.uid === owner?.uid && !each.metadata.deletionTimestamp)
    if (length > most)
      simulation.violate(
        'replica count',
        `ReplicaSet ${owner?.name} has ${length} pods but never specified more than ${most}`,
      )
  }
  const checkEnded = async ({ metadata, spec }: Pod): Promise<void> => {
    const containers = await cluster.nodeHosts.get(spec?.nodeName ?? '')?.runtime.list(metadata.uid)
    if (containers?.some(({ state }) => state === 'running'))
      throw new Error(`pod ${metadata.name} can be replaced, but still runs on ${spec?.nodeName}`)
  }
  objects.onChange<Pod>('pods/', ({ key, before, after }) => {
    const node = before?.spec?.nodeName
    if (after && node && node !== after.spec?.nodeName)
      simulation.violate(
        'single binding',
        `${key} was bound to ${node}, and then to ${after.spec?.nodeName ?? 'none'}`,
      )
    if (after && !before) checkCreated(after)
    if (before && !after && ownerOf(before)?.kind === 'StatefulSet')
      simulation.background('at most one', checkEnded(before))
  })
}

/** Creates a StatefulSet, tries to bind its pod as a second scheduler would, and updates its image. */
export async function runStatefulSet(simulation: Simulation, api: ApiClient): Promise<void> {
  const { outside } = simulation
  const sets = api.resource(statefulSets, 'default')
  const spec = {
    replicas: 1,
    serviceName: 'db',
    selector: { matchLabels: labels },
    template: templateOf('skedia.local/web:1'),
  }
  await retry(outside, 'create a StatefulSet', () =>
    sets.create({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec }),
  )
  await simulation.sleep(7000)
  for (const name of ['n1', 'n2']) {
    const binding = {
      apiVersion: 'v1',
      kind: 'Binding',
      metadata: { name: 'db-0' },
      target: { kind: 'Node', name },
    }
    await retry(outside, 'bind a pod again', () =>
      api
        .resource(pods, 'default')
        .createSubresource('db-0', 'binding', binding)
        .catch((error: unknown) => {
          if (!isConflict(error) && !isNotFound(error)) throw error
        }),
    )
  }
  await retry(outside, 'update the StatefulSet', () =>
    sets.patch('db', { spec: { template: templateOf(lastImage) } }, { type: 'merge' }),
  )
}

export function statefulSetProblem(objects: ObjectLog): Problem {
  const [pod] = objects.list<Pod>('pods/default/db-0')
  return pod && isPodReady(pod) && pod.spec?.containers[0]?.image === lastImage
    ? undefined
    : `db-0 is not ready on ${lastImage}`
}

function ownerOf({ metadata }: Pod) {
  return metadata.ownerReferences?.find(({ controller }) => controller)
}
