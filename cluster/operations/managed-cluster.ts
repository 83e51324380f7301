/** A running cluster, as operations and background tasks inside its supervisor see it. */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, pollingClock, sleep } from '../../lib/platform/clock.ts'
import { withAnySignal } from '../../lib/platform/async/signals.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { CertificateStore } from '../state/pki/certificate-store.ts'
import { CliError, describeError } from '../../lib/component/cli-error.ts'
import {
  type ClusterFile,
  clusterPaths,
  type ClusterPaths,
  isWorker,
  writeClusterFile,
} from '../definition/cluster-file.ts'
import { hostPorts, portBlockSize } from '../definition/cluster-plan.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import type { ClusterPlatform } from '../host/cluster-platform.ts'
import { certificateStoreOf } from '../machines/machine-client.ts'
import { busyPorts, holderOf, portInUse } from '../host/ports.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import type { Shell } from '../host/shell.ts'
import { Supervisor } from '../supervisor/supervisor.ts'
import { Journal, lockOperations } from '../state/directory/journal.ts'

/** When a simulation skips idle time, background work still runs this often, because certificates age. */
const agingCheckMs = 3_600_000
const pollMs = 100

interface ManagedOptions {
  readonly platform: ClusterPlatform
  readonly shell: Shell
  readonly dir: string
  /** The timeout of the command that starts the supervisor. Later commands give `waitFor` their own. */
  readonly timeoutMs: number
  readonly onNote: (note: string) => void
}

interface Running {
  /** Undefined for background work, which any command may interrupt. */
  readonly command: string | undefined
  readonly controller: AbortController
  readonly ended: Promise<unknown>
}

export class ManagedCluster {
  readonly platform: ClusterPlatform
  readonly shell: Shell
  readonly dir: string
  readonly paths: ClusterPaths
  readonly note: (note: string) => void
  readonly supervisor: Supervisor
  readonly certificates: CertificateStore
  readonly journal: Journal
  readonly #tasks = new TaskGroup((error, name) => this.note(`${name} failed: ${error.message}`))
  readonly #timeoutMs: number
  #operation: Running | undefined
  #updates: Promise<unknown> = Promise.resolve()

  constructor(options: ManagedOptions, supervisor: Supervisor) {
    this.platform = options.platform
    this.shell = options.shell
    this.dir = options.dir
    this.paths = clusterPaths(options.dir)
    this.note = options.onNote
    this.supervisor = supervisor
    this.#timeoutMs = options.timeoutMs
    this.journal = new Journal(options.platform, options.dir)
    this.certificates = certificateStoreOf(options.platform, options.dir)
  }

  get cluster(): ClusterFile {
    return this.supervisor.cluster
  }

  /** @throws Error before this machine's agent has started, so that an operation tries again */
  otherMachines(): NonNullable<Supervisor['remote']> {
    if (this.supervisor.remote) return this.supervisor.remote
    throw new Error('this machine is not connected to the others')
  }

  /** Aborts when the cluster stops. */
  get signal(): AbortSignal {
    return this.#tasks.signal
  }

  get isBusy(): boolean {
    return this.#operation !== undefined
  }

  /**
   * Changes the definition. Removed processes stop; new ones are not started. Updates run one at a time, and
   * each sees the result of the previous one.
   */
  update(change: (current: ClusterFile) => ClusterFile): Promise<void> {
    const result = this.#updates.then(() => this.#write(change(this.cluster)))
    this.#updates = Promise.allSettled([result])
    return result
  }

  /** Resolves when the updates requested so far have ended. */
  async settled(): Promise<void> {
    await this.#updates
  }

