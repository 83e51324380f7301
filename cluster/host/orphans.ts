/**
 * Kills the orphans of a crashed supervisor before the next start, so that two processes never share a data
 * directory. Children normally exit when their standard input closes, but not immediately, and not while
 * paused. Containers are left for the kubelet to adopt.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import {
  findLabelledChildren,
  ownsRecordedProcesses,
  readRunningChildren,
  type RecordedChild,
} from './ownership.ts'

export const watchdogName = 'watchdog'

const pollMs = 5
const waitMaxMs = 5_000

/**
 * Records the running children. Those in `known` are not looked up again, because a lookup is slow without
 * `/proc`.
 */
export function recordChildren(
  platform: { readonly files: Files; readonly processes: Processes },
  path: string,
  children: readonly { readonly name: string; readonly pid: number }[],
  known: readonly RecordedChild[] = [],
): readonly RecordedChild[] {
  const recorded = children
    .map(({ name, pid }) => {
      const found =
        known.find((child) => child.name === name && child.pid === pid) ?? platform.processes.find(pid)
      return found === undefined ? undefined : { name, pid, startTicks: found.startTicks }
    })
    .filter(isDefined)
  platform.files.write(path, `${JSON.stringify(recorded)}\n`, { mode: 0o600 })
  return recorded
}

/** The recorded children of the cluster in `dir` that still run. */
export function findChildren(
  platform: { readonly files: Files; readonly processes: Processes },
  dir: string,
  isSelected: (child: RecordedChild) => boolean,
): readonly RecordedChild[] {
  return ownsRecordedProcesses(platform.files, dir)
    ? readRunningChildren(platform, dir).filter(isSelected)
    : []
}

/** Kills the children of the cluster in `dir`, waits until they exit, and returns their names. */
export async function killOrphans(
  platform: { readonly files: Files; readonly processes: Processes; readonly clock: Clock },
  dir: string,
  isSelected: (child: RecordedChild) => boolean = () => true,
): Promise<readonly string[]> {
  const isAlive = (child: RecordedChild) =>
    platform.processes.find(child.pid)?.startTicks === child.startTicks
  const recorded = findChildren(platform, dir, () => true)
  const unrecorded = findLabelledChildren(platform, dir).filter(
    ({ pid }) => !recorded.some((one) => one.pid === pid),
  )
  // The watchdog is one of the children, and must not kill itself.
  const alive = [...recorded, ...unrecorded].filter(
    (child) => child.pid !== platform.processes.pid && isSelected(child),
  )
  for (const child of alive) platform.processes.kill(child.pid, 'SIGKILL')
  const startMs = platform.clock.monotonicMs()
  while (alive.some(isAlive)) {
    if (platform.clock.monotonicMs() - startMs > stretchMs(waitMaxMs, platform.clock.slowdown())) {
      const left = alive.filter(isAlive)
      throw new CliError({
        code: 'E_TIMEOUT',
        message: `${left.map((child) => `${child.name} (pid ${child.pid})`).join(', ')} did not exit after SIGKILL`,
        fixes: [
          {
            command: `ps -o pid,stat,wchan -p ${left.map(({ pid }) => pid).join(',')}`,
            why: 'see what blocks it',
          },
        ],
      })
    }
    await sleep(platform.clock, pollMs)
  }
  return alive.map((child) => child.name)
}
