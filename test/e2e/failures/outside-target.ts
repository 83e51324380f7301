/**
 * The `InjectionTarget` of a running cluster whose pauses, disk faults and resource limits come from outside,
 * so that the supervisor has to notice them by itself. The supervisor applies all other faults.
 */
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import type { InjectionTarget } from '../../../lib/faults/target.ts'
import { defined } from '../../../lib/platform/assert.ts'
import { type E2eCluster, testTimeoutMs } from '../cluster.ts'

export function outsideTarget(cluster: E2eCluster, supervisor: InjectionTarget): InjectionTarget {
  const { processes } = cluster.platform
  return {
    resolve: (name) => supervisor.resolve(name),
    inject: async (fault) => {
      const { kind, target: name } = fault
      const pid = defined(cluster.pids().get(name), `the pid of ${name}`)
      const isSame = () => cluster.pids().get(name) === pid
      if (kind === 'kill' && (name === 'supervisor' || name === 'watchdog')) {
        processes.kill(pid, 'SIGKILL')
        return async () => {
          await cluster.waitFor(`a new ${name}`, testTimeoutMs, async () => !isSame())
        }
      }
      if (kind === 'pause') {
        processes.kill(pid, 'SIGSTOP')
        return async () => {
          if (isSame()) processes.kill(pid, 'SIGCONT')
        }
      }
      if (kind === 'hung-writes' || kind === 'full-disk') {
        const flag = `${cluster.dir}/run/${kind}.${pid}`
        writeFileSync(flag, '')
        return async () => rmSync(flag)
      }
      if (kind === 'no-descriptors') {
        const prlimit = (...args: readonly string[]) =>
          String(execFileSync('prlimit', [`--pid=${pid}`, ...args])).trim()
        const before = prlimit('--nofile', '--output=SOFT', '--noheadings')
        prlimit('--nofile=3:')
        return async () => {
          if (isSame()) prlimit(`--nofile=${before}:`)
        }
      }
      return supervisor.inject(fault)
    },
  }
}

/** Compiles the library for `hung-writes` and `full-disk`, and returns the value of LD_PRELOAD. */
export function buildDiskFaults({ dir }: E2eCluster, directory: string): string {
  const library = `${directory}/disk-faults.so`
  execFileSync('cc', [
    '-shared',
    '-fPIC',
    `-DFLAGS="${dir}/run"`,
    '-o',
    library,
    'test/e2e/failures/disk-faults.c',
    '-ldl',
  ])
  return library
}