  async #write(cluster: ClusterFile): Promise<void> {
    const { files, clock } = this.platform
    const isNew = (name: string) => !this.cluster.processes.some((spec) => spec.name === name)
    const [busy] = await busyPorts(
      this.platform,
      hostPorts(cluster).filter(({ name }) => isNew(name)),
    )
    if (busy)
      throw portInUse(
        { ...busy, holder: await holderOf(this.platform.processes, busy.port) },
        cluster.basePort + portBlockSize,
      )
    if (!isWorker(cluster)) await this.certificates.ensure(cluster, clock.wallMs())
    writeConfiguration(files, { cluster, dir: this.dir })
    writeClusterFile(files, this.dir, cluster)
    await this.supervisor.reconfigure(cluster)
  }

  /** Runs one command at a time, and interrupts background work for it. @throws CliError if another runs */
  async exclusively<T>(command: string, run: (signal: AbortSignal) => Promise<T>): Promise<T> {
    while (this.#operation && this.#operation.command === undefined) {
      this.#operation.controller.abort(new Error(`${command} interrupted it`))
      await this.#operation.ended
    }
    const result = this.#start(command, run)
    if (result) return result
    throw new CliError({
      code: 'E_OPERATION',
      message: `cannot start ${command}`,
      found: `${this.#operation?.command ?? 'skedia upgrade'} is in progress; try again when it has finished`,
      fixes: [{ command: 'skedia status' }],
    })
  }

  /** Like `exclusively`, but does nothing while a command runs, and ends quietly if one interrupts it. */
  async inBackground(run: (signal: AbortSignal) => Promise<void>): Promise<void> {
    await this.#start(undefined, (signal) =>
      run(signal).catch((error: unknown) => {
        if (!signal.aborted) throw error
      }),
    )
  }

  /** Undefined if this or another supervisor runs an operation. */
  #start<T>(command: string | undefined, run: (signal: AbortSignal) => Promise<T>): Promise<T> | undefined {
    this.signal.throwIfAborted()
    const lock = this.isBusy ? undefined : lockOperations(this.platform, this.dir)
    if (lock === undefined) return undefined
    const controller = new AbortController()
    const result = withAnySignal([this.signal, controller.signal], run).finally(() => {
      this.#operation = undefined
      lock.release()
      return this.supervisor.startReleased()
    })
    const ended = Promise.allSettled([result])
    this.#operation = { command, controller, ended }
    this.#tasks.run(command ?? 'operations', async () => {
      await ended
    })
    return result
  }

  /** Runs `task` once in the background, and reports its failure. */
  runTask(name: string, task: (signal: AbortSignal) => Promise<void>): void {
    this.#tasks.run(name, task)
  }

  /**
   * Runs `task` now and after each pause. A failure is reported as the given problem until a run succeeds.
   */
  repeat(
    onFailure: ReportedProblem | (() => ReportedProblem),
    pauseMs: number,
    task: () => Promise<void>,
    clock: Clock = pollingClock(this.platform.clock, agingCheckMs),
  ): void {
    let problems: readonly ReportedProblem[] = []
    this.supervisor.addProblemSource(() => problems)
    this.#tasks.run('background work', async (signal) => {
      for (;;) {
        try {
          await task()
          problems = []
        } catch (error) {
          const problem = typeof onFailure === 'function' ? onFailure() : onFailure
          const fixes = error instanceof CliError && error.fixes.length > 0 ? error.fixes : problem.fixes
          problems = [{ ...problem, message: `${problem.message}: ${describeError(error)}`, fixes }]
        }
        await sleep(clock, pauseMs, signal)
      }
    })
  }

  /** Polls until `probe` returns a value. Errors other than CliError are retried. @throws CliError */
  async waitFor<T>(
    what: string,
    probe: () => Promise<T | undefined | false>,
    timeoutMs: number = this.#timeoutMs,
  ): Promise<T> {
    const { clock } = this.platform
    const deadlineMs = clock.monotonicMs() + timeoutMs
    let found: string | undefined
    while (clock.monotonicMs() < deadlineMs) {
      try {
        const result = await probe()
        if (result !== undefined && result !== false) return result
      } catch (error) {
        if (error instanceof CliError) throw error
        found = messageOf(error)
      }
      await sleep(clock, pollMs, this.signal)
    }
    throw new CliError({
      code: 'E_TIMEOUT',
      message: `timed out after ${timeoutMs / 1000} s waiting for ${what}`,
      found,
      fixes: [{ command: 'skedia status' }],
    })
  }

  /** Cancels operations and background tasks, and waits for them. */
  close(): Promise<void> {
    return this.#tasks.close()
  }
}

/** Tells systemd which process is the service's main one. */
export function writePidFile({ platform, shell, paths }: ManagedCluster): void {
  if (shell.env['SKEDIA_SERVICE']) platform.files.write(paths.pidFile, `${platform.processes.pid}\n`)
  else platform.files.remove(paths.pidFile)
  const forSystemd = shell.env['SKEDIA_PID_FILE']
  if (forSystemd) platform.files.write(forSystemd, `${platform.processes.pid}\n`)
}
