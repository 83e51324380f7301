import t from 'tap'
import { jobs } from '../lib/api/batch/job.ts'
import type { Job, Unsaved } from '../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../lib/api/testing/persisted-meta.ts'
import { ClusterWorld } from './testing/cluster-world.ts'
import { epochMs } from './testing/objects.ts'
import { jobExpiryMs } from './ttl-after-finished.ts'

const job: Job = persisted<Unsaved<Job>>({
  apiVersion: 'batch/v1',
  kind: 'Job',
  metadata: persistedMeta({ name: 'j', namespace: 'default' }),
  spec: { ttlSecondsAfterFinished: 60, template: {} },
  status: { conditions: [{ type: 'Complete', status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z' }] },
})

t.test('only a finished Job with a TTL expires', (t) => {
  t.equal(jobExpiryMs(job), epochMs + 60_000)
  t.equal(jobExpiryMs({ ...job, status: {} }), undefined)
  t.equal(jobExpiryMs({ ...job, spec: { ...job.spec, ttlSecondsAfterFinished: undefined } }), undefined)
  t.end()
})

t.test('a Job is deleted when its TTL expires, and not before', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['ttl-after-finished-controller'] })
  world.api.set(jobs, job)
  await world.run(59_000 - world.nowMs)
  t.ok(world.api.get(jobs, 'default', 'j'))
  // The deletion is in the foreground, and no garbage collector runs here to remove the finalizer.
  const isTerminating = () => world.api.get(jobs, 'default', 'j')?.metadata.deletionTimestamp !== undefined
  await world.until(isTerminating, 'the deletion', 10_000)
  t.ok(world.nowMs >= 60_000)
})
