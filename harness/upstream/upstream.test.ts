/** Compares defaulting, validation and warnings with responses recorded from kube-apiserver 1.33.4. */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { withValueAt } from '../../api/meta/json.ts'
import { apiVersionOf } from '../../api/meta/owner.ts'
import { keyOf, parseOutcomes } from './outcome-file.ts'
import { atField, outcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { startSkedia } from './servers.ts'
import { outcomesPath, subjectsOf, topics } from './subjects.ts'
import { comparedKinds, prepareSubject, trialsOf } from './trials.ts'

const differences = parseOutcomes(readFileSync(outcomesPath('differences'), 'utf8'))

void t.test('every kind that can be updated has a subject', async (t) => {
  const covered = new Set(
    topics()
      .flatMap(subjectsOf)
      .map(({ object }) => `${object.apiVersion} ${object.kind}`),
  )
  t.same(
    comparedKinds
      .filter(({ verbs }) => verbs.includes('update'))
      .map((kind) => `${apiVersionOf(kind)} ${kind.kind}`)
      .filter((name) => !covered.has(name)),
    [],
  )
})

void t.test('verbs and options behave as upstream, except for known differences', async (t) => {
  const recorded = parseOutcomes(readFileSync(outcomesPath('requests'), 'utf8'))
  await using server = await startSkedia()
  const outcomes = await requestOutcomes((...request) => server.wait(200).then(() => server.send(...request)))
  for (const [key, found] of outcomes) t.equal(found, differences.get(key) ?? recorded.get(key), key)
})

void t.test(
  'every kind can migrate from client-side to server-side apply, and reapplying is a no-op',
  async (t) => {
    // Disable this plugin: as upstream, an apply cannot remove the tolerations that it adds to a pod.
    await using server = await startSkedia('DefaultTolerationSeconds')
    const headers = { 'content-type': 'application/apply-patch+yaml' }
    for (const subject of topics().flatMap(subjectsOf)) {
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

t.setTimeout(600_000)
for (const topic of topics()) {
  void t.test(
    `${topic}: every variation behaves as upstream, except for known differences`,
    { timeout: 300_000 },
    async (t) => {
      const recorded = parseOutcomes(readFileSync(outcomesPath(topic), 'utf8'))
      await using server = await startSkedia()
      for (const subject of subjectsOf(topic)) {
        const surprises: object[] = []
        for await (const trial of trialsOf(server.send, subject)) {
          const key = keyOf(subject, trial)
          const [found, wanted] = [outcomeOf(trial), differences.get(key) ?? recorded.get(key)]
          // It is acceptable to name the varied field where upstream names a different one.
          if (found !== wanted && found !== `${wanted}${atField}`) surprises.push({ key, found, wanted })
        }
        t.same(surprises, [], subject.name)
      }
    },
  )
}
