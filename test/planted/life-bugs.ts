/** Bugs that show only after a restart or another event. Release 0.5.0 had the first and the last. */
import type { SourcePatch } from '../../harness/sim/search/patch.ts'

export const lifeBugs: readonly SourcePatch[] = [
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
    name: 'a-cleanup-frees-the-address-of-a-running-pod',
    file: 'kubelet/network/cni-network.ts',
    find: 'if (!isInUse) files.remove(',
    replace: 'files.remove(',
  },
  {
    name: 'the-record-of-a-loaded-image-is-not-synced',
    file: 'kubelet/images/image-store.ts',
    find: 'writeDurableState(this.#files, this.#imagePath(id), stored, 0o644)',
    replace: 'this.#files.write(this.#imagePath(id), JSON.stringify(stored), { mode: 0o644 })',
  },
  {
    name: 'status-does-not-ask-whether-admission-works',
    file: 'cluster/supervisor/admission-check.ts',
    find: 'return await findProblem(request)',
    replace: 'return []',
  },
]

/** False claims of `status` and the fault commands. Release 0.6.0 made all of them. */
export const claimBugs: readonly SourcePatch[] = [
  {
    name: 'the-tolerance-ignores-cut-links',
    file: 'cluster/supervisor/cluster-status.ts',
    find: 'toleranceOf(following, majority, impairments)',
    replace: 'following.length - majority',
  },
  {
    name: 'the-tolerance-ignores-a-firewall',
    file: 'store/startup/member-detail.ts',
    find: 'silentPeers: probes?.poll(),',
    replace: '',
  },
  {
    name: 'status-does-not-name-an-impairment',
    file: 'cluster/supervisor/status-problems.ts',
    find: '...evidence.impairments.map(impairmentProblem),',
    replace: '',
  },
  {
    name: 'a-running-process-is-reported-as-started',
    file: 'cluster/supervisor/fault-commands.ts',
    find: "action === 'start' && phase !== 'running'",
    replace: "action === 'start'",
  },
  {
    name: 'advice-lacks-the-npx-that-the-user-typed',
    file: 'cluster/host/messages/hints.ts',
    find: 'return managed',
    replace: "return 'skedia'",
  },
]
