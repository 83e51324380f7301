/**
 * Finds and signals the pods of a node from its directory, so that neither a kubelet nor the API is needed.
 */
import { sleep } from '../../lib/platform/clock.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { StoredSandbox } from '../network/cni-network.ts'
import {
  readContainer,
  type StoredContainer,
  type StoredProcess,
} from '../runtime/oci/container-directory.ts'
import { isShimAlive } from '../runtime/oci/shim-process.ts'
import { readState } from './state-files.ts'

export type { StoredContainer }
export { writeHeldPods } from './held-pods.ts'

type Host = Pick<Platform, 'clock' | 'files' | 'processes'>

export interface StoredPod {
  readonly uid: string
  readonly createdAtMs: number
  readonly namespace: string
  readonly name: string
  /** The pod's IPs. Empty if it uses the node's network, or has no network yet. */
  readonly addresses: readonly string[]
  /** The pod's network namespace, if the pod has addresses. */
  readonly networkPath: string
  /** Only the running containers. */
  readonly containers: readonly (StoredProcess & { readonly directory: string })[]
}

const signalTimeoutMs = 30_000
const pollMs = 5

/** One entry for each sandbox, oldest first. */
export function readStoredPods(
  { files, processes }: Omit<Host, 'clock'>,
  rootDir: string,
): readonly StoredPod[] {
  const pathsIn = (path: string) =>
    files.exists(path) ? files.list(path).map((name) => `${path}/${name}`) : []
  const containers = pathsIn(`${rootDir}/containers`)
    .map((path) => readContainer(files, path))
    .filter(isDefined)
  return pathsIn(`${rootDir}/sandboxes`)
    .map((path) => (path.endsWith('.json') ? readState<StoredSandbox>(files, path) : undefined))
    .filter(isDefined)
    .sort((one, other) => one.createdAtMs - other.createdAtMs)
    .map(({ request, createdAtMs, ip, otherIp = '' }) => ({
      uid: request.podUid,
      createdAtMs,
      namespace: request.podNamespace,
      name: request.podName,
      addresses: [ip, otherIp].filter((address) => address !== ''),
      networkPath: `${rootDir}/sandboxes/${request.id}.net`,
      containers: containers
        .map(({ record, process }) =>
          process && record.owner.sandboxId === request.id
            ? { ...process, directory: `${rootDir}/containers/${record.id}` }
            : undefined,
        )
        .filter(isDefined)
        .filter(({ pid, pidStartTicks }) => processes.find(pid)?.startTicks === pidStartTicks),
    }))
}

/**
 * Signals every process of the pods' containers, and waits for the effect. Unlike the cgroup freezer, this
 * works without a delegated cgroup, and a stopped container can still be killed under cgroup v1.
 * @throws Error if a process does not react
 */
export async function signalPods(
  host: Host,
  pods: readonly StoredPod[],
  signal: 'SIGSTOP' | 'SIGCONT' | 'SIGKILL',
): Promise<void> {
  const { clock, processes } = host
  const containers = pods.flatMap((pod) => pod.containers)
  if (containers.length === 0) return
  for (const { directory } of containers) markFrozen(host, directory, signal === 'SIGSTOP')
  // Parents are stopped first and continued last, so that a shell never sees its child stopped and treats it
  // as a suspended job.
  if (signal === 'SIGCONT') {
    for (const pid of processesOf(host, containers).toReversed()) processes.kill(pid, signal)
    return
  }
  const deadlineMs = clock.monotonicMs() + signalTimeoutMs
  const signalled = new Set<number>()
  // State D counts as stopped: a process that waits for its disk stops before it runs its own code again.
  const hasStopped = (pid: number) =>
    signal === 'SIGSTOP' && signalled.has(pid) && /[TtD]/.test(processes.find(pid)?.state ?? 'T')
  for (;;) {
    const left = processesOf(host, containers).filter((pid) => !hasStopped(pid))
    if (left.length === 0) return
    if (clock.monotonicMs() > deadlineMs) throw new Error(`processes ${left.join(' ')} ignore ${signal}`)
    for (const pid of left) if (processes.kill(pid, signal)) signalled.add(pid)
    await sleep(clock, pollMs)
  }
}

