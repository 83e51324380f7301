/** An empty plugin handle for tests. */
import { defaultFeatures } from '../../lib/api/features.ts'
import { nothingSelector } from '../../lib/api/meta/selector.ts'
import { silentLog } from '../../lib/platform/log.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { emptySnapshot } from '../cache/snapshot.ts'
import { defaultArguments } from '../configuration/settings.ts'
import { Extenders } from '../extenders/extenders.ts'
import type { Handle } from '../framework/handle.ts'
import { Nominator } from '../queue/nominator.ts'
import { StorageView } from '../storage-view.ts'
import { emptyStorage } from './empty-storage.ts'
import { ManualClock } from './manual-clock.ts'

export function fakeHandle(parts: Partial<Handle> = {}): Handle {
  return {
    args: defaultArguments,
    features: defaultFeatures,
    extenders: new Extenders([], silentLog),
    snapshot: () => emptySnapshot,
    podNow: (pod) => pod.pod,
    isOnNode: () => true,
    filters: { filter: () => undefined, filterWithNominated: () => undefined, adjust: () => {} },
    nominator: new Nominator(),
    listers: {
      disruptionBudgets: () => [],
      defaultSelector: () => nothingSelector,
      namespaceLabels: () => undefined,
      storage: new StorageView(emptyStorage()),
    },
    api: {
      bind: async () => {},
      get: (pod) => Promise.resolve(pod.pod),
      patchStatus: async () => {},
      remove: async () => {},
      updateVolume: async () => {},
      updateClaim: async () => {},
      event: () => {},
    },
    activate: () => {},
    clock: new ManualClock(),
    random: seededRandom(1n),
    log: silentLog,
    tasks: new TaskGroup(() => {}),
    ...parts,
  }
}
