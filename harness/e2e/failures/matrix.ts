/**
 * Injects single failures into a default cluster, under the progress oracles. Freezes, disk faults and
 * resource limits come from outside, so the supervisor has to notice them by itself.
 */
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import { readClusterFile } from '../../../cluster/definition/cluster-file.ts'
import { resolveTarget } from '../../../cluster/faults/fault-target.ts'
import { ProgressProbe } from '../../../faults/progress/progress-probe.ts'
import { progressTargetOf } from '../../../cluster/faults/probe-targets.ts'
import { describeGap } from '../../../faults/progress/progress-record.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'
import { type ControlClient, requireControl } from '../../../cluster/supervisor/control-client.ts'
import { defined } from '../../../platform/assert.ts'
import { type ProgressVerdict, watchProgress } from '../../../faults/progress/progress-oracle.ts'
import { type E2eCluster, testTimeoutMs } from '../cluster.ts'

/**
 * A target is that of `skedia kill`, `supervisor`, `watchdog`, `follower`, `other follower` or `standby
 * KIND`.
 */
export type Cell =
  | {
      readonly target: string
      readonly fault: 'kill' | 'freeze' | 'cut' | 'hung syncs' | 'hung disk' | 'full disk' | 'no descriptors'
    }
  | {
      readonly target: string
      readonly fault: 'no link to' | 'no link from' | 'no link with'
      readonly peer: string
    }

export interface Limits {
  readonly holdMs: number
  readonly boundMs: number
  /** Runs while the fault still lasts, with the name of its process. */
  readonly during?: (name: string) => Promise<unknown>
}

export function titleOf(cell: Cell): string {
  return `${cell.target}: ${cell.fault}${'peer' in cell ? ` ${cell.peer}` : ''}`
}

/** Compiles the library for `hung disk` and `full disk`, and returns the value of LD_PRELOAD. */
export function buildDiskFaults({ dir }: E2eCluster, directory: string): string {
  const library = `${directory}/disk-faults.so`
  execFileSync('cc', [
    '-shared',
    '-fPIC',
    `-DFLAGS="${dir}/run"`,
    '-o',
    library,
    'harness/e2e/failures/disk-faults.c',
    '-ldl',
  ])
  return library
}

export class FailureMatrix {
  readonly probe: ProgressProbe
  readonly control: ControlClient
  readonly #cluster: E2eCluster

  /** The cluster must be running. Start `probe` before the first cell. */
  constructor(cluster: E2eCluster) {
    const { platform, dir } = cluster
    const found = { dir, cluster: defined(readClusterFile(platform.files, dir), 'cluster.json') }
    this.#cluster = cluster
    this.control = requireControl(platform, found)
    this.probe = new ProgressProbe(platform, progressTargetOf(platform, found))
  }

  async run(cell: Cell, limits: Limits): Promise<ProgressVerdict> {
    const status = await this.untilWhole()
    const name = nameOf(status, cell.target)
    const { clock } = this.#cluster.platform
    const sinceMs = clock.monotonicMs()
    const undo = await this.#inject(cell, name, status)
    try {
      const verdict = await watchProgress({
        ...limits,
        clock,
        sinceMs,
        probe: this.probe,
        status: () => this.control.status(),
      })
      if (verdict.violations.length === 0) await limits.during?.(name)
      return verdict
    } finally {
      await undo()
    }
  }

  /** Waits until every process is ready and all work goes on. */
  async untilWhole(): Promise<ClusterStatus> {
    const cluster = this.#cluster
    const whole = () =>
      cluster.waitFor('the cluster to recover', testTimeoutMs / 3, async () => {
        const status = await this.control.status()
        const leaders = status.processes.filter(({ leading }) => leading)
        const pids = [...cluster.pids().values()]
        const isWatched = cluster.pids().has('watchdog') && new Set(pids).size === pids.length
        // The machine that runs the test may be short of either.
        return (
          status.problems.every(({ code }) => code === 'disk-low' || code === 'cpu-shortage') &&
          status.processes.every(({ ready }) => ready) &&
          status.members.every(({ healthy }) => healthy) &&
          leaders.length === 2 &&
          isWatched &&
          status
        )
      })
    await whole()
    await this.untilWorking()
    // By now the load balancer has checked the apiservers again.
    this.probe.reconnect()
    await this.untilWorking()
    return whole()
  }

  async untilWorking(): Promise<void> {
    const stalled = await this.probe.awaitProgress(
      this.#cluster.platform.clock.monotonicMs(),
      testTimeoutMs / 3,
    )
    if (stalled.length > 0) throw new Error(`without a fault: ${stalled.map(describeGap).join(', ')}`)
  }

  async close(): Promise<void> {
    this.control.close()
    await this.probe.stop()
  }

  /** Returns a function that ends the fault. */
  async #inject(cell: Cell, name: string, status: ClusterStatus): Promise<() => unknown> {
    const { control } = this
    const { processes } = this.#cluster.platform
    const pid = defined(this.#cluster.pids().get(name), `the pid of ${name}`)
    const isSame = () => this.#cluster.pids().get(name) === pid
    switch (cell.fault) {
      case 'kill':
        if (name === 'supervisor' || name === 'watchdog') {
          processes.kill(pid, 'SIGKILL')
          return () => this.#cluster.waitFor(`a new ${name}`, testTimeoutMs, async () => !isSame())
        }
        await control.act('kill', name)
        return () => control.act('start', name)
      case 'freeze':
        processes.kill(pid, 'SIGSTOP')
        return () => isSame() && processes.kill(pid, 'SIGCONT')
      case 'cut':
        await control.act('cut', name)
        return () => control.act('heal', name)
      case 'hung syncs':
        await control.impair({ kind: 'hung-disk', member: name })
        return () => control.clear()
      case 'hung disk':
      case 'full disk': {
        const flag = `${this.#cluster.dir}/run/${cell.fault}.${pid}`
        writeFileSync(flag, '')
        return () => rmSync(flag)
      }
      case 'no descriptors': {
        const prlimit = (...args: readonly string[]) =>
          String(execFileSync('prlimit', [`--pid=${pid}`, ...args])).trim()
        const before = prlimit('--nofile', '--output=SOFT', '--noheadings')
        prlimit('--nofile=3:')
        return () => isSame() && prlimit(`--nofile=${before}:`)
      }
      case 'no link to':
      case 'no link from':
      case 'no link with': {
        const peer = nameOf(status, cell.peer)
        const [to, from] = [
          [name, peer],
          [peer, name],
        ] as const
        const links = { 'no link to': [to], 'no link from': [from], 'no link with': [to, from] }[cell.fault]
        await control.impair({ kind: 'cut', links })
        return () => control.clear()
      }
    }
  }
}

function nameOf(status: ClusterStatus, target: string): string {
  const followers = status.members.filter(({ name }) => name !== status.leader)
  const row =
    followers[['follower', 'other follower'].indexOf(target)] ??
    status.processes.find(({ kind, leading }) => target === `standby ${kind}` && !leading)
  return row?.name ?? resolveTarget(status, 'kill', target)
}
