import t from 'tap'
import { deployments } from '../../lib/api/apps/deployment.ts'
import { horizontalPodAutoscalers } from '../../lib/api/autoscaling/horizontal-pod-autoscaler.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { HorizontalPodAutoscaler } from '../../lib/api/types.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { deploymentOf } from '../testing/objects.ts'

const autoscaler: HorizontalPodAutoscaler = {
  apiVersion: 'autoscaling/v2',
  kind: 'HorizontalPodAutoscaler',
  metadata: { name: 'web', namespace: 'default' },
  spec: {
    minReplicas: 1,
    maxReplicas: 6,
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
    metrics: [
      {
        type: 'Resource',
        resource: { name: 'memory', target: { type: 'AverageValue', averageValue: '100Mi' } },
      },
    ],
  },
}

t.test('a Deployment follows its metric up, waits five minutes, and follows it down', async (t) => {
  const names = ['deployment-controller', 'replicaset-controller', 'horizontal-pod-autoscaler-controller']
  const world = await ClusterWorld.start(1n, { controllers: names })
  let load = 500
  const count = () => world.api.all(pods).length
  world.api.serve = (path) =>
    path === '/apis/metrics.k8s.io/v1beta1/namespaces/default/pods?labelSelector=app%3Dweb'
      ? {
          items: world.api.all(pods).map(({ metadata }) => ({
            metadata,
            timestamp: formatApiTime(world.nowMs),
            window: '15s',
            containers: [{ name: 'web', usage: { memory: `${Math.floor((load * 1024) / count())}Ki` } }],
          })),
        }
      : undefined
  world.createDeployment(deploymentOf('web', { replicas: 2 }))
  await world.until(() => count() === 2, 'two pods')
  world.api.set(horizontalPodAutoscalers, autoscaler)
  const found = () => world.api.get(horizontalPodAutoscalers, 'default', 'web')?.status
  await world.until(() => count() === 5, 'five pods for 500 MiB')
  await world.until(() => found()?.currentReplicas === 5, 'the status')
  t.ok(found()?.lastScaleTime)
  t.equal(findCondition(found()?.conditions, 'ScalingActive')?.status, 'True')
  load = 100
  await world.run(240_000)
  t.equal(count(), 5)
  await world.until(() => count() === 1, 'one pod', 90_000)
})

t.test('without a metrics API, the condition reports the failure and the scale is unchanged', async (t) => {
  const world = await ClusterWorld.start(2n, { controllers: ['horizontal-pod-autoscaler-controller'] })
  world.createDeployment(deploymentOf('web', { replicas: 2 }))
  world.api.set(horizontalPodAutoscalers, autoscaler)
  const condition = (type: string) =>
    findCondition(world.api.get(horizontalPodAutoscalers, 'default', 'web')?.status.conditions, type)
  await world.until(() => condition('ScalingActive') !== undefined, 'the condition')
  t.match(condition('ScalingActive'), { status: 'False', reason: 'FailedGetResourceMetric' })
  t.match(condition('AbleToScale'), { status: 'True' })
  t.equal(world.api.get(deployments, 'default', 'web')?.spec.replicas, 2)
})
