/** Runs `skedia up --ephemeral` as a child. That cluster removes itself even if its parent is killed. */
import { CliError, describeError } from '../../lib/component/cli-error.ts'
import { defined } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { clusterPaths, readClusterFile } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import { errorFrom } from '../supervisor/control-client.ts'

export interface EphemeralOptions {
  /** The command line that runs `skedia`. */
  readonly skedia: readonly [string, ...string[]]
  /** A directory for this cluster alone, which `stop` removes. */
  readonly dir: string
  /** Further flags of `up`. Paths in them must be absolute. */
  readonly flags: readonly string[]
  readonly signal?: AbortSignal | undefined
}

export interface EphemeralCluster extends FoundCluster {
  stop(): Promise<void>
}

/** A line of `skedia up --json`. */
interface UpEvent {
  readonly type: string
  readonly missing?: readonly string[]
  readonly reasons?: Readonly<Record<string, string>>
  readonly timedOut?: boolean
}

/** The supervisor is killed if it has not removed the cluster within this time. */
const stopTimeoutMs = 30_000

/**
 * Resolves when the cluster is Ready.
 * @throws CliError with the whole reason in its message, after removing the cluster
 */
export async function startEphemeralCluster(
  { clock, files, processes }: Pick<Platform, 'clock' | 'files' | 'processes'>,
  { skedia: [command, ...leading], dir, flags, signal }: EphemeralOptions,
): Promise<EphemeralCluster> {
  // The caller may delete its working directory, and a process cannot start in a deleted one.
  const commandOf = (...args: readonly string[]) => ({
    command,
    args: [...leading, ...args, `--dir=${dir}`],
    cwd: '/',
  })
  const child = await processes.spawn(commandOf('up', '--ephemeral', '--json', '--quiet', ...flags))
  const stop = async (): Promise<void> => {
    const timer = clock.setTimer(stopTimeoutMs, () => child.kill('SIGKILL'))
    for (const name of ['SIGTERM', 'SIGCONT']) child.kill(name)
    await child.exited
    timer.cancel()
    // The supervisor removes the directory, unless it was killed or failed early.
    if (!files.exists(clusterPaths(dir).clusterFile)) files.removeTree(dir)
    else await processes.run({ ...commandOf('down', '--purge'), timeoutMs: stopTimeoutMs })
  }
  try {
    await untilAborted(untilReady(child), signal)
    return { dir, cluster: defined(readClusterFile(files, dir), 'the file of a running cluster'), stop }
  } catch (error) {
    await stop()
    throw error
  }
}

function untilReady(supervisor: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    const output: string[] = []
    void supervisor.exited.then(({ code, signal }) => {
      const message = [`skedia up exited with ${signal ?? code}`, ...output].join('\n')
      reject(new CliError({ code: 'E_COMPONENT', message }))
    })
    supervisor.onLine = (line, stream) => {
      if (stream !== 'stdout' || !line.startsWith('{')) {
        output.push(line)
        return
      }
      const event: UpEvent = JSON.parse(line)
      if (event.type === 'ready') resolve()
      if (event.type === 'degraded' || event.type === 'error') reject(failureOf(event))
    }
  })
}

function failureOf(event: UpEvent): CliError {
  if (event.type === 'error') {
    const error = errorFrom(event)
    const { code, fixes } = error instanceof CliError ? error : ({ code: 'E_BUG', fixes: [] } as const)
    return new CliError({ code, fixes, message: describeError(error) })
  }
  const { missing = [], reasons = {}, timedOut } = event
  const causes = missing.map((name) => `${name}: ${reasons[name] ?? 'not ready'}`)
  const message = [...(timedOut ? ['timed out before the cluster was Ready'] : []), ...causes].join('; ')
  return new CliError({ code: timedOut ? 'E_TIMEOUT' : 'E_COMPONENT', message })
}
