/** Starts a supervisor in place of another: a running one for `skedia upgrade`, or one that has died. */
import { sleep } from '../../lib/platform/clock.ts'
import { backoffs } from '../../lib/platform/timeouts/liveness.ts'
import { adoptProcess } from '../../lib/platform/node/process-table.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { raisedSettings } from '../options/settings.ts'
import { lockClusterDirectory } from '../state/directory/directory.ts'
import { findCluster } from '../state/directory/location.ts'
import { openStoreOf } from '../state/store/open-store.ts'
import { CliError, describeError } from '../../lib/component/cli-error.ts'
import { fullDiskError } from '../host/messages/disk-errors.ts'
import { type RunningNetwork, startClusterNetwork } from '../network/cluster-network.ts'
import type { Upgrade } from '../state/directory/intent.ts'
import { Journal, lockOperations, newEntry } from '../state/directory/journal.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { runOperation } from '../operations/runner.ts'
import { openStoreLock } from '../operations/store-lock.ts'
import { restartReleased, storedCluster, upgraded, upgradeOperation } from '../operations/upgrade/upgrade.ts'
import { version } from '../version.ts'
import {
  bringUp,
  type BringUpOptions,
  type RunningCluster,
  StepCounter,
  summarize,
  supervisorOf,
} from './bring-up.ts'
import { requireControl } from '../supervisor/control-client.ts'
import { resumeInBackground, startMaintenance } from './maintenance.ts'
import { findChildren, killOrphans } from '../host/orphans.ts'
import type { RecordedChild } from '../host/ownership.ts'
import { awaitServing } from '../supervisor/readiness.ts'
import { openServices, type Services } from './services.ts'
import type { Predecessor } from '../supervisor/watchdog.ts'

/** @throws CliError; the old supervisor then still runs the cluster */
export async function takeOver(options: BringUpOptions): Promise<RunningCluster> {
  const { platform, shell, dir } = options
  const startMs = platform.clock.monotonicMs()
  const found = findCluster(shell, platform.files, { dir })
  const intent: Upgrade = { kind: 'upgrade', settings: checkUpgrade(found.cluster, options.requested) }
  const cluster = upgraded(found.cluster, intent)
  const standby = { ...options, isStandby: true }
  const network = await startClusterNetwork(standby, cluster)
  const managed = new ManagedCluster(options, supervisorOf(standby, cluster, network))
  const { supervisor } = managed
  const steps = new StepCounter(options, cluster.processes.length + 1, startMs)
  try {
    await handOver(options, managed, intent, (name) => steps.done(name, `runs ${version}`))
  } catch (error) {
    await Promise.all([supervisor.stopNow(), network.close()])
    throw error
  }
  const services = await assumeServices(options, managed, {
    network,
    prepare: async () => {
      supervisor.processFiles.endStandby()
      await managed.update(() => upgraded(storedCluster(managed), intent))
      await supervisor.start(({ name }) => name !== managed.cluster.membership?.joining)
    },
  })
  resumeInBackground(managed)
  startMaintenance(managed)
  steps.done('supervisor', `runs ${version}`)
  const readiness = await awaitServing({ ...options, supervisor })
  return { ...services, ...(await summarize(managed, readiness, startMs)) }
}

/** Adopts the processes of a supervisor that has died. @throws CliError if another has replaced it */
export async function succeed(given: BringUpOptions, predecessor: Predecessor): Promise<RunningCluster> {
  const options = { ...given, formerControl: predecessor.control }
  const { platform, shell, dir, onNote } = options
  const startMs = platform.clock.monotonicMs()
  // An interrupted operation can be continued only from a start at which no process runs, so adopt none of
  // them.
  if (new Journal(platform, dir).entries().length > 0) {
    onNote('the supervisor died during an operation, so its watchdog restarts the cluster')
    return bringUp(options)
  }
  const { cluster } = findCluster(shell, platform.files, { dir })
  const lock = lockClusterDirectory(platform, { dir, name: cluster.name })
  const standby = { ...options, isStandby: true }
  const network = await startClusterNetwork(standby, cluster)
  const managed = new ManagedCluster(options, supervisorOf(standby, cluster, network))
  const { supervisor } = managed
  // The relay to a registry proxy has a new port.
  const hasSameProxy = JSON.stringify(network.kubeletEnv) === JSON.stringify(predecessor.kubeletEnv)
  const isKept = (child: RecordedChild) =>
    predecessor.views.some(
      ({ pid, phase, kind }) =>
        pid === child.pid && phase === 'running' && (kind !== 'kubelet' || hasSameProxy),
    )
  // Adopt only the recorded children. An unrecorded child would soon exit by itself; see `adoption.ts`.
  const children = findChildren(platform, dir, isKept)
  await killOrphans(platform, dir, ({ pid }) => !children.some((child) => child.pid === pid))
  await supervisor.adopt(
    predecessor,
    new Map(children.map(({ name, pid }) => [name, adoptProcess(pid, backoffs.urgent.maxMs)])),
  )
  const services = await assumeServices(options, managed, { network, lock })
  supervisor.processFiles.endStandby()
  onNote(
    `the supervisor (pid ${predecessor.control.pid}) died, and its watchdog adopted ${children.length} processes`,
  )
  resumeInBackground(managed)
  startMaintenance(managed)
  return { ...services, ...(await summarize(managed, { missing: [], timedOut: false }, startMs)) }
}

