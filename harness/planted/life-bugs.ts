/** Bugs that show only after a restart or another event. Release 0.5.0 had the first and the last. */
import type { Patch } from './patch.ts'

export const lifeBugs: readonly Patch[] = [
  {
    name: 'the-volumes-of-an-adopted-pod-are-never-updated',
    file: 'kubelet/volumes/volume-upkeep.ts',
    find: '|| volumes.isEmpty || tasks.isClosed',
    replace: '|| volumes.isEmpty || tasks.isClosed || !volumes.isSetUp',
  },
  {
    name: 'a-sandbox-keeps-its-address',
    file: 'kubelet/network/cni-network.ts',
    find: 'await this.#detach(stored.request)',
    replace: 'void 0',
  },
  {
    name: 'status-does-not-ask-whether-admission-works',
    file: 'cluster/supervisor/admission-check.ts',
    find: '...(await findProblem(request)),',
    replace: '',
  },
]
