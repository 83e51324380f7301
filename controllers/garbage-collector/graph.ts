/**
 * The ownership graph, built from informer events.
 *
 *   Deployment ◄─── ReplicaSet ◄─── Pod      (dependents point to owners; the graph stores both directions)
 *
 * An owner that is referenced but not yet observed is a virtual node, until it is observed or a live read
 * shows that it does not exist. The graph alone never justifies a deletion (see `decide.ts`).
 * Source: Kubernetes pkg/controller/garbagecollector/graph_builder.go.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import type { Identified } from '../../lib/api/persisted.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import type { ApiObject } from '../../lib/client/index.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'

export const foregroundFinalizer = 'foregroundDeletion'
export const orphanFinalizer = 'orphan'

/** Identifies an object on the apiserver. */
export interface ObjectIdentity {
  readonly apiVersion: string
  readonly kind: string
  /** Undefined at cluster scope. */
  readonly namespace: string | undefined
  readonly name: string
  readonly uid: string
}

export interface GraphNode {
  readonly identity: ObjectIdentity
  readonly owners: readonly OwnerReference[]
  readonly dependents: ReadonlySet<string>
  /** Referenced but not yet observed. */
  readonly isVirtual: boolean
  readonly isDeleting: boolean
  /** In foreground deletion. */
  readonly isWaiting: boolean
  /** Being deleted, and still has the orphan finalizer. */
  readonly isOrphaning: boolean
}

interface MutableNode {
  identity: ObjectIdentity
  owners: readonly OwnerReference[]
  readonly dependents: Set<string>
  isVirtual: boolean
  isDeleting: boolean
  isWaiting: boolean
  isOrphaning: boolean
}

/** The uids to enqueue after a change to the graph. */
export interface GraphEffects {
  readonly toDelete: readonly string[]
  readonly toOrphan: readonly string[]
}

export class OwnerGraph {
  readonly #nodes = new Map<string, MutableNode>()

  get(uid: string): GraphNode | undefined {
    return this.#nodes.get(uid)
  }

  get size(): number {
    return this.#nodes.size
  }

