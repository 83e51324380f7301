/** Replays every scenario in virtual time, and compares it with what Kubernetes did. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { defined } from '../../../lib/platform/assert.ts'
import { deliberateClusterDifferences, unexplained } from './deliberate.ts'
import { playOnSkedia } from './on-skedia.ts'
import { formatScenario } from './scenario.ts'
import { findingOf, formatFinding } from './search.ts'
import { readClusterScenarios, clusterTopics, transcriptPath } from './topics.ts'
import { parseTranscripts } from './transcript.ts'

const timeout = 600_000
const recorded = clusterTopics().flatMap((topic) =>
  parseTranscripts(readFileSync(transcriptPath(topic), 'utf8')),
)
t.setTimeout(timeout)

void t.test('every scenario has been recorded as it is written', async (t) => {
  t.strictSame(
    recorded.map(formatScenario),
    clusterTopics().flatMap(readClusterScenarios).map(formatScenario),
  )
})

void t.test('the controllers and the scheduler do what those of Kubernetes did', { timeout }, async (t) => {
  const played = await playOnSkedia(recorded)
  const pairs = recorded.map((upstream, index) => [upstream, defined(played[index], upstream.title)] as const)
  for (const pair of pairs) {
    const finding = findingOf(...pair)
    t.equal(finding && formatFinding(finding), undefined, pair[0].title)
  }
  for (const rule of deliberateClusterDifferences.filter(({ isRace }) => !isRace)) {
    const others = deliberateClusterDifferences.filter((other) => other !== rule)
    t.ok(
      pairs.some((pair) => unexplained(...pair, others).length > 0),
      `a scenario shows the deliberate difference: ${rule.when}`,
    )
  }
})
