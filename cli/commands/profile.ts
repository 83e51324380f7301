/**
 * `skedia profile`: a clinic report for one process, or the latency of writes. See
 * `docs/tutorials/profiling.md`.
 */
import { targetsOf } from '../../cluster/supervisor/roles.ts'
import { InvalidArgumentError, Option } from 'commander'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { type ProcessSpec, processNamed } from '../../cluster/definition/cluster-file.ts'
import { healthUrl } from '../../cluster/host/health/health-client.ts'
import { absolute } from '../../cluster/state/directory/location.ts'
import { findingsOf, type Work } from '../../cluster/observer/profiling/findings.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { startLoad } from '../../cluster/observer/profiling/load.ts'
import { fetchProfile } from '../../cluster/observer/profiling/profile-client.ts'
import { storeScenarios } from '../../cluster/observer/profiling/store-workloads.ts'
import { openWorkload } from '../../cluster/observer/profiling/workloads.ts'
import { withNodeAccess } from '../../cluster/network/rootless/node-tunnel.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { installClinic, writeClinicReport } from '../../lib/platform/node/profiling/clinic.ts'
import {
  type ClinicTool,
  clinicTools,
  durationMsMax,
  type ProfileRecording,
} from '../../lib/platform/node/profiling/recorder.ts'
import { parseDurationFlag } from '../../lib/component/component-flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, openSelectedCluster } from './cluster-flags.ts'
import { profileLatency } from './profile-latency.ts'
import {
  isUp,
  type ProfileFlags,
  profilingToken,
  reportStem,
  type ProfileSession,
  fetchClusterStatus,
} from './profile-session.ts'

const hottestCount = 10
/**
 * Below this many requests a second, a process counts as idle, and its costs are reported per second instead
 * of per request.
 */
const requestRateMin = 10
const progressIntervalMs = 2_000

export const profileSubcommand: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('[target]', 'a process such as m2 or a1, or a role such as follower or scheduler', 'leader')
      .addOption(
        new Option(
          '--tool <name>',
          "clinic's CPU flame graph, event-loop diagnosis or allocations; a CPU profile without clinic; or the stages of a write",
        )
          .choices([...clinicTools, 'cpu-prof', 'latency'])
          .default('flame'),
      )
      .addOption(
        new Option('--time <duration>', 'how long to record').argParser(parseTime).default(10_000, '10s'),
      )
      .option(
        '--clients <count>',
        'concurrent clients of the built-in load (default: 20, or 1 for latency)',
        integer(1, 1000),
      )
      .addOption(
        new Option('--scenario <name>', 'the built-in load of a store member (default: put)')
          .choices(storeScenarios)
          .conflicts('load'),
      )
      .option('--no-load', 'generate no load, to profile your own workload')
      .option('--out <directory>', 'directory for the report', '.clinic')
      .action((target: string) => choose((shell) => runProfile(shell, target, command.opts<ProfileFlags>())))
  },
}

async function runProfile(shell: Shell, target: string, flags: ProfileFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const interrupt = new AbortController()
  const { signal } = interrupt
  const report: ProfileSession['report'] = (line, mark = ' ') => shell.stderr.write(` ${mark} ${line}\n`)
  const { tool } = flags
  // With a clinic tool, scripts read the path of the report from stdout.
  const print = (text: string): void =>
    (tool === 'latency' ? shell.stdout : shell.stderr).write(`\n${text}\n`)
  const session = { platform, found, flags, signal, report, print, directory: absolute(shell, flags.out) }
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    shell.onSignal(name, () => (signal.aborted ? shell.exit(exitCodes.interrupted) : interrupt.abort()))
  try {
    if (flags.scenario && tool === 'latency') throw new Error('--scenario does not apply to --tool latency')
    platform.files.makeDirectory(session.directory)
    const path = await (tool === 'latency'
      ? profileLatency(session, target)
      : profileProcess(session, target, tool))
    shell.stdout.write(`${path}\n`)
    return exitCodes.ok
  } catch (cause) {
    if (signal.aborted) return exitCodes.interrupted
    if (cause instanceof CliError) throw cause
    throw new CliError({
      code: 'E_PROFILE',
      message: `cannot profile ${tool === 'latency' ? 'writes' : target}`,
      found: messageOf(cause),
      cause,
    })
  }
}

