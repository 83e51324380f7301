/**
 * The watchdog of a detached cluster: a child of the supervisor that becomes its successor.
 *
 *     supervisor ── its state, every second ──▶ the watchdog's standard input
 *     the input closes     the supervisor has died: the watchdog adopts its processes; see `take-over.ts`
 *     the input is silent  the watchdog kills a frozen supervisor, which closes the input
 */
import { trusted } from '../../lib/api/meta/json.ts'
import type { ActiveFault } from '../../lib/faults/active/active-fault.ts'
import { livenessClock, sleep, type Timer } from '../../lib/platform/clock.ts'
import { backoffs, deadlinesMs, silencesMs } from '../../lib/platform/timeouts/liveness.ts'
import { watchParent } from '../../lib/platform/node/parent.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { isProcessBusy } from '../../lib/platform/processes.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { canOpenFiles } from '../../lib/component/descriptors.ts'
import type { Shell } from '../host/shell.ts'
import { Journal } from '../state/directory/journal.ts'
import { type ControlFile, readControlFile } from '../state/directory/control-file.ts'
import { watchdogName } from '../host/orphans.ts'
import { childLabel } from '../host/ownership.ts'
import { type ProcessView, SupervisedProcess } from '../host/supervised-process.ts'
import { decodeFault, encodeFault, type WireFault } from './wire-fault.ts'

/** What a successor needs in order to continue. */
export interface SupervisorState {
  readonly faults: readonly ActiveFault[]
  readonly views: readonly ProcessView[]
  /** The wall time at which the views' monotonic clock was zero. */
  readonly epochMs: number
  readonly kubeletEnv: Readonly<Record<string, string>> | undefined
}

export interface Predecessor extends SupervisorState {
  readonly control: ControlFile
}

/** One line of the watchdog's input. */
interface Heartbeat extends Omit<Predecessor, 'faults'> {
  /** Absent up to release 0.7.0. */
  readonly faults?: readonly WireFault[]
}

export interface WatchdogOptions {
  readonly platform: Platform
  readonly shell: Shell
  readonly dir: string
  readonly onNote: (note: string) => void
}

/** How long a supervisor may compute, or wait for its disk, without a heartbeat. */
const busyMaxMs = 30_000

/** The supervisor's side. Start it once the control port is open, and close it before the cluster stops. */
export class Watchdog {
  readonly #options: WatchdogOptions
  readonly #state: () => SupervisorState
  readonly #process: SupervisedProcess
  #control: ControlFile | undefined
  #timer: Timer | undefined

  constructor(
    options: WatchdogOptions,
    supervisor: { clusterId: string; state: () => SupervisorState; onChange: () => void },
  ) {
    const { platform, shell, dir, onNote } = options
    this.#options = options
    this.#state = supervisor.state
    this.#process = new SupervisedProcess({
      name: watchdogName,
      kind: watchdogName,
      commandLine: () => ({
        command: shell.nodePath,
        args: [shell.entry, 'up', '--watchdog', '--background', '--json', '--dir', dir],
      }),
      env: Object.fromEntries(Object.entries(shell.env).map(([name, value = '']) => [name, value])),
      logFile: `${clusterPaths(dir).logs}/supervisor.log`,
      label: childLabel(supervisor.clusterId, dir, watchdogName),
      clock: platform.clock,
      processes: platform.processes,
      onChange: supervisor.onChange,
      onUnexpectedExit: (reason, restartMs) =>
        onNote(`the watchdog exited (${reason}); restarting in ${restartMs} ms`),
    })
  }

  start(): Promise<void> {
    const { platform, dir } = this.#options
    this.#control = readControlFile(platform, dir)
    this.#scheduleHeartbeat()
    return this.#process.start()
  }

  view(): ProcessView {
    return this.#process.view()
  }

  /** Sends the supervisor's state at once, if the watchdog runs. */
  inform(): void {
    const state = this.#state()
    const heartbeat = { ...state, faults: state.faults.map(encodeFault), control: this.#control }
    this.#process.send(`${JSON.stringify(heartbeat)}\n`)
  }

  close(): Promise<void> {
    this.#timer?.cancel()
    return this.#process.kill()
  }

  #scheduleHeartbeat(): void {
    const { platform } = this.#options
    this.#timer = livenessClock(platform.clock).setTimer(silencesMs.watches, () => {
      // Without a free file descriptor the load balancer accepts no connection. Sending no heartbeat then
      // makes the watchdog replace this supervisor.
      if (canOpenFiles(platform)) this.inform()
      this.#scheduleHeartbeat()
    })
  }
}

/**
 * The watchdog's side. Returns when the supervisor has exited, with its state if the watchdog must replace
 * it.
 */
export async function awaitSupervisorExit(options: WatchdogOptions): Promise<Predecessor | undefined> {
  const { platform, shell, dir } = options
  let heartbeat: string | undefined
  const parsed = () => (heartbeat === undefined ? undefined : parseHeartbeat(heartbeat))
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
  while (predecessor && readControlFile(platform, dir)?.pid === predecessor.control.pid)
    await sleep(platform.clock, backoffs.urgent.baseMs)
  // systemd and an upgrade each start a successor themselves.
  const isVacant =
    platform.files.exists(clusterPaths(dir).control) &&
    readControlFile(platform, dir) === undefined &&
    !shell.env['SKEDIA_SERVICE'] &&
    !new Journal(platform, dir).entries().some(({ intent }) => intent.kind === 'upgrade')
  return isVacant ? predecessor : undefined
}

export function parseHeartbeat(line: string): Predecessor {
  const { faults = [], ...rest } = trusted<Heartbeat>(JSON.parse(line))
  return { ...rest, faults: faults.map(decodeFault) }
}

/**
 * Kills a silent supervisor: soon if a signal has stopped it, later if it is blocked, and later still if it
 * is busy. A recovery rewrites the whole store, so a busy supervisor is never killed during a recovery.
 * Silence is counted in checks and not read from a clock, because the whole machine may have been suspended.
 * @returns a function that cancels the checks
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
    const isLate = silentMs >= (isProcessBusy(found) ? busyMaxMs : deadlinesMs.request)
    const isBusyRecovering = (): boolean => isProcessBusy(found) && isRecovering()
    const hasFailed = isStopped ? wasStopped : isLate && !isBusyRecovering()
    if (hasFailed) {
      processes.kill(pid, 'SIGKILL')
      onNote(`killed the supervisor (pid ${pid}), which ${isStopped ? 'was frozen' : 'had stopped working'}`)
    } else {
      timer = clock.setTimer(silencesMs.requests, () => check(silentMs + silencesMs.requests, isStopped))
    }
  }
  let timer = clock.setTimer(silencesMs.watches + deadlinesMs.ping, () => check(0, false))
  return () => timer.cancel()
}
