/** Creates, scales and updates a Deployment during faults. It must converge afterwards. */
import { deployments } from '../../../api/apps/deployment.ts'
import { pods } from '../../../api/core/pod.ts'
import { isPodReady } from '../../../api/core/pod-conditions.ts'
import type { Deployment, Pod } from '../../../api/types.ts'
import type { ApiClient } from '../../../client/index.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Platform } from '../../../platform/platform.ts'
import { retry } from './retry.ts'

const times = { createAtMs: 2000, scaleAtMs: 6000, updateAtMs: 9500 }
const wanted = { replicas: 5, image: 'skedia.local/web:2' }

/** Creates the Deployment `web`, scales it, then changes its image. */
export async function rollOut(platform: Platform, api: ApiClient): Promise<void> {
  const { clock } = platform
  const client = api.resource(deployments, 'default')
  await sleep(clock, Math.max(0, times.createAtMs - clock.monotonicMs()))
  await retry(platform, 'create the Deployment', () => client.create(webDeployment(3, 'skedia.local/web:1')))
  await sleep(clock, Math.max(0, times.scaleAtMs - clock.monotonicMs()))
  await retry(platform, 'scale the Deployment', () =>
    client.patch('web', { spec: { replicas: wanted.replicas } }, { type: 'merge' }),
  )
  await sleep(clock, Math.max(0, times.updateAtMs - clock.monotonicMs()))
  const template = { spec: { containers: [{ name: 'web', image: wanted.image }] } }
  await retry(platform, 'update the Deployment', () =>
    client.patch('web', { spec: { template } }, { type: 'strategic' }),
  )
}

function webDeployment(replicas: number, image: string): Deployment {
  const labels = { app: 'web' }
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', namespace: 'default' },
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { metadata: { labels }, spec: { containers: [{ name: 'web', image }] } },
    },
  }
}

/** Describes why the Deployment has not converged, or returns undefined. */
function rolloutProblem(deployment: Deployment, owned: readonly Pod[]): string | undefined {
  const { status, spec, metadata } = deployment
  if ((status?.observedGeneration ?? 0) < (metadata.generation ?? 0))
    return 'the controller has not seen the last change'
  if (spec?.replicas !== wanted.replicas)
    return `spec.replicas is ${spec?.replicas}, expected ${wanted.replicas}`
  const counts = [status?.replicas, status?.updatedReplicas, status?.readyReplicas, status?.availableReplicas]
  if (counts.some((count) => count !== wanted.replicas)) {
    return `replicas, updated, ready, available are ${counts.map((count) => count ?? 0).join(', ')}; ${wanted.replicas} are wanted`
  }
  const wrong = owned.filter(
    (pod) =>
      pod.spec?.containers[0]?.image !== wanted.image ||
      !isPodReady(pod) ||
      pod.metadata.deletionTimestamp !== undefined,
  )
  if (owned.length !== wanted.replicas || wrong.length > 0)
    return `${owned.length} pods, ${wrong.length} of them not ready on ${wanted.image}`
  return undefined
}

/** Reads the rollout's state through the API. */
export async function readRollout(api: ApiClient): Promise<string | undefined> {
  const deployment = await api.resource(deployments, 'default').get('web')
  const { items } = await api.resource(pods, 'default').list({ labelSelector: 'app=web' })
  return rolloutProblem(deployment, items)
}
