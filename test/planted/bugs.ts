/** All planted bugs. `mutants/` generates many more, but no nightly run checks those. */
import { barrierBugs, isolationBugs } from './barrier-bugs.ts'
import { etcdBugs } from './etcd-bugs.ts'
import { claimBugs, lifeBugs } from './life-bugs.ts'
import { operationsBugs } from './operations-bugs.ts'
import type { Bug, SourcePatch } from '../../harness/sim/search/patch.ts'
import { planeBugs } from './plane-bugs.ts'
import { raceBugs } from './race-bugs.ts'
import { raftBugs } from './raft-bugs.ts'
import { storeBugs } from './store-bugs.ts'

export const bugs: readonly Bug[] = [
  ...[...raftBugs, ...storeBugs, ...etcdBugs, ...planeBugs, ...raceBugs, ...operationsBugs].map((patch) => ({
    ...patch,
    layers: layersOf(patch),
  })),
  ...barrierBugs.map((patch) => ({ ...patch, layers: ['controllers'] })),
  ...isolationBugs.map((patch) => ({ ...patch, layers: ['isolation'] })),
  ...claimBugs.map((patch) => ({ ...patch, layers: ['commands'] })),
  ...lifeBugs.map((patch) => ({ ...patch, layers: ['life'] })),
]

function layersOf({ file }: SourcePatch): readonly string[] {
  if (file.startsWith('cluster/')) return ['operations']
  if (file.startsWith('raft/wal/')) return ['wal', 'store']
  if (/^(raft\/driver|store\/(client|server))\//.test(file)) return ['store']
  if (file.startsWith('raft/')) return ['raft']
  if (file.startsWith('store/')) return ['machine', 'store']
  if (file.startsWith('apiserver/leadership/')) return ['components']
  if (file.startsWith('lib/client/leadership/')) return ['controllers', 'components']
  if (file.startsWith('apiserver/')) return ['api']
  return file.startsWith('lib/client/') ? ['api', 'controllers'] : ['controllers']
}
