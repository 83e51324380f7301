/** The scheduler's informers, and a factory for cores that consume them. */
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { defaultFeatures } from '../lib/api/features.ts'
import { isConflict } from '../lib/api/meta/status.ts'
import type { ComponentClient, Informers } from '../lib/client/index.ts'
import { messageOf } from '../lib/platform/assert.ts'
import { pollingClock, sleep } from '../lib/platform/clock.ts'
import type { TaskGroup } from '../lib/platform/async/tasks.ts'
import { feedCore } from './cluster-events.ts'
import { ClaimWriter } from './devices/claim-writes.ts'
import { deviceInformers, DeviceView } from './devices/device-view.ts'
import { createListers } from './listers.ts'
import { type SchedulerCoreOptions, SchedulerCore } from './scheduler-core.ts'

const takeOverRetryMs = 200
const fencePeriodMs = 2_000

export interface SchedulerView {
  /**
   * Call this in each term as leader, before a core's `run`. Until `signal` aborts, it keeps cancelling
   * device allocations that stopped half-way (see `ClaimWriter`). @throws the signal's reason
   */
  takeOver(signal: AbortSignal): Promise<void>
  /**
   * Waits for the informers and runs `work` with a new core, which is closed afterwards.
   * @throws the signal's reason
   */
  withCore<T>(signal: AbortSignal, work: (core: SchedulerCore) => Promise<T>): Promise<T>
}

/** Starts the informers. Only `takeOver` and a running core use `client`. */
export function watchCluster(
  client: ComponentClient,
  { informers, tasks }: { readonly informers: Informers; readonly tasks: TaskGroup },
  options: Omit<SchedulerCoreOptions, 'listers' | 'findPod' | 'updateCaches'>,
): SchedulerView {
  const { features = defaultFeatures, platform } = options
  const view = features.gates.DynamicResourceAllocation
    ? new DeviceView(deviceInformers(informers))
    : undefined
  const devices = view && { view, writer: new ClaimWriter(client, view) }
  const listers = { ...createListers(informers), devices }
  const sources = {
    nodes: informers.for(nodes).stale,
    pods: informers.for(pods).stale,
    namespaces: listers.namespaces,
    storage: listers.storage.informers,
    devices: view?.informers,
  }
  informers.start()
  const keepFencing = async (writer: ClaimWriter, signal: AbortSignal): Promise<void> => {
    while (!signal.aborted) {
      try {
        await sleep(pollingClock(platform.clock), fencePeriodMs, signal)
        await writer.fenceAbandoned(signal)
      } catch (error) {
        if (!signal.aborted && !isConflict(error))
          platform.log.warn('could not fence an abandoned allocation', { error: messageOf(error) })
      }
    }
  }
  return {
    async takeOver(signal) {
      if (devices === undefined) return
      for (; ; await sleep(platform.clock, takeOverRetryMs, signal)) {
        try {
          await devices.writer.takeOver(signal)
          return tasks.run('fence allocations', () => keepFencing(devices.writer, signal))
        } catch (error) {
          signal.throwIfAborted()
          platform.log.warn('could not take over the allocation of devices', { error: messageOf(error) })
        }
      }
    },
    async withCore(signal, work) {
      await informers.waitForSync(signal)
      const core = new SchedulerCore({
        ...options,
        listers,
        findPod: (namespace, name) => sources.pods.get(namespace, name),
        updateCaches: (ending) => informers.waitUntilCurrent(ending),
      })
      const detach = feedCore(core, sources)
      try {
        return await work(core)
      } finally {
        detach()
        await core.close()
      }
    },
  }
}
