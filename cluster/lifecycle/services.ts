/**
 * Starts the supervisor's own services, and stops the cluster in the right order.
 */
import type { Component } from '../../lib/platform/platform.ts'
import type { BalancerService } from '../network/load-balancer/balancer-service.ts'
import type { ProcessKind } from '../definition/cluster-file.ts'
import { endPodsAndRules, givePodsGrace } from '../network/node-cleanup.ts'
import { ManagedCluster, writePidFile } from '../operations/managed-cluster.ts'
import { withNodeAccess } from '../network/rootless/node-tunnel.ts'
import { openApiEndpoint } from '../supervisor/api-endpoint.ts'
import { type ControlPort, type ControlPortOptions, openControlPort } from './control-port.ts'
import { openMetricsRelay } from '../supervisor/metrics-relay.ts'

/**
 * These processes stop before the pods. Otherwise the kubelets would restart the containers, and the
 * controllers would consider the nodes lost. The other processes stop after the pods, which need them for
 * DNS, the API and the published ports.
 */
const stoppedBeforePods: ReadonlySet<ProcessKind> = new Set(['kubelet', 'controller-manager', 'scheduler'])

export interface ServicesOptions extends ControlPortOptions {
  readonly balancer: BalancerService
}

export interface Services {
  /** The dashboard's URL, including its token. */
  readonly dashboard: string
  /** Stops processes and pods gracefully and releases the directory. All state stays on disk. */
  stop(): Promise<void>
  /** Kills all processes immediately. Containers keep running. */
  stopNow(): Promise<void>
}

/** Opens the API endpoint, the metrics relay and the control port. After a failure it can be called again. */
export async function openServices(
  options: ServicesOptions,
  managed: ManagedCluster,
  held: { readonly network: Component; readonly lock: { release(): void } },
): Promise<Services> {
  const { platform, supervisor } = managed
  const { machine } = managed.cluster
  const opened: Component[] = []
  const closeOpened = async () => {
    for (const component of opened) await component.close()
  }
  let control: ControlPort
  try {
    // Undoes the faults of an earlier supervisor, unless this one has adopted them.
    if (supervisor.faults.list().length === 0) await supervisor.faultDriver.kernel?.clear()
    opened.push(await openApiEndpoint(managed, options.balancer))
    opened.push(await openMetricsRelay(withNodeAccess(platform, managed), supervisor))
    const machines =
      machine &&
      (await (await import('./machine-api/machine-server.ts')).startMachineServices(managed, machine))
    if (machines) opened.push(machines)
    writePidFile(managed)
    control = await openControlPort(options, managed)
    opened.push(control)
    machines?.startHeartbeats()
  } catch (error) {
    await closeOpened()
    throw error
  }
  const release = async () => {
    await closeOpened()
    await held.network.close()
  }
  return {
    dashboard: control.dashboardLink,
    stop: async () => {
      await managed.close()
      await control.closeDashboard()
      await supervisor.closeFaults()
      const first = managed.cluster.processes.filter(({ kind }) => stoppedBeforePods.has(kind))
      await Promise.all(first.map(({ name }) => supervisor.stopProcess(name)))
      // Closing removes the control file, so `down --purge` knows that no kubelet will restart a killed pod.
      if (managed.cluster.network) await control.close()
      try {
        await givePodsGrace({ ...platform, log: supervisor.log }, managed).finally(async () => {
          await supervisor.stop()
          await release()
        })
        await endPodsAndRules(platform, managed)
      } finally {
        held.lock.release()
      }
    },
    stopNow: async () => {
      await Promise.all([managed.close(), supervisor.stopNow()])
      await release()
      held.lock.release()
    },
  }
}
