/**
 * Runs many trials side by side, each in a namespace of its own, because starting a cluster costs more than a
 * trial.
 */
import { openConnection } from '../../../cluster/library/clients/connection.ts'
import { ManagedController } from '../../../cluster/library/clients/managed-controller.ts'
import { StateObserver } from '../../../cluster/library/clients/state-observer.ts'
import { openLibraryCluster } from '../../../cluster/library/start-cluster.ts'
import type { Config } from '../config.ts'
import type { MonitorParts } from '../monitor.ts'
import { Normalizer } from '../snapshot.ts'
import { ControllerTrial, type TrialPlan, type TrialResult } from '../trial.ts'

export interface Tenant extends Pick<Config, 'controller' | 'steps'> {
  readonly namespace: string
  readonly plan: Omit<TrialPlan, 'seed'>
}

export async function runTogether(
  config: Config,
  tenants: readonly Tenant[],
): Promise<readonly TrialResult[]> {
  const namespaces = tenants.map(({ namespace }) => ({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: namespace },
  }))
  const { cluster, backend } = await openLibraryCluster({
    ...config.cluster,
    manifests: [...namespaces, ...config.manifests],
  })
  const whole = new StateObserver(backend.store())
  whole.setMaxListeners(tenants.length)
  const run = async ({ namespace, plan, ...own }: Tenant): Promise<TrialResult> => {
    const observer: MonitorParts['observer'] = {
      get objects() {
        return whole.objects.filter(({ metadata }) => metadata.namespace === namespace)
      },
      get revision() {
        return whole.revision
      },
      state: whole.state,
      failure: undefined,
      on: (event, listener) =>
        whole.on(event, (change) => {
          if (change.object.metadata.namespace === namespace) listener(change)
        }),
    }
    const connection = await openConnection(backend, {})
    const controller = new ManagedController(backend.platform, connection, own.controller)
    const parts: MonitorParts = {
      proxy: connection.proxy,
      controller,
      observer,
      normalizer: new Normalizer(),
      clock: backend.platform.clock,
      onChange: () => {},
      onOutput: () => {},
      isServing: async () => true,
      sleep: (durationMs) => backend.sleep(durationMs).then(() => durationMs),
    }
    const trial = new ControllerTrial({ ...config, ...own }, { ...plan, seed: 1 }, parts)
    return trial.run(cluster, async () => {}).finally(() => controller.stop())
  }
  try {
    await backend.track(whole.start())
    return await Promise.all(tenants.map(run))
  } finally {
    await cluster.close()
  }
}
