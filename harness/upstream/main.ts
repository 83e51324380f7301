/** Records `harness/upstream/outcomes/` from a real kube-apiserver. See `harness/upstream/README.md`. */
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { isKubernetesVersion, latestVersion, oldestVersion } from '../../api/features.ts'
import { formatOutcomes } from './outcome-file.ts'
import { outcomeOf } from './outcome.ts'
import { requestOutcomes } from './requests.ts'
import { startUpstream } from './servers.ts'
import { outcomesPath, readOutcomes, subjectsOf, topics } from './subjects.ts'
import { keyOf, type Send, trialsOf } from './trials.ts'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { 'kubernetes-version': { type: 'string', default: latestVersion } },
})
const version = values['kubernetes-version']
if (!isKubernetesVersion(version)) throw new Error(`unknown --kubernetes-version ${version}`)
const record = (topic: string, outcomes: ReadonlyMap<string, string>): void => {
  const known = version === oldestVersion ? undefined : readOutcomes(topic, oldestVersion)
  const changed = new Map([...outcomes].filter(([key, outcome]) => known?.get(key) !== outcome))
  if (changed.size > 0) writeFileSync(outcomesPath(topic, version), formatOutcomes(changed))
}
const isWanted = (topic: string): boolean => positionals.length === 0 || positionals.includes(topic)

await using server = await startUpstream(version)
/**
 * Upstream's admission plugins read from informers, and there is no way to tell when those have caught up.
 */
const sendPaced: Send = (...request) => server.wait(200).then(() => server.send(...request))
if (isWanted('requests')) record('requests', await requestOutcomes(sendPaced))
for (const topic of topics().filter(isWanted)) {
  const outcomes = new Map<string, string>()
  for (const subject of subjectsOf(topic, version))
    for await (const trial of trialsOf(server.send, subject))
      outcomes.set(keyOf(subject, trial), outcomeOf(trial))
  record(topic, outcomes)
}
