/** Starts a supervisor in place of a running one. The counterpart of `bring-up.ts` for `skedia upgrade`. */
import { messageOf } from '../../platform/assert.ts'
import type { Disk } from '../../platform/disk.ts'
import { CliError } from '../messages/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { replan } from '../definition/cluster-plan.ts'
import { writeConfiguration } from '../definition/configuration.ts'
import { lockDirectory } from '../directory/directory.ts'
import { findCluster } from '../directory/location.ts'
import { startClusterNetwork } from '../network/cluster-network.ts'
import { startMaintenance } from '../operations/maintenance.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { endProcess, takeOverProcesses } from '../operations/takeover.ts'
import { busyPorts } from '../host/ports.ts'
import { foundedMembership } from '../store/store-members.ts'
import { version } from '../version.ts'
import { type BringUpOptions, type RunningCluster, StepCounter, summarize, supervisorOf } from './bring-up.ts'
import { requireControl } from './control-client.ts'
import { openServices, writePidFile } from './services.ts'

/** @throws CliError; the old supervisor then still runs the cluster */
export async function takeOver(options: BringUpOptions): Promise<RunningCluster> {
  const { platform, shell, dir } = options
  const { files, clock } = platform
  const startMs = clock.monotonicMs()
  const found = findCluster(shell, files, { dir })
  const old = requireControl(platform, found)
  const upgradeLock = lockUpgrade(platform.disk, dir)
  const cluster = replan(found.cluster, {
    skediaVersion: version,
    membership: found.cluster.membership ?? foundedMembership(found.cluster),
  })
  let network = await startClusterNetwork({ ...options, isStandby: true }, cluster)
  const supervisor = supervisorOf(options, cluster, network)
  supervisor.isStandby = true
  const managed = new ManagedCluster(options, supervisor)
  const steps = new StepCounter(options, cluster.processes.length + 1)
  try {
    await managed.certificates.ensure(cluster, clock.wallMs())
    writeConfiguration(files, managed)
    await takeOverProcesses(managed, old, (name) => {
      steps.done(name, `runs ${version}`)
      options.signal.throwIfAborted()
    })
    writePidFile(managed)
    // After SIGTERM, the old supervisor would stop the pods.
    if (old.isAlive()) await endProcess(platform, old.supervisorPid, 'SIGKILL')
  } catch (error) {
    await Promise.all([supervisor.stopNow(), network.close()])
    throw error
  } finally {
    old.close()
    upgradeLock.release()
  }
  const endpoint = { name: 'f1', port: cluster.basePort }
  await managed.waitFor('the API port', async () => (await busyPorts(platform, [endpoint])).length === 0)
  const lock = lockDirectory(platform, { dir, name: cluster.name })
  const services = await openServices(options, managed, async () => {
    await network.close()
    lock.release()
  })
  if (cluster.runtime.rootless) network = await startClusterNetwork(options, cluster)
  supervisor.isStandby = false
  await managed.apply(cluster)
  startMaintenance(managed)
  steps.done('supervisor', `runs ${version}`)
  return { ...services, ...(await summarize(managed, { missing: [], timedOut: false }, startMs)) }
}

function lockUpgrade(disk: Disk, dir: string): { release(): void } {
  const path = `${clusterPaths(dir).run}/upgrade`
  disk.makeDirectory(path)
  try {
    return disk.lock(path)
  } catch (cause) {
    throw new CliError({
      code: 'E_UPGRADE',
      message: 'another upgrade is in progress',
      found: messageOf(cause),
      cause,
    })
  }
}