  /** A node's known dependents, in insertion order. */
  dependentsOf(uid: string): readonly GraphNode[] {
    return [...(this.#nodes.get(uid)?.dependents ?? [])]
      .map((dependent) => this.#nodes.get(dependent))
      .filter(isDefined)
  }

  /**
   * The objects that refer to one of these owners. Unlike `dependentsOf`, it works for deleted owners too.
   */
  referringTo(uids: readonly string[]): readonly GraphNode[] {
    return [...this.#nodes.values()].filter(({ owners }) => owners.some(({ uid }) => uids.includes(uid)))
  }

  /** Adds or updates an object. */
  put(object: Identified<ApiObject>): GraphEffects {
    const toDelete: string[] = []
    const toOrphan: string[] = []
    const { uid, ownerReferences = [], finalizers = [], deletionTimestamp } = object.metadata
    const node = this.#nodes.get(uid) ?? this.#insert(identityOf(object))
    // Dependents whose reference does not match the real object must be checked again.
    if (node.isVirtual) {
      const wrong = this.#claimsOn(node).filter(({ claimed }) => !canName(claimed, identityOf(object)))
      toDelete.push(...wrong.map(({ dependent }) => dependent))
    }
    node.identity = identityOf(object)
    node.isVirtual = false
    toDelete.push(...this.#setOwners(uid, node, ownerReferences ?? []))
    const isDeleting = deletionTimestamp !== undefined
    const isWaiting = isDeleting && finalizers.includes(foregroundFinalizer)
    const isOrphaning = isDeleting && finalizers.includes(orphanFinalizer)
    // Enqueue on every update, because a new list can hide that the finalizer was removed and added again.
    if (isWaiting) toDelete.push(...node.dependents, uid)
    if (isOrphaning) toOrphan.push(uid)
    if (isDeleting && !node.isDeleting) toDelete.push(...this.#waitingOwners(node))
    node.isDeleting = isDeleting
    node.isWaiting = isWaiting
    node.isOrphaning = isOrphaning
    return { toDelete, toOrphan }
  }

  /** Removes an object that was deleted or that a live read did not find. */
  remove(uid: string): GraphEffects {
    const node = this.#nodes.get(uid)
    if (!node) return { toDelete: [], toOrphan: [] }
    this.#nodes.delete(uid)
    const waiting = this.#waitingOwners(node)
    for (const owner of node.owners) this.#unlink(owner.uid, uid)
    const toDelete = [...node.dependents, ...waiting]
    // A virtual node has the identity from one dependent's reference. Another dependent may refer to the same
    // uid by the owner's real identity, so check that one too.
    const others = node.isVirtual
      ? this.#claimsOn(node).filter(({ claimed }) => !isSameIdentity(claimed, node.identity))
      : []
    if (others[0]) {
      const { dependents } = this.#insert(others[0].claimed)
      for (const { dependent } of others) dependents.add(dependent)
      toDelete.push(uid)
    }
    return { toDelete, toOrphan: [] }
  }

  /** The identity by which each dependent refers to this owner. */
  #claimsOn({
    identity,
    dependents,
  }: MutableNode): readonly { dependent: string; claimed: ObjectIdentity }[] {
    return [...dependents]
      .map((dependent) => {
        const node = this.#nodes.get(dependent)
        const reference = node?.owners.find(({ uid }) => uid === identity.uid)
        return reference
          ? { dependent, claimed: ownerIdentity(reference, node?.identity.namespace) }
          : undefined
      })
      .filter(isDefined)
  }

  #insert(identity: ObjectIdentity): MutableNode {
    const node: MutableNode = {
      identity,
      owners: [],
      dependents: new Set(),
      isVirtual: true,
      isDeleting: false,
      isWaiting: false,
      isOrphaning: false,
    }
    this.#nodes.set(identity.uid, node)
    return node
  }

  /**
   * Updates the owner links. Returns the owners to enqueue: virtual ones, and waiting ones that are now
   * unblocked. It includes the object itself if an owner is waiting or does not match its reference.
   */
  #setOwners(uid: string, node: MutableNode, owners: readonly OwnerReference[]): readonly string[] {
    const before = new Map(node.owners.map((owner) => [owner.uid, owner]))
    const after = new Map(owners.map((owner) => [owner.uid, owner]))
    const toCheck: string[] = []
    for (const [ownerUid, owner] of before) {
      const next = after.get(ownerUid)
      const isUnblocked = owner.blockOwnerDeletion === true && next?.blockOwnerDeletion !== true
      if (isUnblocked && this.#nodes.get(ownerUid)?.isWaiting) toCheck.push(ownerUid)
      if (!next) this.#unlink(ownerUid, uid)
    }
    for (const [ownerUid, owner] of after) {
      const known = this.#nodes.get(ownerUid)
      const claimed = ownerIdentity(owner, node.identity.namespace)
      const ownerNode = known ?? this.#insert(claimed)
      ownerNode.dependents.add(uid)
      if (!known) toCheck.push(ownerUid)
      else if (known.isWaiting) toCheck.push(uid)
      else if (
        !known.isVirtual &&
        !canName(claimed, known.identity) &&
        !deepEqual(owner, before.get(ownerUid))
      )
        toCheck.push(uid)
    }
    node.owners = owners
    return toCheck
  }

  #unlink(ownerUid: string, uid: string): void {
    const owner = this.#nodes.get(ownerUid)
    owner?.dependents.delete(uid)
    if (owner?.isVirtual && owner.dependents.size === 0) this.#nodes.delete(ownerUid)
  }

  #waitingOwners(node: MutableNode): readonly string[] {
    return node.owners.filter(({ uid }) => this.#nodes.get(uid)?.isWaiting).map(({ uid }) => uid)
  }
}

export function identityOf(object: Identified<ApiObject>): ObjectIdentity {
  const { namespace, name, uid } = object.metadata
  return { apiVersion: object.apiVersion, kind: object.kind, namespace: namespace || undefined, name, uid }
}

/** Whether `claimed` refers to `owner`. A dependent in any namespace can refer to a cluster-scoped owner. */
function canName(claimed: ObjectIdentity, owner: ObjectIdentity): boolean {
  return isSameIdentity(claimed, { ...owner, namespace: owner.namespace ?? claimed.namespace })
}

export function isSameIdentity(a: ObjectIdentity, b: ObjectIdentity): boolean {
  return (
    a.apiVersion === b.apiVersion && a.kind === b.kind && a.namespace === b.namespace && a.name === b.name
  )
}

/** An owner is in its dependent's namespace, unless its kind is cluster-scoped. */
export function ownerIdentity(owner: OwnerReference, namespace: string | undefined): ObjectIdentity {
  const { apiVersion, kind, name, uid } = owner
  return { apiVersion, kind, namespace, name, uid }
}
