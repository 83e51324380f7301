/** What the garbage collector's deletions and orphanings share. */
import { findKindByGvk } from '../../lib/api/catalog.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { WorkQueue } from '../../lib/client/index.ts'
import type { ControllerEnvironment } from '../framework/controller.ts'
import type { AbsentOwners } from './absent-owners.ts'
import type { FoundKinds } from './found-kinds.ts'
import type { GraphNode, Identity, OwnerGraph } from './graph.ts'
import type { References } from './listed-references.ts'
import type { Dependents } from './live-reads.ts'
import type { OrphanedOwners } from './orphaned-owners.ts'

export interface Collector {
  readonly graph: OwnerGraph
  readonly absent: AbsentOwners
  readonly orphaned: OrphanedOwners
  readonly deletions: WorkQueue
  readonly orphans: WorkQueue
  readonly found: FoundKinds
  /** The owners in foreground deletion for which the graph has every kind that existed when that began. */
  readonly covered: WeakSet<GraphNode>
  readonly listDependents: (namespace: string | undefined) => Promise<Dependents>
  readonly listReferences: (namespace: string | undefined) => Promise<References>
}

/** The discovery interval, as upstream. A change of a CRD or an APIService also causes a discovery. */
export const discoveryMs = 30_000

/** If the kind is unknown, `uid` is requeued once it is discovered. */
export function kindOf({ found }: Collector, identity: Identity, uid: string): Resource | undefined {
  const { group, version } = parseApiVersion(identity.apiVersion)
  const builtIn = findKindByGvk(group, version, identity.kind)
  return builtIn?.verbs.includes('get') ? builtIn : found.find(identity, uid)
}

export function warn(
  { recorder }: ControllerEnvironment,
  identity: Identity,
  reason: string,
  message: string,
): void {
  const { apiVersion, kind, ...metadata } = identity
  recorder('garbage-collector-controller').event({ apiVersion, kind, metadata }, 'Warning', reason, message)
}
