import t from 'tap'
import { generateClusterScenarios } from './generator.ts'
import { parseFields } from './manifests.ts'
import { parseStep, type UpstreamScenario } from './scenario.ts'
import { shrinkFindings } from './search.ts'
import { transcriptDifferencesOf, formatTranscript, mergeRuns, parseTranscripts } from './transcript.ts'

function runOf(...snapshots: Record<string, string>[]) {
  return {
    title: 'a',
    steps: snapshots.map(() => 'hold'),
    snapshots: snapshots.map((values) => new Map(Object.entries(values))),
  }
}

void t.test('a transcript survives its text form', async (t) => {
  const run = runOf({ 'Pod/a.b metadata.labels.x': 'a=b', 'Pod/c spec.a': '1' }, { 'Pod/c spec.a': '1' }, {})
  t.strictSame(parseTranscripts(formatTranscript(run)), [run])
})

void t.test('only the values on which two runs disagree are masked', async (t) => {
  const upstream = mergeRuns(runOf({ a: '1', b: '1' }, { a: '1' }), runOf({ a: '2', b: '1' }, { a: '1' }))
  t.strictSame(transcriptDifferencesOf(upstream, runOf({ a: '3', c: '1' }, { a: '3' })), [
    { step: 0, key: 'b', upstream: '1', skedia: '-' },
    { step: 0, key: 'c', upstream: '-', skedia: '1' },
    { step: 1, key: 'a', upstream: '1', skedia: '3' },
  ])
})

void t.test('shrinking keeps only the steps that a difference needs', async (t) => {
  const differences = [{ step: 0, key: 'k', upstream: '1', skedia: '2' }]
  const find = async (scenarios: readonly UpstreamScenario[]) =>
    scenarios.filter(({ steps }) => /b.*d/.test(steps.join())).map((one) => ({ ...one, differences }))
  const [shrunk] = await shrinkFindings([{ title: 'a', steps: ['a', 'b', 'c', 'd'], differences }], find)
  t.strictSame(shrunk?.steps, ['b', 'd'])
})

void t.test('generated scenarios can be read, and use every verb', async (t) => {
  const steps = generateClusterScenarios(1, 100).flatMap((scenario) => scenario.steps.map(parseStep))
  t.doesNotThrow(() => steps.map(({ rest }) => parseFields(rest)))
  t.equal(new Set(steps.map(({ verb }) => verb)).size, 10)
})
