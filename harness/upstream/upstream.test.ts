/**
 * Defaults, validation and warnings of every kind, held against the recorded answers of kube-apiserver
 * 1.33.4.
 */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { withValueAt } from '../../api/meta/json.ts'
import { apiVersionOf } from '../../api/meta/owner.ts'
import { ServerWorld } from '../../apiserver/server.fixture.ts'
import { SimWorld, simIdentity, simTokenKey } from '../../platform/sim/index.ts'
import { keyOf, parseAnswers } from './answers.ts'
import { atField, outcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { answersPath, subjectsOf, topics } from './subjects.ts'
import { comparedKinds, placeOf, type Send, trialsOf } from './trials.ts'

const differences = parseAnswers(readFileSync(answersPath('differences'), 'utf8'))

function started(...disabled: string[]): Promise<ServerWorld> {
  const world = new ServerWorld({ world: new SimWorld(1n), identity: simIdentity, tokenKey: simTokenKey })
  return world.start('a1', {
    admission: { hasMutatingPolicies: true, disabled: ['ServiceAccount', ...disabled] },
  })
}

function senderTo(world: ServerWorld): Send {
  return async (method, path, body, sent = {}) => {
    const { status, json, headers } = await world.call(method, path, body, { headers: sent })
    const warnings = (headers['warning']?.match(/"(?:\\.|[^"\\])*"/g) ?? []).map((text) =>
      String(JSON.parse(text)),
    )
    return { status, body: json, warnings }
  }
}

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

void t.test(
  'verbs and their options are answered as upstream does, or as the known differences say',
  async (t) => {
    const recorded = parseAnswers(readFileSync(answersPath('requests'), 'utf8'))
    const world = await started()
    const send = senderTo(world)
    const outcomes = await requestOutcomes((...request) => world.world.run(200).then(() => send(...request)))
    for (const [key, found] of outcomes) t.equal(found, differences.get(key) ?? recorded.get(key), key)
    await world.close()
  },
)

void t.test(
  'for every kind a server-side apply follows a client-side one, and a second changes nothing',
  async (t) => {
    // As upstream, a pod cannot lose the tolerations that admission adds to its own.
    const world = await started('DefaultTolerationSeconds')
    const headers = { 'content-type': 'application/apply-patch+yaml' }
    for (const subject of topics().flatMap(subjectsOf)) {
      const { kind, object, collection } = await placeOf(senderTo(world), subject)
      if (kind.isAction) continue
      const annotation = ['metadata', 'annotations', 'kubectl.kubernetes.io/last-applied-configuration']
      const made = await world.call(
        'POST',
        `${collection}?fieldManager=kubectl-client-side-apply`,
        withValueAt(object, annotation, JSON.stringify(object)),
      )
      await world.world.run(1_500)
      const apply = () =>
        world.call('PATCH', `${collection}/${object.metadata.name}?fieldManager=kubectl`, object, { headers })
      const first = await apply()
      await world.world.run(1_500)
      const second = await apply()
      t.same(
        [made.status, first.status, second.json],
        [201, 200, first.json],
        `${subject.name} ${first.status === 200 ? '' : first.text}`,
      )
    }
    await world.close()
  },
)

t.setTimeout(600_000)
for (const topic of topics()) {
  void t.test(
    `${topic}: each variation is answered as upstream does, or as the known differences say`,
    { timeout: 300_000 },
    async (t) => {
      const recorded = parseAnswers(readFileSync(answersPath(topic), 'utf8'))
      const world = await started()
      for (const subject of subjectsOf(topic)) {
        const surprises: object[] = []
        for await (const trial of trialsOf(senderTo(world), subject)) {
          const key = keyOf(subject, trial)
          const [found, wanted] = [outcomeOf(trial), differences.get(key) ?? recorded.get(key)]
          // To name the varied field where upstream names another is no difference.
          if (found !== wanted && found !== `${wanted}${atField}`) surprises.push({ key, found, wanted })
        }
        t.same(surprises, [], subject.name)
      }
      await world.close()
    },
  )
}
