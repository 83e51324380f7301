/** Runs a user's command or function so that it can be killed at any instant. */
import { readdirSync, readFileSync } from 'node:fs'
import type { ClientPlatform } from '../../../lib/client/index.ts'
import { guardService } from '../../../lib/platform/sim/zombie-guard.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { type Clock, livenessClock, type Timer } from '../../../lib/platform/clock.ts'
import { createNodeProcesses } from '../../../lib/platform/node/processes.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import type { SendApiCall } from '../backend.ts'
import { clientOver } from './connection.ts'
import { createControllerContext } from './controller-context.ts'
import type { ControllerContext } from './types.ts'

export interface RunningProgram {
  /** Resolves with how the program failed, or with undefined after exit code 0. */
  readonly exited: Promise<string | undefined>
  kill(): void
  /** Whether the program is using or waiting for a CPU or the disk. Always false without `/proc`. */
  isBusy(): boolean
}

export interface Launch {
  /** `{kubeconfig}` is replaced by the path. */
  readonly command: readonly string[]
  readonly kubeconfigPath: string
  /** Variables in addition to those of this process. */
  readonly environment?: Readonly<Record<string, string>>
  /** A prefix for the command, such as `env`. The wrapper must exec the command that follows it. */
  readonly wrapper?: readonly string[]
}

type Log = (line: string) => void

/** The command gets its own process group, so that children of `go run` or `make` are killed with it. */
export async function startCommand(
  { command, kubeconfigPath, environment = {}, wrapper = [] }: Launch,
  log: Log,
): Promise<RunningProgram> {
  const processes = createNodeProcesses()
  // In a CI pod, client libraries would otherwise prefer the cluster that runs the pod.
  const unset = ['-u', 'KUBERNETES_SERVICE_HOST', '-u', 'KUBERNETES_SERVICE_PORT']
  const variables = Object.entries({ PYTHONUNBUFFERED: '1', ...environment, KUBECONFIG: kubeconfigPath })
  const [program = 'env', ...args] = [
    ...wrapper,
    'env',
    ...unset,
    ...variables.map(([name, value]) => `${name}=${value}`),
    ...command.map((word) => word.replaceAll('{kubeconfig}', kubeconfigPath)),
  ]
  const child = await processes.spawn({ command: program, args, dieWithParent: false })
  child.onLine = (line) => log(line)
  // The watchdog's stdin closes when this process dies, even by SIGKILL.
  const watchdog = await processes.spawn({
    command: 'sh',
    args: ['-c', `read _; kill -s KILL -- -${child.pid}`],
  })
  let isKilled = false
  const kill = (): void => {
    if (isKilled) return
    isKilled = true
    processes.kill(-child.pid, 'SIGKILL')
    watchdog.kill('SIGKILL')
  }
  const exited = child.exited.then(async ({ code, signal }) => {
    kill()
    await watchdog.exited
    if (code === 0) return undefined
    return code === undefined ? `was killed by ${signal}` : `exited with code ${code}`
  })
  return { exited, kill, isBusy: () => isRunnable(String(child.pid)) }
}

/** Looks at all threads of a process and of its descendants. See proc(5). */
function isRunnable(pid: string): boolean {
  try {
    const tasks = readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`)
    return (
      tasks.some((task) => /\) [RD] [^)]*$/.test(readFileSync(`${task}/stat`, 'utf8'))) ||
      tasks.some((task) => readFileSync(`${task}/children`, 'utf8').match(/\d+/g)?.some(isRunnable))
    )
  } catch {
    return false // The process has exited, or this is not Linux.
  }
}

/**
 * Starts a controller that is a function. After `kill`, its requests and sleeps never settle, so its error
 * handlers cannot clean up, as after a real crash.
 */
export function startFunction(
  setUp: (context: ControllerContext) => unknown,
  {
    platform,
    send,
    log,
  }: { readonly platform: ClientPlatform; readonly send: SendApiCall; readonly log: Log },
): RunningProgram {
  const owner = { name: 'controller', isAlive: true, isPaused: false }
  const exit = Promise.withResolvers<string>()
  const timers = new Set<Timer>()
  const setTimer = (clock: Clock, delayMs: number, callback: () => void): Timer => {
    const cancel = (): void => {
      timers.delete(timer)
      timer.cancel()
    }
    const timer = clock.setTimer(delayMs, () => {
      cancel()
      callback()
    })
    timers.add(timer)
    if (!owner.isAlive) cancel()
    return { cancel }
  }
  const guarded = (clock: Clock): Clock => ({
    ...clock,
    setTimer: (delayMs, callback) => setTimer(clock, delayMs, callback),
  })
  const exact = guarded(platform.clock)
  // Use the exact clock for polling too. The event loop is not told when a fault of the controller's
  // connection begins or ends, so skipping idle time must not omit any of the controller's retries.
  const purposes = { exact, polling: exact, liveness: guarded(livenessClock(platform.clock)) }
  const own = { ...platform, clock: { ...exact, purposes } }
  const client = clientOver(own, guardService(owner, { send }).send)
  const end = (reason: string): void => {
    owner.isAlive = false
    for (const timer of timers) timer.cancel()
    void tasks.close()
    exit.resolve(reason)
  }
  const tasks = new TaskGroup((error) => end(`threw "${messageOf(error)}"`))
  tasks.run('set up', async () => {
    await setUp(createControllerContext(own, { client, tasks, log }))
  })
  return { exited: exit.promise, kill: () => end('was killed'), isBusy: () => false }
}