/** By pid, the CPU time that each process of the pods has spent in its own code, in ticks of 10 ms. */
export function cpuTicksOf(host: Host, pods: readonly StoredPod[]): ReadonlyMap<number, number> {
  const ticks = new Map<number, number>()
  const containers = pods.flatMap((pod) => pod.containers)
  for (const pid of processesOf(host, containers)) {
    try {
      // The fields after the program's name begin with the third, and `utime` is the 14th; see proc(5).
      const stat = host.files.readText(`/proc/${pid}/stat`)
      ticks.set(pid, Number(stat.slice(stat.lastIndexOf(') ') + 2).split(' ')[11]))
    } catch (error) {
      if (!(error instanceof FilesError)) throw error // otherwise the process has just exited
    }
  }
  return ticks
}

/** The records of all containers of these pods, whether they are starting, running or have ended. */
export function readContainersOf(
  files: Host['files'],
  rootDir: string,
  uids: readonly string[],
): readonly StoredContainer[] {
  const directory = `${rootDir}/containers`
  return (files.exists(directory) ? files.list(directory) : [])
    .map((id) => readContainer(files, `${directory}/${id}`))
    .filter(isDefined)
    .filter(({ record }) => uids.includes(record.owner.podUid))
}

/** Counts a power loss, which changes the boot id that the node's next kubelet sees. See `own-state.ts`. */
export function recordPowerLoss(files: Host['files'], rootDir: string): void {
  if (files.exists(rootDir)) files.write(`${rootDir}/power-losses`, '.', { append: true })
}

export function powerLossesOf(files: Host['files'], rootDir: string): number {
  return files.stat(`${rootDir}/power-losses`)?.sizeBytes ?? 0
}

/** Whether `signalPods` has stopped the container in `directory`, whose init process is `pid`. */
export function isFrozen({ files, processes }: Omit<Host, 'clock'>, directory: string, pid: number): boolean {
  return files.exists(`${directory}/frozen`) && /[Tt]/.test(processes.find(pid)?.state ?? '')
}

function markFrozen({ files }: Host, directory: string, isMarked: boolean): void {
  const marker = `${directory}/frozen`
  if (isMarked && files.exists(directory)) return files.write(marker, '')
  try {
    if (files.exists(marker)) files.remove(marker)
  } catch (error) {
    // Ignore the error, because a fault must end even on a read-only disk. A leftover marker has no effect on
    // a running container.
    if (!(error instanceof FilesError)) throw error
  }
}

/**
 * The descendants of the shims, which are subreapers, and whatever else is in a container's own PID
 * namespace, such as the commands of `kubectl exec`. Oldest first.
 */
function processesOf({ files, processes }: Host, containers: readonly StoredProcess[]): readonly number[] {
  const table = files
    .list('/proc')
    .map((name) => {
      const pid = Number(name)
      const startTicks = pid > 0 ? processes.find(pid)?.startTicks : undefined
      if (startTicks === undefined) return undefined
      try {
        const parent = Number(/^PPid:\s*(\d+)/m.exec(files.readText(`/proc/${pid}/status`))?.[1])
        return { pid, startTicks, parent, namespace: files.readLink(`/proc/${pid}/ns/pid`) }
      } catch {
        return undefined // it has exited, or belongs to another user
      }
    })
    .filter(isDefined)
  const inits = table.filter(({ pid, startTicks }) =>
    containers.some((one) => one.pid === pid && one.pidStartTicks === startTicks),
  )
  const namespaces = new Set(inits.map(({ namespace }) => namespace))
  namespaces.delete(files.readLink('/proc/self/ns/pid'))
  const shims = containers.filter((one) => isShimAlive(processes, one)).map(({ shimPid }) => shimPid)
  const found = new Set(inits)
  for (const one of table) if (namespaces.has(one.namespace) || shims.includes(one.parent)) found.add(one)
  for (const { pid } of found) for (const one of table) if (one.parent === pid) found.add(one)
  return [...found]
    .sort((one, other) => one.startTicks - other.startTicks || one.pid - other.pid)
    .map(({ pid }) => pid)
}
