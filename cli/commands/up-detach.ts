/**
 * `skedia up --detach`: starts the supervisor in its own session and relays its progress until the cluster is
 * Ready. Progress is read from `logs/supervisor.log`, so no pipe connects the two processes afterwards.
 */

import { CliError, type ErrorCode, exitCodes, type Fix } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { lockClusterDirectory, nameAt, prepareDirectory } from '../../cluster/state/directory/directory.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { StartupStep } from '../../cluster/lifecycle/bring-up.ts'
import { version } from '../../cluster/version.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { createNodeDisk } from '../../lib/platform/node/disk.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ProcessExit } from '../../lib/platform/processes.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { type ReadyEvent, renderBanner } from '../output/banner.ts'
import { type OutputForm, renderNote, renderStep } from '../output/steps.ts'

const pollMs = 15

type DetachPlatform = Pick<Platform, 'clock' | 'files' | 'processes'>

export interface DetachOptions {
  readonly dir: string
  readonly name: string
  readonly form: OutputForm
  readonly isQuiet: boolean
  /** Ctrl-C stops the new supervisor. Otherwise it ends only this command. */
  readonly isInterruptible?: boolean
}

/** @returns the exit code */
export async function detach(shell: Shell, options: DetachOptions): Promise<number> {
  // A whole platform would load TLS, HTTP and a logger before the supervisor can start.
  const platform = {
    clock: createNodeClock(),
    disk: createNodeDisk(),
    files: createNodeFiles(),
    processes: createNodeProcesses(),
  }
  prepareDirectory(platform.files, options.dir)
  lockClusterDirectory(platform, {
    dir: options.dir,
    name: nameAt(platform.files, options.dir) ?? options.name,
  }).release()
  return spawnSupervisor(shell, platform, { ...options, isInterruptible: true }, [
    ...shell.args.filter((arg) => !ownFlags.has(arg)),
    '--no-detach',
  ])
}

/** Runs `skedia ...args` in the background and relays its progress. @returns the exit code */
export async function spawnSupervisor(
  shell: Shell,
  platform: DetachPlatform,
  options: DetachOptions,
  args: readonly string[],
): Promise<number> {
  const log = `${clusterPaths(options.dir).logs}/supervisor.log`
  // The dashboard's token passes through this file.
  platform.files.write(log, '', { append: true, mode: 0o600 })
  platform.files.chmod(log, 0o600)
  const from = platform.files.stat(log)?.sizeBytes ?? 0
  if (options.form !== 'json' && !options.isQuiet) {
    shell.stdout.write(`skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}\n\n`)
  }
  const child = await platform.processes.spawn({
    command: shell.nodePath,
    args: [shell.entry, ...args, '--background', '--json'],
    dieWithParent: false,
    output: { file: log },
  })
  // The supervisor has a session of its own, so the terminal's signal does not reach it.
  const interruption = new AbortController()
  const stopListening = shell.onSignal('SIGINT', () => {
    if (options.isInterruptible) child.kill('SIGTERM')
    interruption.abort()
  })
  try {
    return await follow(shell, platform, options, {
      path: log,
      from,
      exited: child.exited,
      signal: interruption.signal,
    })
  } catch (error) {
    if (!interruption.signal.aborted) {
      // A new supervisor reports its error just before it exits, and a failed `up` must leave no process.
      if (options.isInterruptible)
        await Promise.race([child.exited, sleep(platform.clock, deadlinesMs.request)])
      throw error
    }
    if (options.isInterruptible) await child.exited
    throw interrupted(options)
  } finally {
    stopListening()
  }
}

/** Not passed to the supervisor. */
const ownFlags = new Set(['--detach', '--json', '--plain', '--no-color', '-q', '--quiet'])

async function follow(
  shell: Shell,
  platform: DetachPlatform,
  options: DetachOptions,
  log: {
    readonly path: string
    readonly from: number
    readonly exited: Promise<ProcessExit>
    readonly signal: AbortSignal
  },
): Promise<number> {
  let position = log.from
  let hasEnded = false
  void log.exited.then(() => {
    hasEnded = true
  })
  let rest = ''
  for (;;) {
    const isLast = hasEnded
    const size = platform.files.stat(log.path)?.sizeBytes ?? 0
    if (size > position) {
      rest += new TextDecoder().decode(
        platform.files.readBytes(log.path, { position, length: size - position }),
      )
      position = size
    }
    const lines = rest.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) {
      const code = printLogLine(shell, options, line)
      if (code !== undefined) return code
    }
    if (isLast) throw supervisorEnded(options, log.path)
    await sleep(platform.clock, pollMs, log.signal)
  }
}

/** One line of the supervisor's log. */
type SupervisorEvent =
  | ({ readonly type: 'step' } & StartupStep)
  | { readonly type: 'note'; readonly note: string }
  | ReadyEvent
  | {
      readonly type: 'error'
      readonly code: ErrorCode
      readonly message: string
      readonly found?: string
      readonly fix: readonly Fix[]
    }
  | { readonly type: 'stopped' }

/** Prints one line. Returns the exit code if startup has finished. */
function printLogLine(shell: Shell, options: DetachOptions, line: string): number | undefined {
  const event = parse(line)
  if (event === undefined) {
    shell.stderr.write(`${line}\n`)
    return undefined
  }
  const write = (text: string) => {
    if (!options.isQuiet) shell.stdout.write(options.form === 'json' ? `${line}\n` : text)
  }
  switch (event.type) {
    case 'step':
      write(renderStep(options.form, event))
      return undefined
    case 'note':
      write(renderNote(options.form, event.note))
      return undefined
    case 'ready':
    case 'degraded':
      shell.stdout.write(renderBanner(options.form, event, shell.program))
      // systemd would stop a degraded cluster, although its other machines may still be booting. The unit
      // cannot ignore the exit code, because systemd would then ignore a crash of the supervisor too.
      if (shell.env['SKEDIA_SERVICE']) return exitCodes.ok
      return event.type === 'ready' ? exitCodes.ok : event.timedOut ? exitCodes.timedOut : exitCodes.failed
    case 'error':
      throw new CliError({ code: event.code, message: event.message, found: event.found, fixes: event.fix })
    case 'stopped':
      return undefined
  }
}

/** Undefined if the line is not an event. Skedia wrote it, so its fields are not validated. */
function parse(line: string): SupervisorEvent | undefined {
  try {
    const parsed: unknown = JSON.parse(line)
    if (typeof parsed !== 'object' || parsed === null || !('type' in parsed)) return undefined
    return parsed as SupervisorEvent
  } catch {
    return undefined
  }
}

function supervisorEnded(options: DetachOptions, log: string): CliError {
  return new CliError({
    code: 'E_NOT_READY',
    message: `cluster ${options.name} did not start`,
    found: 'its supervisor exited during startup',
    fixes: [
      { command: `tail ${quoted(log)}`, why: 'see why it exited; the command is safe to repeat' },
      { command: 'skedia status' },
    ],
  })
}

function interrupted({ name, isInterruptible }: DetachOptions): CliError {
  return new CliError({
    code: 'E_NOT_READY',
    exitCode: exitCodes.interrupted,
    ...(isInterruptible
      ? {
          message: `stopped cluster ${name} before it was Ready`,
          found: 'its data is kept, and the command is safe to repeat',
        }
      : {
          message: 'stopped waiting',
          found: 'the operation continues in the background',
          fixes: [{ command: 'skedia status' }],
        }),
  })
}