/** Returns the settings after the upgrade. @throws CliError */
export function checkUpgrade(
  cluster: ClusterFile,
  requested: Parameters<typeof raisedSettings>[1],
): Upgrade['settings'] {
  if (cluster.skediaVersion.localeCompare(version, 'en', { numeric: true }) > 0)
    throw refusal(
      cluster,
      `it runs ${cluster.skediaVersion}, which is newer than this release`,
      'skedia --version',
    )
  return raisedSettings(cluster, requested)
}

/** When this returns, the old supervisor has exited. */
async function handOver(
  options: BringUpOptions,
  managed: ManagedCluster,
  intent: Upgrade,
  onMoved: (name: string) => void,
): Promise<void> {
  const { platform, dir, signal, stepTimeoutMs: timeoutMs } = options
  const local = await managed.waitFor('the operation in progress', async () => lockOperations(platform, dir))
  const old = requireControl(platform, managed, timeoutMs)
  const { machine, membership } = managed.cluster
  const store = machine && membership && openStoreOf(platform, managed)
  try {
    const earlier = new Journal(platform, dir).entries()
    if (earlier.some((entry) => entry.intent.kind === 'rebuild'))
      throw refusal(managed.cluster, 'a recovery has not finished', 'skedia status')
    if (earlier.some((entry) => entry.intent.kind === 'upgrade' && entry.completed.length > 0))
      await restartReleased(old, managed.cluster)
    const attempt = { platform, dir, signal, timeoutMs, lock: openStoreLock(platform, managed, 'upgrade') }
    await runOperation(attempt, newEntry(intent), upgradeOperation({ managed, old, store, intent, onMoved }))
  } catch (cause) {
    // If the old supervisor has exited and the new supervisor runs every process, the new supervisor must
    // go on despite the error.
    if (!old.isAlive() && managed.supervisor.views().every(({ phase }) => phase !== 'stopped')) return
    if (!(cause instanceof CliError)) throw cause
    throw new CliError({
      code: 'E_UPGRADE',
      message: cause.message,
      found: cause.found,
      fixes: cause.fixes,
      cause,
    })
  } finally {
    old.close()
    await store?.close()
    local.release()
  }
}

/** Giving up would stop the whole control plane, so this retries until it succeeds or the user stops it. */
async function assumeServices(
  options: BringUpOptions,
  managed: ManagedCluster,
  standby: {
    readonly network: RunningNetwork
    readonly lock?: { release(): void }
    readonly prepare?: () => Promise<void>
  },
): Promise<Services> {
  const { platform, dir, signal } = options
  let { network, lock } = standby
  let reported: string | undefined
  for (;;) {
    try {
      lock ??= lockClusterDirectory(platform, { dir, name: managed.cluster.name })
      await standby.prepare?.()
      if (managed.cluster.runtime.rootless && network === standby.network)
        network = await startClusterNetwork(options, managed.cluster)
      return await openServices(options, managed, { network, lock })
    } catch (error) {
      // There is no control port yet, so `status` cannot give this advice.
      const fix = fullDiskError(error, dir)?.fixes[0]
      const note = `${describeError(error)}${fix ? ` · ${fix.command} (${fix.why})` : ''}`
      if (note !== reported) options.onNote(`the new supervisor keeps trying: ${note}`)
      reported = note
    }
    await sleep(platform.clock, backoffs.urgent.maxMs, signal)
  }
}

function refusal({ name }: ClusterFile, found: string, command: string): CliError {
  return new CliError({
    code: 'E_UPGRADE',
    message: `cannot upgrade cluster ${name}`,
    found,
    fixes: [{ command }],
  })
}
