/** Compares the latest release with responses recorded from kube-apiserver. */
import t from 'tap'
import { servedKinds } from '../../lib/api/catalog.ts'
import { latestVersion } from '../../lib/api/features.ts'
import { withValueAt } from '../../lib/api/meta/json.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import { replayConformance } from './replay.conformance.ts'
import { comparedFeaturesOf, runtimeConfig, startSkedia } from './servers.ts'
import { baseObjectsOf, objectTopics } from './subjects.ts'
import { prepareSubject } from './trials.ts'

const features = comparedFeaturesOf(latestVersion)

void t.test('every kind that can be updated has a subject', async (t) => {
  const covered = new Set(
    objectTopics()
      .flatMap((topic) => baseObjectsOf(topic))
      .map(({ object }) => `${object.apiVersion} ${object.kind}`),
  )
  t.same(
    servedKinds(features, runtimeConfig)
      .filter(({ verbs }) => verbs.includes('update'))
      .map((kind) => `${apiVersionOf(kind)} ${kind.kind}`)
      .filter((name) => !covered.has(name)),
    [],
  )
})

void t.test(
  'every kind can migrate from client-side to server-side apply, and reapplying is a no-op',
  async (t) => {
    // Disable this plugin: as upstream, an apply cannot remove the tolerations that it adds to a pod.
    await using server = await startSkedia(features, 'DefaultTolerationSeconds')
    const headers = { 'content-type': 'application/apply-patch+yaml' }
    for (const subject of objectTopics().flatMap((topic) => baseObjectsOf(topic))) {
      const { kind, object, collection } = await prepareSubject(server.send, subject)
      if (kind.isAction) continue
      const annotation = ['metadata', 'annotations', 'kubectl.kubernetes.io/last-applied-configuration']
      const made = await server.send(
        'POST',
        `${collection}?fieldManager=kubectl-client-side-apply`,
        withValueAt(object, annotation, JSON.stringify(object)),
      )
      await server.wait(1_500)
      const apply = () =>
        server.send('PATCH', `${collection}/${object.metadata.name}?fieldManager=kubectl`, object, headers)
      const first = await apply()
      await server.wait(1_500)
      const second = await apply()
      t.same(
        [made.status, first.status, second.body],
        [201, 200, first.body],
        `${subject.name} ${first.status === 200 ? '' : JSON.stringify(first.body)}`,
      )
    }
  },
)

replayConformance(t, features)
