/**
 * Finds the resource that an owner reference names, and remembers the objects that wait for an unknown kind
 * to be discovered.
 */
import { findKindByGvk } from '../../lib/api/catalog.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import type { ControllerEnvironment } from '../framework/controller.ts'
import type { DiscoveredKinds } from '../framework/discovered-kinds.ts'
import type { ObjectIdentity, OwnerGraph } from './graph.ts'

export class KindResolver {
  readonly #environment: ControllerEnvironment
  readonly #discovered: DiscoveredKinds
  readonly #graph: OwnerGraph
  /**
   * For each waiting object, by its uid: the identity whose kind is unknown, which is the object's own or an
   * owner's.
   */
  readonly #unknown = new Map<string, ObjectIdentity>()

  /** `requeue` gets the uid of each waiting object whose kind has been discovered. */
  constructor(
    environment: ControllerEnvironment,
    discovered: DiscoveredKinds,
    graph: OwnerGraph,
    requeue: (uid: string) => void,
  ) {
    this.#environment = environment
    this.#discovered = discovered
    this.#graph = graph
    discovered.onDiscovery(() => {
      for (const [uid, identity] of this.#unknown) {
        if (graph.get(uid) && !this.#find(identity)) continue
        this.#unknown.delete(uid)
        requeue(uid)
      }
    })
  }

  /**
   * Returns undefined if the kind is unknown. `uid` is then queued again when the kind is discovered.
   * @throws ApiError, NetworkError
   */
  async resolve(identity: ObjectIdentity, uid: string): Promise<Resource | undefined> {
    const known = this.#find(identity)
    if (known) return known
    const isNew = !this.#unknown.has(uid)
    // The kind may belong to a CRD that was created a moment ago.
    if (isNew) await this.#discovered.discover()
    const found = this.#find(identity)
    if (found) return found
    this.#unknown.set(uid, identity)
    if (isNew && !this.#discovered.find(identity.apiVersion, identity.kind)) this.#report(identity, uid)
    return undefined
  }

  /** A reference to a version that has never been served cannot be resolved, as in Kubernetes. */
  #find({ apiVersion, kind }: ObjectIdentity): Resource | undefined {
    const { group, version } = parseApiVersion(apiVersion)
    const builtIn = findKindByGvk(group, version, kind)
    if (builtIn?.verbs.includes('get')) return builtIn
    return this.#discovered.hasServed(apiVersion) ? this.#discovered.find(apiVersion, kind) : undefined
  }

  #report({ apiVersion, kind }: ObjectIdentity, uid: string): void {
    const { group } = parseApiVersion(apiVersion)
    const message = `an ownerRef has the kind ${group ? `${kind}.${group}` : kind}, which the cluster does not serve; until the reference is corrected, this object is not collected and may block its owner's deletion`
    const node = this.#graph.get(uid)
    const affected = node?.isVirtual === false ? [node] : this.#graph.dependentsOf(uid)
    for (const { identity } of affected)
      recordWarning(this.#environment, identity, 'OwnerRefUnknownKind', message)
  }
}

export function recordWarning(
  { recorder }: ControllerEnvironment,
  identity: ObjectIdentity,
  reason: string,
  message: string,
): void {
  const { apiVersion, kind, ...metadata } = identity
  recorder('garbage-collector-controller').event({ apiVersion, kind, metadata }, 'Warning', reason, message)
}
