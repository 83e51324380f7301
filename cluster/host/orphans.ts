/**
 * Kills the orphans of a crashed supervisor before the next start, so that two processes never share a data
 * directory. Children normally exit when their standard input closes, but not immediately, and not while
 * paused. Containers are left for the kubelet to adopt.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { stretchMs } from '../../lib/platform/timeouts/slowdown.ts'
import { CliError } from '../../lib/component/cli-error.ts'

/** An entry of `run/processes.json`. */
export interface RecordedChild {
  readonly name: string
  readonly pid: number
  readonly startTicks: number
}

export const watchdogName = 'watchdog'

const pollMs = 5
const waitMaxMs = 5_000

/**
 * Records the running children. Those in `known` are not looked up again, as a lookup is slow without
 * `/proc`.
 */
export function recordChildren(
  platform: { readonly files: Files; readonly processes: Processes },
  path: string,
  children: readonly { readonly name: string; readonly pid: number }[],
  known: readonly RecordedChild[] = [],
): readonly RecordedChild[] {
  const recorded = children.flatMap(({ name, pid }) => {
    const found =
      known.find((child) => child.name === name && child.pid === pid) ?? platform.processes.find(pid)
    return found === undefined ? [] : [{ name, pid, startTicks: found.startTicks }]
  })
  platform.files.write(path, `${JSON.stringify(recorded)}\n`, { mode: 0o600 })
  return recorded
}

/** The recorded children that still run. */
export function findChildren(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  path: string,
  isSelected: (child: RecordedChild) => boolean,
): readonly RecordedChild[] {
  return readRecorded(files, path).filter(
    (child) => isSelected(child) && processes.find(child.pid)?.startTicks === child.startTicks,
  )
}

/** Kills the recorded children, waits until they exit, and returns their names. */
export async function killOrphans(
  platform: { readonly files: Files; readonly processes: Processes; readonly clock: Clock },
  path: string,
  isSelected: (child: RecordedChild) => boolean = () => true,
): Promise<readonly string[]> {
  const isAlive = (child: RecordedChild) =>
    platform.processes.find(child.pid)?.startTicks === child.startTicks
  // The watchdog is one of the recorded children, and must not kill itself.
  const alive = findChildren(
    platform,
    path,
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

/**
 * Kills the children of a dead supervisor that a full or read-only disk kept out of its record. They would
 * exit by themselves, but not while paused, and no later command could find them.
 */
export function killUnrecorded(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  path: string,
  children: readonly { readonly pid?: number | undefined }[],
): void {
  const recorded = new Set(readRecorded(files, path).map(({ pid }) => pid))
  for (const { pid } of children) if (pid !== undefined && !recorded.has(pid)) processes.kill(pid, 'SIGKILL')
}

function readRecorded(files: Files, path: string): readonly RecordedChild[] {
  if (!files.exists(path)) return []
  try {
    const parsed: unknown = JSON.parse(files.readText(path))
    return Array.isArray(parsed) ? parsed.filter(isRecordedChild) : []
  } catch {
    return [] // truncated by a crash; the members' own locks still protect their data
  }
}

function isRecordedChild(value: unknown): value is RecordedChild {
  return (
    typeof value === 'object' &&
    value !== null &&
    'name' in value &&
    typeof value.name === 'string' &&
    'pid' in value &&
    typeof value.pid === 'number' &&
    'startTicks' in value &&
    typeof value.startTicks === 'number'
  )
}
