/** What the garbage collector's deletions and orphanings share. */
import type { WorkQueue } from '../../lib/client/index.ts'
import type { AllKinds } from '../framework/all-kinds.ts'
import type { AbsentOwners } from './absent-owners.ts'
import type { OwnerGraph } from './graph.ts'
import type { KindResolver } from './kind-resolver.ts'
import type { OrphanedOwners } from './orphaned-owners.ts'

export interface Collector {
  readonly graph: OwnerGraph
  readonly kinds: AllKinds
  readonly resolver: KindResolver
  readonly absent: AbsentOwners
  readonly orphaned: OrphanedOwners
  readonly deletions: WorkQueue
  readonly foreground: WorkQueue
  readonly orphans: WorkQueue
}
