/**
 * Defaults, validation and warnings of every kind, held against the recorded answers of kube-apiserver
 * 1.33.4.
 */
import t from 'tap'
import { readFileSync } from 'node:fs'
import { apiVersionOf } from '../../api/meta/owner.ts'
import { ServerWorld } from '../../apiserver/server.fixture.ts'
import { simIdentity, simTokenKey, SimWorld } from '../../platform/sim/index.ts'
import { keyOf, parseAnswers } from './answers.ts'
import { atField, outcomeOf } from './outcome.ts'
import { answersPath, subjectsOf, topics } from './subjects.ts'
import { comparedKinds, type Send, trialsOf } from './trials.ts'

const differences = parseAnswers(readFileSync(answersPath('differences'), 'utf8'))

function senderTo(world: ServerWorld): Send {
  return async (method, path, body) => {
    const { status, json, headers } = await world.call(method, path, body)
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

t.setTimeout(600_000)
for (const topic of topics()) {
  void t.test(
    `${topic}: each variation is answered as upstream does, or as the known differences say`,
    { timeout: 300_000 },
    async (t) => {
      const recorded = parseAnswers(readFileSync(answersPath(topic), 'utf8'))
      const world = new ServerWorld({ world: new SimWorld(1n), identity: simIdentity, tokenKey: simTokenKey })
      await world.start('a1', { admission: { hasMutatingPolicies: true, disabled: ['ServiceAccount'] } })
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
