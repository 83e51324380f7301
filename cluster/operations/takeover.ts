/**
 * The core of `skedia upgrade`. Processes end with their supervisor, so a new supervisor cannot adopt them.
 * Instead it stops each one under the old supervisor and starts its own, using only control routes that every
 * release has. The old supervisor keeps serving the API endpoint until it has no processes left.
 */
import { sleep } from '../../platform/clock.ts'
import type { Platform } from '../../platform/platform.ts'
import { CliError, describeError } from '../messages/cli-error.ts'
import type { ClusterFile, ProcessKind, ProcessSpec } from '../definition/cluster-file.ts'
import type { ClusterStatus, MemberRow, ProcessRow } from '../supervisor/cluster-status.ts'
import type { ControlClient } from '../supervisor/control-client.ts'
import { version } from '../version.ts'
import { ManagedCluster } from './managed-cluster.ts'

/** Kubernetes' version skew policy: servers before their clients. */
const order: readonly ProcessKind[] = [
  'store',
  'apiserver',
  'controller-manager',
  'scheduler',
  'kubelet',
  'proxy',
  'front',
]
const stopGraceMs = 10_000
const pollMs = 5

/** @throws CliError unless every member and process is healthy */
export function checkUpgrade(status: ClusterStatus, cluster: ClusterFile): void {
  const refusal = (found: string, command: string) =>
    new CliError({
      code: 'E_UPGRADE',
      message: `cannot upgrade cluster ${cluster.name}`,
      found,
      fixes: [{ command }],
    })
  if (cluster.skediaVersion.localeCompare(version, 'en', { numeric: true }) > 0)
    throw refusal(`it runs ${cluster.skediaVersion}, which is newer than this release`, 'skedia --version')
  const unhealthy = [
    ...status.members.filter((row) => !row.healthy),
    ...status.processes.filter((row) => !row.ready),
  ]
  if (unhealthy.length > 0)
    throw refusal(`not healthy: ${unhealthy.map(({ name }) => name).join(' ')}`, 'skedia status')
}

/** Moves all processes, or returns them to the old supervisor after the first failure. @throws CliError */
export async function takeOverProcesses(
  managed: ManagedCluster,
  old: ControlClient,
  onMoved: (name: string) => void,
): Promise<void> {
  const status = await old.status()
  const leaders = [status.leader, ...status.processes.filter((row) => row.leading).map(({ name }) => name)]
  // Leaders go last, so that leadership changes only once.
  const rank = ({ name, kind }: ProcessSpec) => 2 * order.indexOf(kind) + Number(leaders.includes(name))
  const touched: string[] = []
  try {
    for (const { name } of managed.cluster.processes.toSorted((one, other) => rank(one) - rank(other))) {
      await requireHealthy(managed, old, touched)
      touched.push(name)
      const pid = rowOf(await old.status(), name)?.pid
      if (pid) await endProcess(managed.platform, pid, 'SIGTERM')
      await old.act('kill', name)
      await managed.start(name)
      onMoved(name)
    }
  } catch (cause) {
    const outcome = await handBack(managed, old, touched.toReversed())
    throw new CliError({
      code: 'E_UPGRADE',
      message: `the upgrade stopped at ${touched.at(-1) ?? 'its start'}`,
      found: `${describeError(cause)}; ${outcome}`,
      fixes: [{ command: 'skedia status' }],
      cause,
    })
  }
}

/** Signals a process of the cluster and waits until it exits or the grace period ends. */
export async function endProcess({ processes, clock }: Platform, pid: number, signal: string): Promise<void> {
  const deadlineMs = clock.monotonicMs() + stopGraceMs
  processes.kill(pid, signal)
  while (processes.find(pid) && clock.monotonicMs() < deadlineMs) await sleep(clock, pollMs)
}

/** A failure elsewhere must stop the upgrade before it takes down a second process. */
async function requireHealthy(
  managed: ManagedCluster,
  old: ControlClient,
  moved: readonly string[],
): Promise<void> {
  const status = await old.status()
  const failed = managed.supervisor
    .views()
    .find(({ name, pid }) => !(moved.includes(name) ? pid : rowOf(status, name)?.pid))
  if (failed) throw new Error(`${failed.name} is not running`)
}

async function handBack(
  managed: ManagedCluster,
  old: ControlClient,
  names: readonly string[],
): Promise<string> {
  const failed: string[] = []
  for (const name of names) {
    try {
      await managed.supervisor.stopProcess(name)
      await old.act('start', name)
      await managed.waitFor(name, async () => {
        const row = rowOf(await old.status(), name)
        return row && ('ready' in row ? row.ready : row.term !== null)
      })
    } catch {
      failed.push(name)
    }
  }
  return failed.length > 0
    ? `not running under the previous supervisor either: ${failed.join(' ')}`
    : 'the previous supervisor runs all processes again'
}

function rowOf({ members, processes }: ClusterStatus, name: string): MemberRow | ProcessRow | undefined {
  return [...members, ...processes].find((row) => row.name === name)
}
