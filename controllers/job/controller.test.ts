import t from 'tap'
import { jobs } from '../../lib/api/batch/job.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { ApiError, invalid } from '../../lib/api/meta/status.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { testPod } from '../testing/objects.ts'

void t.test(
  'the tracking finalizer is removed from an orphaned pod every time that it is added',
  async (t) => {
    const world = await ClusterWorld.start(1n, { controllers: ['job-controller'] })
    const { api } = world
    api.set(pods, { ...testPod({ name: 'a' }), metadata: { name: 'a', namespace: 'default' } })
    const finalizers = ['batch.kubernetes.io/job-tracking']
    // In some rounds, the watch event arrives before the patch response.
    for (let round = 0; round < 20; round += 1) {
      api.change(pods, 'default', 'a', (pod) => ({ ...pod, metadata: { ...pod.metadata, finalizers } }))
      await world.run(2_000)
      t.same(api.get(pods, 'default', 'a')?.metadata.finalizers ?? [], [])
    }
  },
)

void t.test('the removal of a finalizer is repeated after an admission policy has refused it', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['job-controller'] })
  const { api } = world
  const denial = new ApiError({
    ...invalid(pods, 'a', []).status,
    details: { causes: [{ message: 'denied' }] },
  })
  api.intercept = ({ method }) => (method === 'PATCH' ? { type: 'refuse', error: denial } : undefined)
  const finalizers = ['batch.kubernetes.io/job-tracking']
  api.set(pods, { ...testPod({ name: 'a' }), metadata: { name: 'a', namespace: 'default', finalizers } })
  await world.run(5_000)
  t.same(api.get(pods, 'default', 'a')?.metadata.finalizers, finalizers)
  api.intercept = () => undefined
  await world.run(20_000)
  t.same(api.get(pods, 'default', 'a')?.metadata.finalizers ?? [], [])
})

void t.test('a Job does not wait for a pod that its predecessor of the same name has created', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['job-controller'] })
  const { api } = world
  const jobOf = (run: string) => {
    const labels = { run }
    const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'c:1' }] } }
    const spec = { completions: 1, parallelism: 1, selector: { matchLabels: labels }, template }
    return {
      apiVersion: 'batch/v1',
      kind: 'Job',
      metadata: { name: 'a', namespace: 'default' },
      spec,
    } as const
  }
  api.intercept = ({ method, target, body }) => {
    if (method !== 'POST' || target.kind.resource !== 'pods') return undefined
    api.intercept = () => undefined
    api.remove(jobs, 'default', 'a')
    api.set(jobs, jobOf('second'))
    return { type: 'respond', body }
  }
  api.set(jobs, jobOf('first'))
  await world.run(5_000)
  t.match(api.all(pods), [{ metadata: { labels: { run: 'second' } } }])
})
