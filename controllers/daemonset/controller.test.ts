import t from 'tap'
import { controllerRevisions } from '../../lib/api/apps/controller-revision.ts'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import { ClusterWorld } from '../testing/cluster-world.ts'
import { epochMs, testPod } from '../testing/objects.ts'
import { untilAllAvailableMs } from './controller.ts'

t.test('a surge is checked again when the new pod beside an available one becomes available', async (t) => {
  const nowMs = epochMs + 60_000
  const old = testPod({ name: 'old', nodeName: 'n1' })
  const surged = testPod({ name: 'new', nodeName: 'n1', readySinceMs: nowMs })
  t.equal(untilAllAvailableMs([old, surged], 5, nowMs), 5000)
  t.equal(untilAllAvailableMs([old], 5, nowMs), undefined)
})

t.test('a DaemonSet keeps its revisions while its pods are being orphaned', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['daemonset-controller'] })
  const { api } = world
  const labels = { app: 'web' }
  for (const image of ['web:1', 'web:2']) {
    const template = { metadata: { labels }, spec: { containers: [{ name: 'web', image }] } }
    const history = { revisionHistoryLimit: 0, updateStrategy: { type: 'OnDelete' } }
    const spec = { selector: { matchLabels: labels }, template, ...history }
    api.set(daemonSets, { apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: { name: 'web' }, spec })
    await world.run(5000)
  }
  t.same([api.all(pods).length, api.all(controllerRevisions).length], [2, 2])
  api.delete(daemonSets, 'default', 'web', { propagationPolicy: 'Orphan' })
  for (const pod of api.all(pods)) api.set(pods, withValueAt(pod, ['metadata', 'ownerReferences'], []))
  await world.run(5000)
  t.equal(api.all(controllerRevisions).length, 2)
})
