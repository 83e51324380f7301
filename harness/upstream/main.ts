/** Records `harness/upstream/outcomes/` from a real kube-apiserver. See `harness/upstream/README.md`. */
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { formatOutcomes, keyOf } from './outcome-file.ts'
import { outcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { startUpstream } from './servers.ts'
import { outcomesPath, subjectsOf, topics } from './subjects.ts'
import { type Send, trialsOf } from './trials.ts'

const { positionals } = parseArgs({ allowPositionals: true })
const isWanted = (topic: string): boolean => positionals.length === 0 || positionals.includes(topic)

await using server = await startUpstream()
/**
 * Upstream's admission plugins read from informers, and there is no way to tell when those have caught up.
 */
const sendPaced: Send = (...request) => server.wait(200).then(() => server.send(...request))
if (isWanted('requests'))
  writeFileSync(outcomesPath('requests'), formatOutcomes(await requestOutcomes(sendPaced)))
for (const topic of topics().filter(isWanted)) {
  const outcomes = new Map<string, string>()
  for (const subject of subjectsOf(topic))
    for await (const trial of trialsOf(server.send, subject))
      outcomes.set(keyOf(subject, trial), outcomeOf(trial))
  writeFileSync(outcomesPath(topic), formatOutcomes(outcomes))
}
