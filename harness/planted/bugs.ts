/** All planted bugs. */
import type { Bug } from './mutant.ts'
import { planeBugs } from './plane-bugs.ts'
import { raftBugs } from './raft-bugs.ts'
import { storeBugs } from './store-bugs.ts'

export const bugs: readonly Bug[] = [
  ...[...raftBugs, ...storeBugs].map((patch): Bug => ({ ...patch, scope: 'store' })),
  ...planeBugs.map((patch): Bug => ({ ...patch, scope: 'plane' })),
]
