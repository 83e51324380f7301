/**
 * Compares defaulting, validation and warnings with the responses recorded from a release of kube-apiserver.
 */
import { readFileSync } from 'node:fs'
import type { Test } from 'tap'
import type { Features } from '../../lib/api/features.ts'
import { parseOutcomes } from './outcome-file.ts'
import { atField, trialOutcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { startSkedia } from './servers.ts'
import { outcomesPath, readOutcomes, baseObjectsOf, objectTopics } from './subjects.ts'
import { trialKeyOf, trialsOf } from './trials.ts'

export function replayConformance(t: Test, features: Features): void {
  const { version } = features
  const differences = parseOutcomes(readFileSync(outcomesPath('differences', version), 'utf8'))
  t.setTimeout(600_000)

  void t.test(`verbs and options behave as in ${version}, except for known differences`, async (t) => {
    const recorded = readOutcomes('requests', version)
    await using server = await startSkedia(features)
    const outcomes = await requestOutcomes((...request) =>
      server.wait(200).then(() => server.send(...request)),
    )
    for (const [key, found] of outcomes) t.equal(found, differences.get(key) ?? recorded.get(key), key)
  })

  for (const topic of objectTopics()) {
    const claim = `${topic}: every variation behaves as in ${version}, except for known differences`
    void t.test(claim, { timeout: 300_000 }, async (t) => {
      const recorded = readOutcomes(topic, version)
      await using server = await startSkedia(features)
      for (const subject of baseObjectsOf(topic, version)) {
        const surprises: object[] = []
        for await (const trial of trialsOf(server.send, subject)) {
          const key = trialKeyOf(subject, trial)
          const found = trialOutcomeOf(trial)
          const wanted = differences.get(key) ?? recorded.get(key)
          // It is acceptable to name the varied field where upstream names a different one.
          if (found !== wanted && found !== `${wanted}${atField}`) surprises.push({ key, found, wanted })
        }
        t.same(surprises, [], subject.name)
      }
    })
  }
}
