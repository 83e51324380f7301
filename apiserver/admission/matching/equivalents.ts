/**
 * Kinds are equivalent if they share storage: the versions of a resource, in every group that serves it. Used
 * for `matchPolicy: Equivalent`.
 */
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import type { KindRegistry } from '../../kind-registry.ts'
import { convertBetween } from '../../registry/conversion.ts'
import type { EquivalentKinds } from './rules.ts'

export interface Equivalents {
  /** Returns the currently served equivalents of a kind. */
  readonly of: EquivalentKinds
  /** Converts an object to an equivalent kind. A subresource body of another kind is returned unchanged. */
  readonly convert: (object: KubeObject, from: Kind, to: Kind) => Promise<KubeObject>
}

export function equivalentsIn(kinds: KindRegistry): Equivalents {
  const known = new Map<Kind, readonly Kind[]>()
  let version = 0
  return {
    of(kind) {
      if (version !== kinds.version) {
        known.clear()
        version = kinds.version
      }
      const others =
        known.get(kind) ??
        kinds.all().filter((other) => other !== kind && other.storagePath === kind.storagePath)
      known.set(kind, others)
      return others
    },
    async convert(object, from, to) {
      return from === to || object.kind !== from.kind ? object : await convertBetween(from, to, object)
    },
  }
}
