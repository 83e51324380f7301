/** Records what Kubernetes does, or searches for differences from it. See `README.md`. */
import { existsSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { isKubernetesVersion, type SupportedVersion, latestVersion } from '../../lib/api/features.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { acceptedCalls } from './cel/calls.ts'
import { celDifferences, readRecording, recordExpressions } from './cel/search.ts'
import { generateClusterScenarios } from './cluster/generator.ts'
import { findDifferingScenarios, formatFinding, recordTranscripts, shrinkFindings } from './cluster/search.ts'
import { readClusterScenarios, clusterTopics, transcriptPath } from './cluster/topics.ts'
import { formatTranscript } from './cluster/transcript.ts'
import { recordNode, searchNode } from './node/comparison.ts'
import { recordResponses } from './record.ts'
import { findDifferingSequences as findSequences } from './sequences/search.ts'
import { startUpstreamServer } from './servers.ts'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '500' },
    'kubernetes-version': { type: 'string', default: latestVersion },
  },
})
const seed = Number(values.seed)
const count = Number(values.count)
if (!Number.isInteger(seed) || !Number.isInteger(count) || count < 1)
  throw new Error('--seed must be an integer, and --count a positive one')
const version = values['kubernetes-version']
if (!isKubernetesVersion(version)) throw new Error(`unknown --kubernetes-version ${version}`)

const commands = new Map([
  ['record cluster', () => recordScenarios(positionals.slice(2))],
  ['record node', () => recordNode(positionals.slice(2))],
  ['record api', () => recordResponses(version, positionals.slice(2))],
  ['record cel', () => recordCalls(version)],
  ['search cel', () => searchExpressions(positionals[2])],
  ['search cluster', searchScenarios],
  ['search node', searchPods],
  ['search api', () => searchSequences(version)],
])
const command = commands.get(positionals.slice(0, 2).join(' '))
if (!command) throw new Error(`expected one of: ${[...commands.keys()].join(', ')}`)
await command()

async function recordScenarios(wanted: readonly string[]): Promise<void> {
  const chosen = wanted.length > 0 ? wanted : clusterTopics()
  const transcripts = await recordTranscripts(chosen.flatMap(readClusterScenarios))
  for (const topic of chosen)
    writeFileSync(
      transcriptPath(topic),
      transcripts.splice(0, readClusterScenarios(topic).length).map(formatTranscript).join('\n'),
    )
}

async function recordCalls(version: SupportedVersion): Promise<void> {
  await using server = await startUpstreamServer(version)
  writeFileSync(`test/upstream/cel/${version}.tsv`, `${(await acceptedCalls(server.send)).join('\n')}\n`)
}

/** Compares with the recording in the file, and makes that first if there is none. */
async function searchExpressions(file: string | undefined): Promise<void> {
  if (file === undefined) throw new Error('name a file for the responses of kube-apiserver')
  if (!existsSync(file)) await recordExpressions(file, seed, count)
  const batches = readRecording(file)
  const all = celDifferences(batches)
  const differences = all.filter(({ upstreamDefect }) => upstreamDefect === undefined)
  console.error(`deliberate, in ${all.length - differences.length}: Skedia lacks a defect of Kubernetes`)
  for (const difference of differences) console.log(JSON.stringify(difference))
  console.error(
    `${differences.length} of ${batches.flatMap(({ measurements }) => measurements).length} expressions differ otherwise`,
  )
  process.exitCode = differences.length === 0 ? 0 : 1
}

async function searchScenarios(): Promise<void> {
  const findings = await findDifferingScenarios(generateClusterScenarios(seed, count))
  console.error(`${findings.length} of ${count} scenarios differ`)
  for (const { title, differences } of findings) console.error(`shrinking ${title}: ${differences[0]?.key}`)
  for (const finding of await shrinkFindings(findings)) console.log(formatFinding(finding))
  process.exitCode = findings.length === 0 ? 0 : 1
}

async function searchPods(): Promise<void> {
  const findings = await searchNode(seed, count)
  for (const finding of findings) console.log(formatFinding(finding))
  console.error(`${findings.length} of ${count} scenarios differ`)
  process.exitCode = findings.length === 0 ? 0 : 1
}

async function searchSequences(version: SupportedVersion): Promise<void> {
  const tally = new Map<string, number>()
  const onDeliberate = (name: string) => {
    tally.set(name, (tally.get(name) ?? 0) + 1)
  }
  let found = 0
  for await (const difference of findSequences({ version, seed, count }, onDeliberate)) {
    found += 1
    console.log(stringifyJson(difference))
  }
  for (const [name, times] of tally) console.error(`deliberate, in ${times}: Skedia ${name}`)
  console.error(`${found} of ${count} sequences differ otherwise`)
  process.exitCode = found === 0 ? 0 : 1
}
