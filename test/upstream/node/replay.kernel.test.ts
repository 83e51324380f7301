/** Runs every scenario on a real store, apiserver and kubelet, and compares it with what Kubernetes did. */
import t from 'tap'
import { unexplained } from '../cluster/deliberate.ts'
import { formatScenario } from '../cluster/scenario.ts'
import { findingOf, formatFinding } from '../cluster/search.ts'
import { formatTranscript } from '../cluster/transcript.ts'
import { readNodeScenarios, readTranscripts, replayTranscripts, nodeTopics } from './comparison.ts'
import { deliberateNodeDifferences } from './deliberate.ts'

const timeout = 400_000
const recorded = nodeTopics().flatMap(readTranscripts)
t.setTimeout(timeout)

void t.test('every scenario has been recorded as it is written, and reached its conditions', async (t) => {
  t.strictSame(recorded.map(formatScenario), nodeTopics().flatMap(readNodeScenarios).map(formatScenario))
  t.strictSame(
    recorded.map(formatTranscript).filter((text) => /Step\d+ timeout/.test(text)),
    [],
  )
})

void t.test('the kubelet does what that of Kubernetes did', { timeout }, async (t) => {
  const pairs = await replayTranscripts(recorded)
  for (const pair of pairs) {
    const finding = findingOf(...pair, deliberateNodeDifferences)
    t.equal(finding && formatFinding(finding), undefined, pair[0].title)
  }
  for (const rule of deliberateNodeDifferences.filter(({ isRace }) => !isRace)) {
    const others = deliberateNodeDifferences.filter((other) => other !== rule)
    t.ok(
      pairs.some((pair) => unexplained(...pair, others).length > 0),
      `a scenario shows the deliberate difference: ${rule.when}`,
    )
  }
})
