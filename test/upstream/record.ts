/** Records `test/upstream/outcomes/` from a real kube-apiserver. See `test/upstream/README.md`. */
import { writeFileSync } from 'node:fs'
import { type SupportedVersion, oldestVersion } from '../../lib/api/features.ts'
import { formatOutcomes } from './outcome-file.ts'
import { trialOutcomeOf } from './outcome.ts'
import { ownerOutcomes } from './owner-permissions.ts'
import { requestOutcomes } from './requests.ts'
import { startUpstreamServer } from './servers.ts'
import { outcomesPath, readOutcomes, baseObjectsOf, objectTopics } from './subjects.ts'
import { trialKeyOf, type SendRequest, trialsOf } from './trials.ts'

/** Records all topics unless some are `wanted`. */
export async function recordResponses(version: SupportedVersion, wanted: readonly string[]): Promise<void> {
  const record = (topic: string, outcomes: ReadonlyMap<string, string>): void => {
    const known = version === oldestVersion ? undefined : readOutcomes(topic, oldestVersion)
    const changed = new Map([...outcomes].filter(([key, outcome]) => known?.get(key) !== outcome))
    if (changed.size > 0) writeFileSync(outcomesPath(topic, version), formatOutcomes(changed))
  }
  const isWanted = (topic: string): boolean => wanted.length === 0 || wanted.includes(topic)

  await using server = await startUpstreamServer(version)
  // Upstream's admission plugins read from informers, and nothing tells when those have caught up.
  const sendPaced: SendRequest = (...request) => server.wait(200).then(() => server.send(...request))
  if (isWanted('requests')) record('requests', await requestOutcomes(sendPaced))
  if (isWanted('owners')) record('owners', await ownerOutcomes(server))
  for (const topic of objectTopics().filter(isWanted)) {
    const outcomes = new Map<string, string>()
    for (const subject of baseObjectsOf(topic, version))
      for await (const trial of trialsOf(server.send, subject))
        outcomes.set(trialKeyOf(subject, trial), trialOutcomeOf(trial))
    record(topic, outcomes)
  }
}
