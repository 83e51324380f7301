/** `skedia logs [-f] [targets…]`: prints process logs, merged by time. */

import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { clusterPaths, processNamed } from '../../cluster/definition/cluster-file.ts'
import type { FoundCluster } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { lastLines, parseLogLine, renderLogLine } from '../../cluster/supervisor/log-files.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { targetsOf } from '../../cluster/supervisor/roles.ts'
import { isRole } from '../../lib/faults/targets.ts'
import { parseTarget, processesOf } from '../../lib/faults/active/fault-target.ts'
import { processLayoutOf } from '../../cluster/definition/machines.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { outputForm, paint } from '../output/steps.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags, openSelectedCluster } from './cluster-flags.ts'

interface LogsFlags extends ClusterFlags {
  readonly follow?: boolean
  readonly tail: string
  readonly plain?: boolean
  readonly raw?: boolean
}

const pollMs = 200
const colours = ['cyan', 'green', 'yellow', 'red', 'bold', 'dim'] as const

export const logs: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('[targets...]', 'only these: supervisor, a process such as m1, or a role such as leader')
      .option('-f, --follow', 'follow the logs')
      .option('--tail <lines>', 'number of recent lines per process', '100')
      .option('--plain', 'disable colours')
      .option('--raw', 'print the raw JSON lines')
      .action((targets: readonly string[]) =>
        choose((shell) => runLogs(shell, command.opts<LogsFlags>(), targets)),
      )
  },
}

async function runLogs(shell: Shell, flags: LogsFlags, targets: readonly string[]): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const names = await namesOf(platform, found, targets)
  const show = painter(shell, flags, names)
  const tail = Number(flags.tail) || 0
  const positions = new Map<string, number>()
  const first = names.flatMap((name) => {
    const path = pathOf(found, name)
    positions.set(name, platform.files.stat(path)?.sizeBytes ?? 0)
    return lastLines(platform.files, path, tail).map((line) => ({ name, line }))
  })
  for (const { name, line } of inOrder(first)) shell.stdout.write(show(name, line))
  if (!flags.follow) return exitCodes.ok
  const stopping = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) shell.onSignal(signal, () => stopping.abort())
  while (!stopping.signal.aborted) {
    const fresh = names.flatMap((name) =>
      readNewLines(platform, found, name, positions).map((line) => ({ name, line })),
    )
    for (const { name, line } of inOrder(fresh)) shell.stdout.write(show(name, line))
    await sleep(platform.clock, pollMs, stopping.signal).catch(() => {}) // aborted by Ctrl-C
  }
  return exitCodes.ok
}

async function namesOf(
  platform: Platform,
  found: FoundCluster,
  targets: readonly string[],
): Promise<readonly string[]> {
  const { cluster } = found
  if (targets.length === 0) return cluster.processes.map((spec) => spec.name)
  const control = targets.some(isRole) ? requireControl(platform, found) : undefined
  const status = await control?.status().finally(() => control.close())
  return targetsOf(cluster, status, 'show the log of', targets).flatMap((name) => {
    const target = parseTarget(name)
    const [, namespace, pod] = name.split('/')
    if (target.kind === 'pod')
      throw new CliError({
        code: 'E_USAGE',
        message: `${name} is not one of the cluster's own processes`,
        fixes: [{ command: `kubectl logs -n ${namespace} ${pod}` }],
      })
    const own = processesOf(processLayoutOf(cluster), target)
    return own.length > 0 ? own : processNamed(cluster, name).name
  })
}

function pathOf(found: FoundCluster, name: string): string {
  return `${clusterPaths(found.dir).logs}/${name}.log`
}

/** Reads the complete lines added since the last call. */
function readNewLines(
  platform: Platform,
  found: FoundCluster,
  name: string,
  positions: Map<string, number>,
): readonly string[] {
  const path = pathOf(found, name)
  const size = platform.files.stat(path)?.sizeBytes ?? 0
  const known = positions.get(name) ?? 0
  const from = size < known ? 0 : known // the log was rotated
  if (size === from) return []
  const bytes = platform.files.readBytes(path, { position: from, length: size - from })
  const end = bytes.lastIndexOf(10) + 1
  positions.set(name, from + end)
  return new TextDecoder()
    .decode(bytes.subarray(0, end))
    .split('\n')
    .filter((line) => line !== '')
}

/** Sorts by timestamp. A line without one follows the previous line. */
function inOrder(lines: readonly { readonly name: string; readonly line: string }[]) {
  let last = ''
  return lines
    .map((entry, index) => {
      last = parseLogLine(entry.line)?.time || last
      return { ...entry, time: last, index }
    })
    .sort((one, other) => (one.time < other.time ? -1 : one.time > other.time ? 1 : one.index - other.index))
}

function painter(
  shell: Shell,
  flags: LogsFlags,
  names: readonly string[],
): (name: string, line: string) => string {
  if (flags.raw) return (_, line) => `${line}\n`
  const width = Math.max(...names.map((name) => name.length))
  const isColour = outputForm(shell, flags) === 'colour'
  return (name, line) => {
    const label = name.padEnd(width)
    const colour = colours[names.indexOf(name) % colours.length] ?? 'dim'
    return `${isColour ? paint(colour, label) : label}  ${renderLogLine(line)}\n`
  }
}
