/** Finds the scenarios on which Skedia differs from Kubernetes, and shrinks them. */
import { defined } from '../../../lib/platform/assert.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { deliberateClusterDifferences, unexplained } from './deliberate.ts'
import { playOnKubernetes } from './on-kubernetes.ts'
import { playOnSkedia } from './on-skedia.ts'
import { formatScenario, type UpstreamScenario } from './scenario.ts'
import { type TranscriptDifference, mergeRuns, type Transcript } from './transcript.ts'

export interface DifferingScenario extends UpstreamScenario {
  /** The differences after the scenario's last step, which is the first step that has any. */
  readonly differences: readonly TranscriptDifference[]
}

/** How often Kubernetes plays a scenario, to tell what is certain from what is a race. */
const runCount = 3

export async function recordTranscripts(
  scenarios: readonly UpstreamScenario[],
  count = runCount,
): Promise<Transcript[]> {
  const runs = await playOnKubernetes(Array.from({ length: count }, () => scenarios).flat())
  return scenarios.map((_, index) =>
    runs.filter((__, at) => at % scenarios.length === index).reduce(mergeRuns),
  )
}

/** Further runs can only mask values, so only the scenarios that differ from the first run need them. */
export async function findDifferingScenarios(
  scenarios: readonly UpstreamScenario[],
): Promise<readonly DifferingScenario[]> {
  const own = await playOnSkedia(scenarios)
  const suspects = (await recordTranscripts(scenarios, 1))
    .map((upstream, index) => ({ upstream, skedia: defined(own[index], upstream.title) }))
    .filter(({ upstream, skedia }) => findingOf(upstream, skedia))
  const repeats = await recordTranscripts(
    suspects.map(({ upstream }) => upstream),
    runCount - 1,
  )
  return suspects
    .map(({ upstream, skedia }, index) =>
      findingOf(mergeRuns(upstream, defined(repeats[index], upstream.title)), skedia),
    )
    .filter(isDefined)
}

export function findingOf(
  upstream: Transcript,
  skedia: Transcript,
  rules = deliberateClusterDifferences,
): DifferingScenario | undefined {
  const all = unexplained(upstream, skedia, rules)
  const [first] = all
  return (
    first && {
      title: upstream.title,
      steps: upstream.steps.slice(0, first.step + 1),
      differences: all.filter(({ step }) => step === first.step),
    }
  )
}

/**
 * Removes steps for as long as the same field still differs. A run takes a minute however many scenarios it
 * has, so each round tries all candidates at once, which fast-check's own shrinking cannot.
 */
export async function shrinkFindings(
  findings: readonly DifferingScenario[],
  find = findDifferingScenarios,
): Promise<readonly DifferingScenario[]> {
  if (findings.length === 0) return []
  const candidates = findings.flatMap(({ title, steps }) =>
    steps
      .map((step, index) =>
        step.startsWith('wait') ? undefined : { title, steps: steps.toSpliced(index, 1) },
      )
      .filter(isDefined),
  )
  const found = await find(candidates)
  const smallerThan = ({ title, differences }: DifferingScenario) =>
    found.find(
      (other) => other.title === title && other.differences.some(({ key }) => key === differences[0]?.key),
    )
  return [
    ...findings.filter((one) => !smallerThan(one)),
    ...(await shrinkFindings(findings.map((one) => smallerThan(one)).filter(isDefined), find)),
  ]
}

/** A scenario that can be added to a file as it is, with the differences as comments. */
export function formatFinding(finding: DifferingScenario): string {
  const comments = finding.differences.map(
    ({ key, upstream, skedia }) => `# ${key}\n#   Kubernetes: ${upstream}\n#   Skedia:     ${skedia}\n`,
  )
  return `${formatScenario(finding)}${comments.join('')}`
}
