/**
 * The watchdog of a detached cluster: a child of the supervisor that becomes its successor.
 *
 *     supervisor ── its state, every second ──▶ the watchdog's standard input
 *     the input closes     the supervisor has died: the watchdog adopts its processes; see `take-over.ts`
 *     the input is silent  the watchdog kills a frozen supervisor, which closes the input
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { livenessClock, sleep } from '../../lib/platform/clock.ts'
import { backoffs, deadlinesMs, silencesMs } from '../../lib/platform/timeouts/liveness.ts'
import { watchParent } from '../../lib/platform/node/parent.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import { isBusy } from '../../lib/platform/processes.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { canOpenFiles } from '../../lib/component/descriptors.ts'
import type { Shell } from '../host/shell.ts'
import { Journal } from '../state/directory/journal.ts'
import { type ControlFile, readControlFile } from '../state/directory/control-file.ts'
import { watchdogName } from '../host/orphans.ts'
import { SupervisedProcess } from '../host/supervised-process.ts'
import type { Supervisor, SupervisorState } from './supervisor.ts'

/** One heartbeat. */
export interface Predecessor extends SupervisorState {
  readonly control: ControlFile
}

interface WatchdogOptions {
  readonly platform: Platform
  readonly shell: Shell
  readonly dir: string
  readonly onNote: (note: string) => void
}

/** How long a supervisor may compute, or wait for its disk, without a heartbeat. */
const busyMaxMs = 30_000

/** The supervisor's side. Close it before the cluster stops. */
export async function keepWatchdog(
  { platform, shell, dir, onNote }: WatchdogOptions,
  supervisor: Supervisor,
): Promise<Component> {
  const { clock, processes } = platform
  const paths = clusterPaths(dir)
  const watchdog = new SupervisedProcess({
    name: watchdogName,
    kind: watchdogName,
    commandLine: () => ({
      command: shell.nodePath,
      args: [shell.entry, 'up', '--watchdog', '--background', '--json', '--dir', dir],
    }),
    env: Object.fromEntries(Object.entries(shell.env).map(([name, value = '']) => [name, value])),
    logFile: `${paths.logs}/supervisor.log`,
    clock,
    processes,
    onChange: () => supervisor.record(),
    onUnexpectedExit: (reason, restartMs) =>
      onNote(`the watchdog exited (${reason}); restarting in ${restartMs} ms`),
  })
  const control = readControlFile(platform, paths.control)
  const inform = () => watchdog.send(`${JSON.stringify({ ...supervisor.state(), control })}\n`)
  const beat = (): void => {
    // Without a free file descriptor, the load balancer accepts no connection.
    if (canOpenFiles(platform)) inform()
    timer = livenessClock(clock).setTimer(silencesMs.watches, beat)
  }
  let timer = livenessClock(clock).setTimer(silencesMs.watches, beat)
  supervisor.watchdog = { view: () => watchdog.view(), inform }
  await watchdog.start()
  return {
    close: () => {
      timer.cancel()
      return watchdog.kill()
    },
  }
}

/** The watchdog's side. Returns when the supervisor has exited, with its state if it is to be replaced. */
export async function awaitSupervisorExit(options: WatchdogOptions): Promise<Predecessor | undefined> {
  const { platform, shell, dir } = options
  let heartbeat = 'null'
  const parsed = () => trusted<Predecessor | null>(JSON.parse(heartbeat))
  let cancel = (): void => {}
  await new Promise<void>((resolve) =>
    watchParent(resolve, (line) => {
      heartbeat = line
      cancel()
      cancel = killWhenFrozen(options, () => parsed()?.control)
    }),
  )
  cancel()
  const predecessor = parsed()
  const path = clusterPaths(dir).control
  while (predecessor && readControlFile(platform, path)?.pid === predecessor.control.pid)
    await sleep(platform.clock, backoffs.urgent.baseMs)
  // systemd and an upgrade each start a successor themselves.
  const isVacant =
    platform.files.exists(path) &&
    readControlFile(platform, path) === undefined &&
    !shell.env['SKEDIA_SERVICE'] &&
    !new Journal(platform, dir).entries().some(({ intent }) => intent.kind === 'upgrade')
  return isVacant ? (predecessor ?? undefined) : undefined
}

/**
 * A supervisor that is not stopped gets longer, and longer still if it is busy. A recovery, which rewrites
 * the whole store, may keep it busy for any time. Silence is counted in checks, because the whole machine may
 * have been suspended.
 * @returns a function that cancels it
 */
function killWhenFrozen(
  { platform, dir, onNote }: WatchdogOptions,
  controlOf: () => ControlFile | undefined,
): () => void {
  const { processes } = platform
  const clock = stretched(livenessClock(platform.clock))
  const isRecovering = () =>
    new Journal(platform, dir).entries().some(({ intent }) => intent.kind === 'rebuild')
  const check = (silentMs: number, wasStopped: boolean): void => {
    const { pid = 0, startTicks } = controlOf() ?? {}
    const found = processes.find(pid)
    if (found === undefined || found.startTicks !== startTicks) return
    const isStopped = found.state === 'T'
    const isLate = silentMs >= (isBusy(found) ? busyMaxMs : deadlinesMs.request)
    if (isStopped ? wasStopped : isLate && !(isBusy(found) && isRecovering())) {
      processes.kill(pid, 'SIGKILL')
      onNote(`killed the supervisor (pid ${pid}), which ${isStopped ? 'was frozen' : 'had stopped working'}`)
    } else timer = clock.setTimer(silencesMs.requests, () => check(silentMs + silencesMs.requests, isStopped))
  }
  let timer = clock.setTimer(silencesMs.watches + deadlinesMs.ping, () => check(0, false))
  return () => timer.cancel()
}
