import { randomInt } from 'node:crypto'
import t from 'tap'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { recordedVersion } from './control-plane.ts'
import { generateScenarios } from './generator.ts'
import { findRecordedRelease } from './on-kubernetes.ts'
import { findDifferences, formatFinding } from './search.ts'

const count = 500
const timeout = 3_600_000
t.setTimeout(timeout)

void t.test('at most 1 % of new scenarios differ from Kubernetes', { timeout }, async (t) => {
  if (!findRecordedRelease()) return skip(t, `needs kube-apiserver ${recordedVersion}`)
  const findings = await findDifferences(generateScenarios(randomInt(2 ** 31), count))
  for (const finding of findings) t.comment(formatFinding(finding))
  t.ok(findings.length <= count / 100, `${findings.length} of ${count} differ`)
})
