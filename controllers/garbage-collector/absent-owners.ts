/**
 * A bounded cache of owners that are known not to exist, so that many dependents cause only one lookup. Uids
 * are never reused, so entries cannot become stale.
 */
import type { ObjectIdentity } from './graph.ts'

/** Entries kept (upstream: 500). */
export const absentOwnersMax = 500

export class AbsentOwners {
  readonly #keys = new Set<string>()

  has(identity: ObjectIdentity): boolean {
    return this.#keys.has(keyOf(identity))
  }

  add(identity: ObjectIdentity): void {
    const key = keyOf(identity)
    this.#keys.delete(key)
    this.#keys.add(key)
    if (this.#keys.size <= absentOwnersMax) return
    const [oldest] = this.#keys
    if (oldest !== undefined) this.#keys.delete(oldest)
  }
}

/**
 * The key is the full identity, because a reference can have an existing uid with the wrong kind or
 * namespace.
 */
function keyOf({ apiVersion, kind, namespace, name, uid }: ObjectIdentity): string {
  return [uid, apiVersion, kind, namespace ?? '', name].join('|')
}
