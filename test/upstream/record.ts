/** Records `test/upstream/outcomes/` from a real kube-apiserver. See `test/upstream/README.md`. */
import { writeFileSync } from 'node:fs'
import { type KubernetesVersion, oldestVersion } from '../../lib/api/features.ts'
import { formatOutcomes } from './outcome-file.ts'
import { outcomeOf } from './outcome.ts'
import { ownerOutcomes } from './owner-permissions.ts'
import { requestOutcomes } from './requests.ts'
import { startUpstream } from './servers.ts'
import { outcomesPath, readOutcomes, subjectsOf, topics } from './subjects.ts'
import { keyOf, type Send, trialsOf } from './trials.ts'

/** Records all topics unless some are `wanted`. */
export async function recordResponses(version: KubernetesVersion, wanted: readonly string[]): Promise<void> {
  const record = (topic: string, outcomes: ReadonlyMap<string, string>): void => {
    const known = version === oldestVersion ? undefined : readOutcomes(topic, oldestVersion)
    const changed = new Map([...outcomes].filter(([key, outcome]) => known?.get(key) !== outcome))
    if (changed.size > 0) writeFileSync(outcomesPath(topic, version), formatOutcomes(changed))
  }
  const isWanted = (topic: string): boolean => wanted.length === 0 || wanted.includes(topic)

  await using server = await startUpstream(version)
  // Upstream's admission plugins read from informers, and nothing tells when those have caught up.
  const sendPaced: Send = (...request) => server.wait(200).then(() => server.send(...request))
  if (isWanted('requests')) record('requests', await requestOutcomes(sendPaced))
  if (isWanted('owners')) record('owners', await ownerOutcomes(server))
  for (const topic of topics().filter(isWanted)) {
    const outcomes = new Map<string, string>()
    for (const subject of subjectsOf(topic, version))
      for await (const trial of trialsOf(server.send, subject))
        outcomes.set(keyOf(subject, trial), outcomeOf(trial))
    record(topic, outcomes)
  }
}
