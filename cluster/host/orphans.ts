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
import { clusterPaths, readClusterFile } from '../definition/cluster-file.ts'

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

/** Kills the children of the cluster in `dir`, waits until they exit, and returns their names. */
export async function killOrphans(
  platform: { readonly files: Files; readonly processes: Processes; readonly clock: Clock },
  dir: string,
  isSelected: (child: RecordedChild) => boolean = () => true,
): Promise<readonly string[]> {
  const isAlive = (child: RecordedChild) =>
    platform.processes.find(child.pid)?.startTicks === child.startTicks
  const recorded = findChildren(platform, clusterPaths(dir).children, () => true)
  const unrecorded = findLabelled(platform, dir).filter(({ pid }) => !recorded.some((one) => one.pid === pid))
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

/** A full or read-only disk keeps a child out of the record, so each also carries this label. */
export function childLabel(clusterId: string, dir: string, name: string): string {
  return `${clusterId}:${name}:${dir}`
}

/** A copy of the directory has the same cluster id, and a container may have the same path. */
function findLabelled(
  { files, processes }: { readonly files: Files; readonly processes: Processes },
  dir: string,
): readonly RecordedChild[] {
  const ownId = readClusterId(files, dir)
  if (ownId === undefined) return []
  return (processes.listLabelled?.() ?? [])
    .map(({ pid, label }) => {
      const [id, name = '', ...path] = label.split(':')
      const found = id === ownId && isSameDirectory(files, path.join(':'), dir) && processes.find(pid)
      return found ? { name, pid, startTicks: found.startTicks } : undefined
    })
    .filter(isDefined)
}

function readClusterId(files: Files, dir: string): string | undefined {
  try {
    return readClusterFile(files, dir)?.id
  } catch {
    return undefined // a restore replaces a damaged file, and every other command reports it
  }
}

function isSameDirectory(files: Files, one: string, other: string): boolean {
  try {
    const first = files.stat(clusterPaths(one).run)?.inode
    const second = files.stat(clusterPaths(other).run)?.inode
    return one === other || (first !== undefined && first === second)
  } catch {
    return false // another user's copy
  }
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
