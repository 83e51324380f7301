/**
 * Starts all watch caches of a replica in a busy cluster. Otherwise, when another replica dies, this one
 * would load dozens of resources, and the store would replay their history, while all clients reconnect.
 * Upstream always starts all caches. In a quiet cluster they start on demand, which saves memory, because
 * such a cluster can load them quickly.
 */
import type { Parts } from '../parts.ts'

/** A cluster is busy if it makes this many revisions between two observations. */
export const busyRevisions = 1_000
/**
 * Idle watchers get a bookmark only once a minute, so they may resume from a revision that is this many
 * observations old. The caches start that far back.
 */
const resumedObservations = 6

export interface CacheObservation {
  readonly revision: number
  readonly replicaCount: number
}

/** Returns a function to call about every ten seconds. */
export function cacheWarmer({
  kinds,
  cachers,
}: Pick<Parts, 'kinds' | 'cachers'>): (now: CacheObservation) => void {
  let previous = Number.POSITIVE_INFINITY
  return ({ revision, replicaCount }) => {
    if (replicaCount > 1 && revision - previous >= busyRevisions) {
      const resumeFrom = Math.max(1, previous - resumedObservations * busyRevisions)
      // Upstream does not cache Events, which are many and rarely watched.
      for (const kind of kinds.all())
        if (kind.verbs.includes('watch') && kind.storagePath !== 'events') cachers.for(kind, resumeFrom)
    }
    previous = revision
  }
}
