/** Records scenarios on Kubernetes' kubelet, and replays them on Skedia's. */
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { execPath } from 'node:process'
import { promisify } from 'node:util'
import { defined } from '../../../lib/platform/assert.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { createNodeFiles } from '../../../lib/platform/node/files.ts'
import { isolatedArguments, runAddress } from '../../conformance/isolation.ts'
import { recordedVersion } from '../cluster/control-plane.ts'
import { findRecordedRelease } from '../cluster/on-kubernetes.ts'
import { type UpstreamScenario, sectionsOf } from '../cluster/scenario.ts'
import { type DifferingScenario, findingOf } from '../cluster/search.ts'
import { formatTranscript, mergeRuns, parseTranscripts, type Transcript } from '../cluster/transcript.ts'
import { deliberateNodeDifferences } from './deliberate.ts'
import { generateNodeScenarios } from './generator.ts'
import { testNodeName } from './run.ts'

const source = 'test/upstream/node'
const run = promisify(execFile)

export function nodeTopics(): readonly string[] {
  return readdirSync(`${source}/scenarios`)
    .map((name) => basename(name, '.txt'))
    .sort()
}

export function readNodeScenarios(topic: string): readonly UpstreamScenario[] {
  return sectionsOf(readFileSync(`${source}/scenarios/${topic}.txt`, 'utf8')).map(
    ([title = '', ...steps]) => ({ title, steps }),
  )
}

export function readTranscripts(topic: string): readonly Transcript[] {
  return parseTranscripts(readFileSync(`${source}/transcripts/${topic}.txt`, 'utf8'))
}

/** Plays each scenario twice, and masks what differs. */
export async function recordNode(wanted: readonly string[]): Promise<void> {
  const chosen = wanted.length > 0 ? wanted : nodeTopics()
  const scenarios = chosen.flatMap(readNodeScenarios)
  const merged = paired(await record(scenarios), await record(scenarios)).map((pair) => mergeRuns(...pair))
  for (const topic of chosen)
    writeFileSync(
      `${source}/transcripts/${topic}.txt`,
      merged.splice(0, readNodeScenarios(topic).length).map(formatTranscript).join('\n'),
    )
}

export async function searchNode(seed: number, count: number): Promise<readonly DifferingScenario[]> {
  const pairs = await replayTranscripts(await record(generateNodeScenarios(seed, count)))
  return pairs.map((pair) => findingOf(...pair, deliberateNodeDifferences)).filter(isDefined)
}

type Pair = readonly [Transcript, Transcript]

/** Returns each recording with what Skedia did. */
export async function replayTranscripts(recorded: readonly Transcript[]): Promise<readonly Pair[]> {
  return paired(recorded, await play(recorded))
}

function record(scenarios: readonly UpstreamScenario[]): Promise<readonly Transcript[]> {
  const binary = findRecordedRelease()
  if (!binary)
    throw new Error(
      `this needs etcd, containerd and the servers of Kubernetes ${recordedVersion} on the PATH`,
    )
  return play(
    scenarios.map((scenario) => ({ ...scenario, snapshots: [] })),
    binary,
  )
}

function paired(first: readonly Transcript[], second: readonly Transcript[]): readonly Pair[] {
  return first.map((one, index) => [one, defined(second[index], one.title)])
}

/** Gives both kubelets the same machine. Scenarios keep their hostPath volumes in `/run`. */
const setup = `set -e
umask 022
echo ${testNodeName} >/proc/sys/kernel/hostname
echo ${testNodeName} >"$0/hostname"
printf '127.0.0.1 localhost\\n${runAddress} ${testNodeName}\\n' >"$0/hosts"
for file in hosts hostname; do [ ! -e /etc/$file ] || mount --bind "$0/$file" /etc/$file; done
for path in /run /var/log; do mount -t tmpfs -o mode=755 tmpfs $path; done
exec env -i PATH="$PATH" HOME="$0" TZ=UTC KUBECONFIG="$0/apiserver/kubeconfig" "$@"`

/** The end of the PID namespace ends every process and mount, and leaves only cgroups and files. */
async function play(
  scenarios: readonly Transcript[],
  ...kubeApiserver: readonly string[]
): Promise<readonly Transcript[]> {
  // The mounts of a container show whether its volumes are on a disk, which /tmp may not be.
  const directory = mkdtempSync('/var/tmp/skedia-pods-')
  try {
    writeFileSync(`${directory}/input.txt`, scenarios.map(formatTranscript).join('\n'))
    const worker = [execPath, `dist/${source}/worker.js`, directory, ...kubeApiserver]
    await run('unshare', [
      '--uts',
      '--ipc',
      ...isolatedArguments(createNodeFiles(), directory, ['sh', '-c', setup, directory, ...worker]),
    ])
    return parseTranscripts(readFileSync(`${directory}/output.txt`, 'utf8'))
  } finally {
    rmSync(directory, { recursive: true })
    const script =
      'for path in /sys/fs/cgroup/$0 /sys/fs/cgroup/*/$0; do find $path -type d -delete; done; true'
    await run('sh', ['-c', script, basename(directory)])
  }
}
