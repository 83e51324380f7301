/** `skedia profile`: a clinic report for one process of a running cluster. See `docs/profiling.md`. */
import { InvalidArgumentError, Option } from 'commander'
import { CliError, exitCodes } from '../../cluster/messages/cli-error.ts'
import { clusterPaths, type ProcessSpec, processNamed } from '../../cluster/definition/cluster-file.ts'
import { healthUrl } from '../../cluster/health/health-client.ts'
import { absolute, type FoundCluster } from '../../cluster/directory/location.ts'
import { startLoad } from '../../cluster/profiling/load.ts'
import { fetchProfile } from '../../cluster/profiling/profile-client.ts'
import { openWorkload } from '../../cluster/profiling/workloads.ts'
import { withNodeAccess } from '../../cluster/rootless/node-tunnel.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { messageOf } from '../../platform/assert.ts'
import { formatTime } from '../../platform/clock.ts'
import { installClinic, writeClinicReport } from '../../platform/node/profiling/clinic.ts'
import {
  type ClinicTool,
  clinicTools,
  durationMsMax,
  type Recording,
} from '../../platform/node/profiling/recorder.ts'
import type { Platform } from '../../platform/platform.ts'
import { parseDurationFlag } from '../components/component-flags.ts'
import { integer } from '../integer-flag.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openCluster } from './cluster-flags.ts'

interface ProfileFlags extends ClusterFlags {
  readonly tool: ClinicTool
  readonly time: number
  readonly clients: number
  readonly load: boolean
  readonly out: string
}

interface Session {
  readonly platform: Platform
  readonly found: FoundCluster
  readonly flags: ProfileFlags
  readonly signal: AbortSignal
  /** Prints progress to stderr. Only the path of the report goes to stdout. */
  readonly report: (line: string, mark?: string) => void
}

const progressIntervalMs = 2_000

export const profile: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('[target]', 'the store leader, or a process such as m2, a1, c1, s1 or n1', 'leader')
      .addOption(
        new Option('--tool <name>', 'clinic tool: CPU flame graph, event-loop diagnosis or allocations')
          .choices(clinicTools)
          .default('flame'),
      )
      .addOption(
        new Option('--time <duration>', 'how long to record').argParser(parseTime).default(10_000, '10s'),
      )
      .option('--clients <count>', 'concurrent clients of the built-in load', integer(1, 1000), 20)
      .option('--no-load', 'generate no load, to profile your own workload')
      .option('--out <directory>', 'directory for the report', '.clinic')
      .action((target: string) => choose((shell) => runProfile(shell, target, command.opts<ProfileFlags>())))
  },
}

async function runProfile(shell: Shell, target: string, flags: ProfileFlags): Promise<number> {
  const { platform, found } = openCluster(shell, flags)
  const interrupt = new AbortController()
  const { signal } = interrupt
  const report: Session['report'] = (line, mark = ' ') => shell.stderr.write(` ${mark} ${line}\n`)
  const session = { platform, found, flags, signal, report }
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    shell.onSignal(name, () => (signal.aborted ? shell.exit(exitCodes.interrupted) : interrupt.abort()))
  try {
    // Resolved twice: a wrong target should fail before the install, and the leader can change during it.
    await resolveTarget(session, target)
    const directory = absolute(shell, flags.out)
    platform.files.makeDirectory(directory)
    await installClinic(flags.tool, report, signal)
    const { spec, activeReplica } = await resolveTarget(session, target)
    if (activeReplica !== undefined && activeReplica !== spec.name)
      report(`${spec.name} is on standby and does little work; the leader is ${activeReplica}`, '!')
    const recording = await record(session, spec)
    report('building the report')
    const time = formatTime(platform.clock.wallMs()).replace(/[-:]/g, '')
    shell.stdout.write(`${await writeClinicReport(recording, `${directory}/${spec.name}-${time}`)}\n`)
    return exitCodes.ok
  } catch (cause) {
    if (signal.aborted) return exitCodes.interrupted
    if (cause instanceof CliError) throw cause
    throw new CliError({
      code: 'E_PROFILE',
      message: `cannot profile ${target}`,
      found: messageOf(cause),
      cause,
    })
  }
}

async function resolveTarget(
  { platform, found }: Session,
  target: string,
): Promise<{ readonly spec: ProcessSpec; readonly activeReplica: string | undefined }> {
  const control = requireControl(platform, found)
  const status = await control.status().finally(() => control.close())
  if (target === 'leader' && status.store === 'etcd') throw new Error('the store is an external etcd')
  const name = target === 'leader' ? status.leader : target
  const failure = { message: `cannot profile ${target}`, fixes: [{ command: 'skedia status' }] }
  if (name === null) throw new CliError({ ...failure, code: 'E_NO_LEADER', found: 'the store has no leader' })
  const spec = processNamed(found.cluster, name)
  const isUp =
    status.members.some((row) => row.name === name && row.term !== null) ||
    status.processes.some((row) => row.name === name && row.pid !== null && row.state !== 'paused')
  if (!isUp)
    throw new CliError({ ...failure, code: 'E_NOT_RUNNING', found: `${name} is down or not responding` })
  return { spec, activeReplica: status.processes.find((row) => row.kind === spec.kind && row.leading)?.name }
}

async function record(
  { platform, found, flags, signal, report }: Session,
  spec: ProcessSpec,
): Promise<Recording> {
  const { clock, files } = platform
  const token = files.readText(`${clusterPaths(found.dir).run}/fault-token`)
  const workload = flags.load ? await openWorkload(platform, found, spec) : undefined
  const load = workload && startLoad(clock, workload, flags.clients)
  const activity = workload ? `${flags.clients} clients ${workload.description}` : 'no built-in load'
  report(`recording ${spec.name} for ${flags.time / 1000} s with ${activity}`)
  const startMs = clock.monotonicMs()
  const showProgress = (): void => {
    const seconds = Math.round((clock.monotonicMs() - startMs) / 1000)
    report(`  ${seconds} s${load ? ` · ${load.counts.completed} operations` : ''}`)
    timer = clock.setTimer(progressIntervalMs, showProgress)
  }
  let timer = clock.setTimer(progressIntervalMs, showProgress)
  try {
    const { tool, time: durationMs } = flags
    return await fetchProfile(withNodeAccess(platform, found), {
      healthUrl: healthUrl(spec),
      token,
      tool,
      durationMs,
      signal,
    })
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
