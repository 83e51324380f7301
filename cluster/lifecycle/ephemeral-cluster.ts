/** Runs `skedia up --ephemeral` as a child. That cluster removes itself even if its parent is killed. */
import { defined } from '../../lib/platform/assert.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { ChildProcess } from '../../lib/platform/processes.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'
import { clusterPaths, readClusterFile } from '../definition/cluster-file.ts'
import type { FoundCluster } from '../state/directory/location.ts'

export interface EphemeralOptions {
  /** The command line that runs `skedia`. */
  readonly skedia: readonly [string, ...string[]]
  /** A directory for this cluster alone, which `stop` removes. */
  readonly dir: string
  /** Further flags of `up`. */
  readonly flags: readonly string[]
  readonly signal?: AbortSignal | undefined
  /** Receives each line that `up` prints. */
  readonly onLine?: (line: string) => void
}

export interface EphemeralCluster extends FoundCluster {
  stop(): Promise<void>
}

/** The supervisor is killed if it has not removed the cluster within this time. */
const stopTimeoutMs = 30_000

/** Resolves when the cluster is Ready. @throws Error with the reason, after removing the cluster */
export async function startEphemeralCluster(
  { clock, files, processes }: Pick<Platform, 'clock' | 'files' | 'processes'>,
  { skedia: [command, ...leading], dir, flags, signal, onLine }: EphemeralOptions,
): Promise<EphemeralCluster> {
  const commandOf = (...args: readonly string[]) => ({ command, args: [...leading, ...args, `--dir=${dir}`] })
  const child = await processes.spawn(commandOf('up', '--ephemeral', '--json', '--quiet', ...flags))
  const stop = async (): Promise<void> => {
    const timer = clock.setTimer(stopTimeoutMs, () => child.kill('SIGKILL'))
    child.kill('SIGTERM')
    await child.exited
    timer.cancel()
    // The supervisor removes the directory, unless it was killed or failed early.
    if (!files.exists(clusterPaths(dir).clusterFile)) files.removeTree(dir)
    else await processes.run({ ...commandOf('down', '--purge'), timeoutMs: stopTimeoutMs })
  }
  try {
    await untilAborted(untilReady(child, onLine), signal)
    return { dir, cluster: defined(readClusterFile(files, dir), 'the file of a running cluster'), stop }
  } catch (error) {
    await stop()
    throw error
  }
}

function untilReady(supervisor: ChildProcess, onLine: EphemeralOptions['onLine']): Promise<void> {
  return new Promise((resolve, reject) => {
    let lastLine = 'skedia up exited'
    void supervisor.exited.then(() => reject(new Error(lastLine)))
    supervisor.onLine = (line, stream) => {
      lastLine = line
      onLine?.(line)
      if (stream !== 'stdout' || !line.startsWith('{')) return
      const event: {
        type: string
        message?: string
        found?: string
        missing?: string[]
        reasons?: Record<string, string>
      } = JSON.parse(line)
      const { type, missing = [], reasons = {} } = event
      if (type === 'ready') resolve()
      if (type === 'error') reject(new Error(`${event.message}: ${event.found}`))
      if (type === 'degraded')
        reject(new Error(missing.map((name) => `${name}: ${reasons[name] ?? 'not ready'}`).join('; ')))
    }
  })
}
