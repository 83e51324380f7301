/** The scheduler's informers, and a factory for cores that consume them. */
import { nodes } from '../api/core/node.ts'
import { pods } from '../api/core/pod.ts'
import { type ApiClient, createInformers } from '../client/index.ts'
import type { TaskGroup } from '../platform/tasks.ts'
import { feedCore } from './cluster-events.ts'
import { createListers } from './listers.ts'
import { type CoreOptions, SchedulerCore } from './scheduler-core.ts'

export interface ClusterView {
  /**
   * Waits for the informers and runs `work` with a new core, which is closed afterwards.
   * @throws the signal's reason
   */
  withCore<T>(signal: AbortSignal, work: (core: SchedulerCore) => Promise<T>): Promise<T>
}

/** Starts the informers; they run until `tasks` is closed. */
export function watchCluster(
  client: ApiClient,
  tasks: TaskGroup,
  options: Omit<CoreOptions, 'listers' | 'findPod'>,
): ClusterView {
  const informers = createInformers(options.platform, client, tasks)
  const listers = createListers(informers)
  const sources = {
    nodes: informers.for(nodes),
    pods: informers.for(pods),
    namespaces: listers.namespaces,
    storage: listers.storage.informers,
  }
  informers.start()
  return {
    async withCore(signal, work) {
      await informers.waitForSync(signal)
      const core = new SchedulerCore({
        ...options,
        listers,
        findPod: (namespace, name) => sources.pods.get(namespace, name),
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
