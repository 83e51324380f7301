/** What the supervisor process serves besides running its children, and the order in which everything stops. */
import { stopPods } from '../network/node-cleanup.ts'
import { ManagedCluster } from '../operations/managed-cluster.ts'
import { openApiEndpoint } from './api-endpoint.ts'
import { type ControlPortOptions, openControlPort } from './control-port.ts'

export interface Services {
  /** The dashboard's URL, including its token. */
  readonly dashboard: string
  /** Stops processes and pods gracefully and releases the directory. All state stays on disk. */
  stop(): Promise<void>
  /** Kills all processes immediately. Containers keep running. */
  stopNow(): Promise<void>
}

/** Opens the API endpoint and the control port.  */
export async function openServices(
  options: ControlPortOptions,
  managed: ManagedCluster,
  onStopped: () => Promise<void>,
): Promise<Services> {
  const { platform, supervisor } = managed
  const endpoint = await openApiEndpoint(platform, managed)
  const control = await openControlPort(options, managed).catch(async (error: unknown) => {
    await endpoint.close()
    throw error
  })
  const release = async () => {
    await endpoint.close()
    await control.close()
    await onStopped()
  }
  return {
    dashboard: control.dashboardLink,
    stop: async () => {
      await managed.close()
      await control.closeDashboard()
      await supervisor.stop()
      await release()
      await stopPods(platform, managed)
    },
    stopNow: async () => {
      await Promise.all([managed.close(), supervisor.stopNow()])
      await release()
    },
  }
}
