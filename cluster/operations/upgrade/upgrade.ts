/**
 * Performs the steps of `upgrade-plan.ts` in the new supervisor, with only control routes that every release
 * has.
 */
import { messageOf, unreachable } from '../../../lib/platform/assert.ts'
import { describeRow } from '../../../lib/faults/active/commands.ts'
import { isPowerLoss } from '../../../lib/faults/active/active-fault.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { componentReplicasOf } from '../../supervisor/roles.ts'
import { describeImpairment } from '../../../lib/faults/impairments/impairment.ts'
import type { ClusterStatus } from '../../supervisor/cluster-status.ts'
import { affecting, obstaclesIn } from '../obstacles.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { StoreClient } from '../../../store/client/index.ts'
import { takeBackup } from '../../state/backup/backup.ts'
import { type ClusterFile, isWorker, readClusterFile } from '../../definition/cluster-file.ts'
import { replan } from '../../definition/cluster-plan.ts'
import { writeConfiguration } from '../../definition/configuration.ts'
import { fileTimestamp } from '../../state/store/member-data.ts'
import { foundedMembership, memberAddressesOf } from '../../state/store/store-members.ts'
import type { ControlClient } from '../../supervisor/control-client.ts'
import { type ManagedCluster, writePidFile } from '../managed-cluster.ts'
import { version } from '../../version.ts'
import type { Upgrade } from '../../state/directory/intent.ts'
import type { JournalProgress } from '../../state/directory/journal.ts'
import type { ClusterOperation } from '../runner.ts'
import { inUpgradeOrder, planUpgrade, type UpgradeFacts, type UpgradeStep } from './upgrade-plan.ts'
import { killOrphans, watchdogName } from '../../host/orphans.ts'

interface Handover {
  readonly managed: ManagedCluster
  readonly old: ControlClient
  /** Set if members run on other machines. */
  readonly store: StoreClient | undefined
  readonly intent: Upgrade
  readonly onMoved: (name: string) => void
}

const stopGraceMs = 10_000
const pollMs = 5

export function upgradeOperation(handover: Handover): ClusterOperation<UpgradeFacts, UpgradeStep> {
  const { managed, old, intent } = handover
  const { supervisor } = managed
  let leaders: readonly string[] | undefined
  return {
    observe: async (timeoutMs) => {
      // Read the definition again, because a supervisor of 0.3.0 accepts `node add` and `member add`
      // meanwhile.
      await supervisor.reconfigure(upgraded(storedCluster(managed), intent))
      const [status, processes, unhealthyMembers] = await Promise.all([
        old.isAlive() ? old.status() : undefined,
        supervisor.observe(),
        findUnhealthyMembers(handover, timeoutMs),
      ])
      leaders ??= [
        status?.leader ?? '',
        ...(status?.processes ?? []).filter((row) => row.leading).map((row) => row.name),
      ]
      return {
        specs: inUpgradeOrder(managed.cluster.processes, leaders),
        old: status,
        processes,
        unhealthyMembers,
        obstacles: affecting(status ? obstaclesIn(managed.cluster, status) : [], [
          ...processes.map(({ view }) => view.name),
          ...unhealthyMembers,
        ]),
      }
    },
    plan: planUpgrade,
    perform: (step) => perform(handover, step),
    undo: (progress) => handBack(handover, progress),
  }
}

export function upgraded(cluster: ClusterFile, { settings }: Upgrade): ClusterFile {
  return replan(cluster, {
    ...settings,
    skediaVersion: version,
    membership: cluster.membership ?? foundedMembership(cluster),
  })
}

export function storedCluster({ platform, dir }: ManagedCluster): ClusterFile {
  const cluster = readClusterFile(platform.files, dir)
  if (cluster === undefined) throw new Error(`${dir}/cluster.json has been deleted`)
  return cluster
}

/**
 * Starts the processes that an interrupted upgrade has left down. Only supervisors of earlier releases need
 * this; a supervisor of this release restarts them itself.
 */
export async function restartReleased(
  old: ControlClient,
  cluster: ClusterFile,
  only?: string,
): Promise<void> {
  const status = await old.status()
  // A machine that has lost power meanwhile stays off.
  const off = obstaclesIn(cluster, {
    ...status,
    faults: status.faults?.filter(({ kind }) => isPowerLoss(kind)) ?? [],
  }).filter(({ isShared }) => isShared)
  const names = only ? [only] : cluster.processes.map(({ name }) => name)
  for (const { name, state } of componentReplicasOf(status))
    if (state === 'down' && names.includes(name) && affecting(off, [name]).length === 0)
      await old.act('start', name)
}

