/** Opens the control port with a new token and records both in the control file. */
import type { Dashboard } from '../dashboard/index.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { clusterPaths, isWorker } from '../definition/cluster-file.ts'
import type { ConsistencyCheckClass } from '../observer/consistency-check.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import type { Shell } from '../host/shell.ts'
import {
  type ControlFile,
  dashboardLink,
  newToken,
  removeControlFile,
  writeControlFile,
} from '../state/directory/control-file.ts'
import { listenControl } from './control-server.ts'

export interface ControlPortOptions {
  readonly platform: Platform
  readonly shell: Shell
  /** The previous supervisor's control file, so that its clients and dashboard links keep working. */
  readonly formerControl?: ControlFile | undefined
  /** A client of the control port requested a stop. */
  readonly onStop: () => void
  /** Called when the dashboard is first opened. */
  readonly loadConsistencyCheck: () => Promise<ConsistencyCheckClass>
}

export interface ControlPort {
  readonly dashboardLink: string
  /**
   * Disconnects all viewers. Call it while the store runs, so that the test clients can delete their keys.
   */
  closeDashboard(): Promise<void>
  close(): Promise<void>
}

export async function openControlPort(
  { platform, shell, onStop, loadConsistencyCheck, formerControl }: ControlPortOptions,
  running: ManagedCluster,
): Promise<ControlPort> {
  const { network, crypto, files, processes } = platform
  const { pid } = processes
  const startTicks = processes.find(pid)?.startTicks
  if (startTicks === undefined)
    throw new CliError({
      code: 'E_BUG',
      message: "cannot find the supervisor's own process",
      found: `pid ${pid}`,
    })

  let loading: Promise<Dashboard> | undefined
  let isStopping = false
  const dashboard = async () => {
    if (isStopping) throw new CliError({ code: 'E_NOT_RUNNING', message: 'the cluster is stopping' })
    if (isWorker(running.cluster))
      throw new CliError({ code: 'E_PERMISSION', message: 'only control-plane machines serve the dashboard' })
    loading ??= import('../observer/cluster-dashboard.ts').then(async ({ clusterDashboard }) =>
      clusterDashboard(platform, running, shell.root, await loadConsistencyCheck()),
    )
    return loading
  }
  const closeDashboard = async () => {
    isStopping = true
    // A load failure was already reported to the request that caused it.
    const loaded = await loading?.catch(() => undefined)
    await loaded?.close()
  }

  const token = formerControl?.token ?? newToken(platform)
  const options = {
    network,
    crypto,
    token,
    supervisor: running.supervisor,
    managed: running,
    dashboard,
    onStop,
  }
  // Another program may have taken the former port.
  const listener = await listenControl(options, formerControl?.port).catch(() => listenControl(options))
  const path = clusterPaths(running.dir).control
  const control = { pid, startTicks, port: listener.address.port, token }
  writeControlFile(files, path, control)
  return {
    dashboardLink: dashboardLink(control),
    closeDashboard,
    close: async () => {
      await closeDashboard()
      await listener.close()
      removeControlFile({ files, log: running.supervisor.log }, path)
    },
  }
}