/** Returns the path of the report. */
async function profileProcess(
  session: ProfileSession,
  target: string,
  tool: ClinicTool | 'cpu-prof',
): Promise<string> {
  const { platform, signal, report, print } = session
  const before = await fetchClusterStatus(session)
  const spec = resolveTarget(session, before, target)
  const leader = leaderOf(before, spec)
  if (leader !== undefined && leader !== spec.name)
    report(`${spec.name} is on standby and does little work; the leader is ${leader}`, '!')
  const { recording, work } = await record(session, spec, tool === 'cpu-prof' ? 'flame' : tool)
  print(
    `${findingsOf(recording, work, hottestCount)
      .join('\n')
      .replace(/^(?=.)/gm, '   ')}\n`,
  )
  const stem = reportStem(session, spec.name)
  if (recording.tool === 'flame') {
    platform.files.write(`${stem}.cpuprofile`, JSON.stringify(recording.profile))
    report(`saved ${stem}.cpuprofile, which Chrome's DevTools open`)
  }
  const first = roleOf(before, spec)
  const last = roleOf(await fetchClusterStatus(session), spec)
  const warning =
    first === last
      ? undefined
      : `leadership changed, so this profile may mix roles: ${spec.name} was ${first} and is now ${last}; record it again, with fewer --clients if the machine is overloaded`
  if (warning) report(warning, '!')
  if (tool === 'cpu-prof') return `${stem}.cpuprofile`
  await installClinic(tool, report, signal)
  report('building the report')
  const { path, diagnosis } = await writeClinicReport(recording, stem, warning)
  if (diagnosis) report(diagnosis)
  return path
}

function leaderOf({ processes }: ClusterStatus, { kind }: ProcessSpec): string | undefined {
  return processes.find((row) => row.kind === kind && row.leading)?.name
}

/** Includes the term, which reveals a member that has lost its leadership and won it back. */
function roleOf(status: ClusterStatus, spec: ProcessSpec): string {
  const member = status.members.find(({ name }) => name === spec.name)
  if (member) return member.term === null ? member.role : `${member.role} in term ${member.term}`
  return leaderOf(status, spec) === spec.name ? 'the leader' : 'on standby'
}

function resolveTarget(session: ProfileSession, status: ClusterStatus, target: string): ProcessSpec {
  if (target === 'leader' && status.store === 'etcd') throw new Error('the store is an external etcd')
  const [name = target, other] = targetsOf(session.found.cluster, status, 'profile', [target])
  const failure = { message: `cannot profile ${target}`, fixes: [{ command: 'skedia status' }] }
  if (other) throw new CliError({ ...failure, code: 'E_USAGE', found: 'a profile is of one process' })
  const spec = processNamed(session.found.cluster, name)
  if (!isUp(status, name))
    throw new CliError({ ...failure, code: 'E_NOT_RUNNING', found: `${name} is down or not responding` })
  return spec
}

async function record(
  session: ProfileSession,
  spec: ProcessSpec,
  tool: ClinicTool,
): Promise<{ readonly recording: ProfileRecording; readonly work: Work }> {
  const { platform, found, flags, signal, report } = session
  const { clock } = platform
  const { clients = 20, time: durationMs } = flags
  const token = profilingToken(session)
  if (flags.scenario && spec.kind !== 'store') throw new Error('--scenario applies only to store members')
  const workload = flags.load ? await openWorkload(platform, found, spec, flags.scenario) : undefined
  const load = workload && startLoad(clock, workload, clients)
  const activity = workload ? `${clients} clients ${workload.description}` : 'no built-in load'
  report(`recording ${spec.name} for ${flags.time / 1000} s with ${activity}`)
  const startMs = clock.monotonicMs()
  const showProgress = (): void => {
    const seconds = Math.round((clock.monotonicMs() - startMs) / 1000)
    report(`  ${seconds} s${load ? ` · ${load.counts.completed} operations` : ''}`)
    timer = clock.setTimer(progressIntervalMs, showProgress)
  }
  let timer = clock.setTimer(progressIntervalMs, showProgress)
  try {
    const { recording, requests } = await fetchProfile(withNodeAccess(platform, found), {
      healthUrl: healthUrl(spec),
      token,
      tool,
      durationMs,
      signal,
    })
    const operations = load?.counts.completed ?? 0
    const seconds = durationMs / 1000
    // A follower or a controller does work for the load's operations without serving their requests, so its
    // costs are reported per operation.
    if (2 * requests < operations) return { recording, work: { count: operations, unit: 'operation' } }
    const isServing = operations > 0 || requests >= requestRateMin * seconds
    return {
      recording,
      work: isServing ? { count: requests, unit: 'request' } : { count: seconds, unit: 'second' },
    }
  } finally {
    timer.cancel()
    await load?.stop().catch((error) => report(`cannot delete the load's data: ${messageOf(error)}`, '!'))
    if (load?.counts.failed) report(`${load.counts.failed} operations failed: ${load.counts.lastError}`, '!')
  }
}

function parseTime(text: string): number {
  const timeMs = parseDurationFlag(text)
  if (timeMs < 1000 || timeMs > durationMsMax) throw new InvalidArgumentError('expected 1s to 5m.')
  return timeMs
}