async function findUnhealthyMembers(
  { managed, store }: Handover,
  timeoutMs: number,
): Promise<readonly string[]> {
  if (store === undefined) return []
  const statuses = await store.status({ timeoutMs })
  const leader = statuses.find(({ status }) => status?.role === 'leader')?.status?.id
  const following = statuses
    .map(({ status }) => (leader && status?.leaderId === leader ? status.name : undefined))
    .filter(isDefined)
  return memberAddressesOf(managed.cluster)
    .filter(({ name }) => !following.includes(name))
    .map(({ name }) => name)
}

async function perform({ managed, old, onMoved }: Handover, step: UpgradeStep): Promise<void> {
  const { platform, supervisor } = managed
  switch (step.kind) {
    case 'back-up':
      return backUp(managed)
    case 'prepare':
      await noteEndingFaults(managed, old)
      return prepare(managed)
    case 'release': {
      const { members, processes } = await old.status()
      const pid = [...members, ...processes].find(({ name }) => name === step.process)?.pid
      // Send SIGTERM first, because `kill` would give a leader no time to transfer its leadership.
      if (pid) await endProcess(platform, pid, 'SIGTERM')
      await old.act('kill', step.process)
      return
    }
    case 'start':
    case 'restart':
      return supervisor.start(({ name }) => name === step.process)
    case 'report':
      return onMoved(step.process)
    case 'retire':
      writePidFile(managed)
      // Use SIGKILL, because on SIGTERM the old supervisor would stop the pods.
      if (old.isAlive()) await endProcess(platform, old.supervisorPid, 'SIGKILL')
      // Kill the old watchdog too. It would take over the cluster as soon as the upgrade's journal entry is
      // removed.
      await killOrphans(platform, managed.dir, ({ name }) => name === watchdogName)
      return
    default:
      return unreachable(step)
  }
}

/** Names the injected faults, which end because the new supervisor does not inherit them. */
async function noteEndingFaults(managed: ManagedCluster, old: ControlClient): Promise<void> {
  // The first releases report neither faults nor impairments.
  const status: Partial<ClusterStatus> = await old.status()
  const { faults = [], impairments = [] } = status
  const ending = [...faults.map(describeRow), ...impairments.map(describeImpairment)]
  if (ending.length > 0) managed.note(`the upgrade ends these faults: ${ending.join('; ')}`)
}

async function backUp(managed: ManagedCluster): Promise<void> {
  const { platform, dir, paths } = managed
  const cluster = storedCluster(managed)
  if (isWorker(cluster)) return
  const path = `${paths.backups}/before-${version}-${fileTimestamp(platform.clock.wallMs())}.tar`
  platform.files.makeDirectory(paths.backups, { mode: 0o700 })
  if (!platform.files.exists(path)) await takeBackup(platform, { cluster, dir }, path, { isRunning: true })
  managed.note(`saved a backup of release ${cluster.skediaVersion} as ${path}`)
}

async function prepare(managed: ManagedCluster): Promise<void> {
  const { platform, cluster, certificates } = managed
  const faults = certificates.faults(cluster, platform.clock.wallMs())
  // Outdated certificates are renewed after the handover. A supervisor of release 0.3.0 would issue them
  // again without the machine's group.
  const canWait = cluster.machine !== undefined && faults.every(({ reason }) => reason === 'outdated')
  if (!canWait) await certificates.ensure(cluster, platform.clock.wallMs())
  writeConfiguration(platform.files, managed)
}

/** Signals a process of the cluster and waits until it exits or the grace period ends. */
async function endProcess({ processes, clock }: Platform, pid: number, signal: string): Promise<void> {
  const deadlineMs = clock.monotonicMs() + stopGraceMs
  processes.kill(pid, signal)
  while (processes.find(pid) && clock.monotonicMs() < deadlineMs) await sleep(clock, pollMs)
}

/**
 * Returns the processes to the old supervisor, one at a time and in reverse, so that the cluster stays
 * available.
 */
async function handBack({ managed, old }: Handover, { completed }: JournalProgress): Promise<string> {
  const { supervisor } = managed
  if (completed.length === 0) return 'nothing has changed'
  const failed: string[] = []
  for (const { name } of inUpgradeOrder(managed.cluster.processes, []).toReversed()) {
    const isMoved = supervisor.views().some((view) => view.name === name && view.phase !== 'stopped')
    try {
      await supervisor.stopProcess(name)
      await restartReleased(old, managed.cluster, name)
      if (isMoved) await managed.waitFor(name, () => isServing(old, name))
    } catch (error) {
      managed.note(`cannot hand ${name} back to the old supervisor: ${messageOf(error)}`)
      failed.push(name)
    }
  }
  return failed.length > 0
    ? `not running under the previous supervisor either: ${failed.join(' ')}`
    : 'the previous supervisor runs all processes again'
}

async function isServing(old: ControlClient, name: string): Promise<boolean> {
  const { members, processes } = await old.status()
  return (
    members.some((row) => row.name === name && row.term !== null) ||
    processes.some((row) => row.name === name && row.ready)
  )
}
