/** Injects single failures into a default cluster, one at a time, under the progress oracles. */
import { readClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { progressOptionsOf } from '../../../cluster/observer/faults/probes.ts'
import { supervisorTarget } from '../../../cluster/observer/faults/supervisor-target.ts'
import { type ControlClient, requireControl } from '../../../cluster/supervisor/control-client.ts'
import type { CombinedFailure } from '../../../lib/faults/matrix.ts'
import { Nemesis } from '../../../lib/faults/nemesis.ts'
import { type ProgressVerdict, watchProgress } from '../../../lib/faults/progress/progress-oracle.ts'
import { ProgressProbe } from '../../../lib/faults/progress/progress-probe.ts'
import { assert, defined } from '../../../lib/platform/assert.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { type E2eCluster, testTimeoutMs } from '../cluster.ts'
import { outsideTarget } from './outside-target.ts'

export interface TrialLimits {
  readonly holdMs: number
  readonly boundMs: number
  /**
   * A failure to inject first. The measured failure begins as soon as the processes of this earlier one
   * respond again.
   */
  readonly after?: CombinedFailure
  /** Runs while the fault still lasts, with the name of its process. */
  readonly during?: (name: string) => Promise<unknown>
}

export class FailureTrials {
  readonly probe: ProgressProbe
  readonly control: ControlClient
  readonly #cluster: E2eCluster

  /** The cluster must be running. Start `probe` before the first failure. */
  constructor(cluster: E2eCluster) {
    const { platform, dir } = cluster
    const found = { dir, cluster: defined(readClusterFile(platform.files, dir), 'cluster.json') }
    this.#cluster = cluster
    this.control = requireControl(platform, found)
    this.probe = new ProgressProbe(platform, progressOptionsOf(platform, found))
  }

  async run(failure: CombinedFailure, limits: TrialLimits): Promise<ProgressVerdict> {
    const { probe, control } = this
    const { clock } = this.#cluster.platform
    const nemesis = this.#newNemesis()
    await this.untilWhole()
    if (limits.after) {
      await this.inflict(limits.after, limits.holdMs)
      await this.#cluster.waitFor('the processes to respond', testTimeoutMs / 3, async () => {
        const { processes, members } = await control.status()
        return processes.every(({ ready }) => ready) && members.every(({ term }) => typeof term === 'number')
      })
    }
    return nemesis.during(failure, async (processes) => {
      assert(processes.length === failure.length, `only ${processes} were hit by ${JSON.stringify(failure)}`)
      const sinceMs = defined(nemesis.injections[0], 'a fault').startMs
      const verdict = await watchProgress({
        ...limits,
        clock,
        sinceMs,
        probe,
        status: () => control.status(),
      })
      if (verdict.violations.length === 0) await limits.during?.(`${processes[0]}`)
      return verdict
    })
  }

  /** Holds a failure for `durationMs`, without checking whether the cluster makes progress meanwhile. */
  inflict(failure: CombinedFailure, durationMs: number): Promise<void> {
    return this.#newNemesis().during(failure, () => sleep(this.#cluster.platform.clock, durationMs))
  }

  #newNemesis(): Nemesis {
    const target = outsideTarget(this.#cluster, supervisorTarget(this.control))
    // The status names no leader while the leader is too busy to answer a health probe.
    const resolve = (name: string) =>
      this.#cluster.waitFor(`a process that is ${name}`, testTimeoutMs / 3, async () => {
        const holders = await target.resolve(name)
        return holders.length > 0 ? holders : undefined
      })
    return new Nemesis({ clock: this.#cluster.platform.clock, target: { ...target, resolve } })
  }

  /** Waits until every process is ready and all work goes on. */
  async untilWhole(): Promise<void> {
    const cluster = this.#cluster
    const whole = () =>
      cluster.waitFor('the cluster to recover', testTimeoutMs / 3, async () => {
        const status = await this.control.status()
        const leaders = status.processes.filter(({ leading }) => leading)
        const pids = [...cluster.pids().values()]
        const isWatched = cluster.pids().has('watchdog') && new Set(pids).size === pids.length
        // The machine that runs the test may itself be short of disk space or CPU.
        return (
          status.problems.every(({ code }) => code === 'disk-low' || code === 'cpu-shortage') &&
          status.processes.every(({ ready }) => ready) &&
          status.members.every(({ healthy }) => healthy) &&
          leaders.length === 2 &&
          isWatched
        )
      })
    await whole()
    await this.untilWorking()
    // By now the load balancer has checked the apiservers again.
    this.probe.reconnect()
    await this.untilWorking()
    await whole()
  }

  untilWorking(): Promise<void> {
    return this.probe.requireProgress(testTimeoutMs / 3)
  }

  async close(): Promise<void> {
    this.control.close()
    await this.probe.stop()
  }
}
