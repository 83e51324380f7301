import t from 'tap'
import type { Deployment, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { persisted } from '../../lib/api/testing/persisted-meta.ts'
import type { ContainerStatus, PodStatus } from '../../lib/api/types.ts'
import { deploymentHealth, podHealth } from './object-rows.ts'

const healthOf = (status: PodStatus) =>
  podHealth(persisted<Unsaved<Pod>>({ apiVersion: 'v1', kind: 'Pod', metadata: {}, status }))
const withContainer = (fields: Partial<ContainerStatus>) =>
  healthOf({
    containerStatuses: [{ name: 'web', image: '', imageID: '', ready: false, restartCount: 0, ...fields }],
  })

void t.test('a failing pod has a reason, and a starting pod is not reported as failing', async (t) => {
  t.match(
    withContainer({
      state: { waiting: { reason: 'CrashLoopBackOff' } },
      lastState: { terminated: { exitCode: 137, reason: 'OOMKilled' } },
    }),
    { status: 'CrashLoopBackOff', tone: 'bad', why: 'container web exited with code 137 (OOMKilled)' },
  )
  t.match(withContainer({ state: { waiting: { reason: 'ErrImagePull', message: 'no such image' } } }), {
    tone: 'bad',
    why: 'no such image',
  })
  t.equal(withContainer({ state: { waiting: { reason: 'ContainerCreating' } } }).tone, 'warn')
  t.equal(healthOf({ phase: 'Succeeded' }).tone, 'plain')
})

void t.test('a Deployment shows why its pods were rejected', async (t) => {
  const conditions = [{ type: 'ReplicaFailure', status: 'True', message: 'exceeded quota' }]
  t.match(
    deploymentHealth(
      persisted<Unsaved<Deployment>>({
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        metadata: {},
        status: { conditions },
      }),
    ),
    { tone: 'bad', why: 'exceeded quota' },
  )
})
