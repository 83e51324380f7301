/** A running cluster, as operations and background tasks inside its supervisor see it. */
import { messageOf } from '../../platform/assert.ts'
import { sleep } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { TaskGroup } from '../../platform/tasks.ts'
import { CertificateStore } from '../pki/certificate-store.ts'
import { CliError, describeError } from '../messages/cli-error.ts'
import {
  type ClusterFile,
  clusterPaths,
  type ClusterPaths,
  isWorker,
  processNamed,
  writeClusterFile,
} from '../definition/cluster-file.ts'
import { hostPorts, portBlockSize } from '../definition/cluster-plan.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import { certificateStoreOf } from '../machines/machine-client.ts'
import { newerRegistry } from '../machines/registry.ts'
import { busyPorts, holderOf, portInUse } from '../host/ports.ts'
import type { Problem } from '../messages/problem.ts'
import type { Shell } from '../host/shell.ts'
import { memberStatusOf } from '../supervisor/observation.ts'
import { failuresMax } from '../supervisor/readiness.ts'
import { Supervisor } from '../supervisor/supervisor.ts'

const pollMs = 100
const waitTimeoutMs = 60_000

interface ManagedOptions {
  readonly platform: Platform
  readonly shell: Shell
  readonly dir: string
  readonly onNote: (note: string) => void
}

export class ManagedCluster {
  readonly platform: Platform
  readonly shell: Shell
  readonly dir: string
  readonly paths: ClusterPaths
  readonly note: (note: string) => void
  readonly supervisor: Supervisor
  readonly certificates: CertificateStore
  readonly #tasks = new TaskGroup((error, name) => this.note(`${name} failed: ${error.message}`))
  #operation: string | undefined
  #updates: Promise<unknown> = Promise.resolve()

  constructor(options: ManagedOptions, supervisor: Supervisor) {
    this.platform = options.platform
    this.shell = options.shell
    this.dir = options.dir
    this.paths = clusterPaths(options.dir)
    this.note = options.onNote
    this.supervisor = supervisor
    this.certificates = certificateStoreOf(options.platform, options.dir)
  }

  get cluster(): ClusterFile {
    return this.supervisor.cluster
  }

  /** Aborts when the cluster stops. */
  get signal(): AbortSignal {
    return this.#tasks.signal
  }

  get isBusy(): boolean {
    return this.#operation !== undefined
  }

  /** Makes `cluster` the current definition. Removed processes stop; new ones are not started. */
  apply(cluster: ClusterFile): Promise<void> {
    // The registry can change at any time during an operation.
    return this.update(({ registry }) => ({
      ...cluster,
      registry: newerRegistry(cluster.registry, registry),
    }))
  }

  /** Like `apply`. Updates run one at a time, and each sees the result of the previous one. */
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

  /** Runs one operation at a time. @throws CliError if another is in progress */
  async exclusively<T>(name: string, operation: () => Promise<T>): Promise<T> {
    this.signal.throwIfAborted()
    if (this.isBusy)
      throw new CliError({
        code: 'E_OPERATION',
        message: `cannot start ${name}`,
        found: `${this.#operation} is in progress; try again when it has finished`,
      })
    this.#operation = name
    const result = operation().finally(() => {
      this.#operation = undefined
    })
    this.#tasks.run(name, async () => void (await Promise.allSettled([result])))
    return result
  }

  /**
   * Runs `task` now and after each pause. A failure is reported as the given problem until a run succeeds.
   */
  repeat(onFailure: Problem, pauseMs: number, task: () => Promise<void>): void {
    let problems: readonly Problem[] = []
    this.supervisor.addProblemSource(() => problems)
    this.#tasks.run(onFailure.code, async (signal) => {
      for (;;) {
        try {
          await task()
          problems = []
        } catch (error) {
          const fixes = error instanceof CliError && error.fixes.length > 0 ? error.fixes : onFailure.fixes
          problems = [{ ...onFailure, message: `${onFailure.message}: ${describeError(error)}`, fixes }]
        }
        await sleep(this.platform.clock, pauseMs, signal)
      }
    })
  }

  /** Polls until `probe` returns a value. Errors other than CliError are retried. @throws CliError */
  async waitFor<T>(
    what: string,
    probe: () => Promise<T | undefined | false>,
    timeoutMs: number = waitTimeoutMs,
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

  /** Starts a process and waits until it is ready; a member must also know the leader. @throws CliError */
  async start(name: string): Promise<void> {
    const { kind } = processNamed(this.cluster, name)
    await this.supervisor.start((spec) => spec.name === name)
    await this.waitFor(`${name} to become ready`, async () => {
      const one = (await this.supervisor.observe([kind])).find(({ view }) => view.name === name)
      if (one?.view.phase === 'waiting' && one.view.failuresInRow >= failuresMax)
        throw new CliError({
          code: 'E_COMPONENT',
          message: `${name} keeps failing`,
          found: one.lastError ?? one.view.lastExit,
          fixes: [{ command: `skedia logs ${name}` }],
        })
      return one?.health?.ready && (kind !== 'store' || memberStatusOf(one)?.leaderId)
    })
  }

  /** Restarts a process, unless the user has killed or paused it. @throws CliError */
  async restart(name: string): Promise<void> {
    const view = this.supervisor.views().find((one) => one.name === name)
    if (view === undefined || view.isPaused || view.phase === 'down' || view.phase === 'stopped') return
    await this.supervisor.stopProcess(name)
    await this.start(name)
  }

  /** Cancels operations and background tasks, and waits for them. */
  close(): Promise<void> {
    return this.#tasks.close()
  }
}
