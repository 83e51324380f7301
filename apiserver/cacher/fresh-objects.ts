/**
 * Reads that must be at least as new as a revision. They use the watch cache once it has caught up, and the
 * store if the cache is loading, is too far behind, or receives no progress notifications.
 */
import type { Kind } from '../../lib/api/kind.ts'
import { tooLargeResourceVersion } from '../../lib/api/meta/status.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { RevisionReader } from '../storage/revision-reader.ts'
import { type Cacher, CannotCatchUp } from './cacher.ts'
import type { CacherSet } from './cacher-set.ts'

/** How long a read waits for the cache to reach a revision. */
const freshnessWaitMs = 3_000

export interface ReadSources {
  readonly cachers: CacherSet
  readonly storage: ObjectStorage
  readonly revisions: RevisionReader
}

/**
 * Returns the kind's cache once it has reached `revision` or, by default, every write acknowledged before
 * this call.
 * @returns undefined when the store has to be read instead
 * @throws ApiError 504 for a future revision; StoreError; the signal's reason
 */
export async function freshObjects(
  sources: Pick<ReadSources, 'cachers' | 'revisions'>,
  kind: Kind,
  revision: number | undefined,
  signal: AbortSignal,
): Promise<Cacher | undefined> {
  const cacher = sources.cachers.for(kind)
  const wanted = revision ?? (await sources.revisions.current())
  try {
    await cacher.waitFor(wanted, freshnessWaitMs, signal)
    return cacher
  } catch (error) {
    if (signal.aborted) throw error
    sometimes('cacher: a read goes to a store that reports no progress', error instanceof CannotCatchUp)
    if (!(error instanceof CannotCatchUp || error instanceof DeadlineExceeded)) throw error
    sometimes('cacher: a read times out waiting for the cache', error instanceof DeadlineExceeded)
    if (revision === undefined) return undefined
    const isBehind = error instanceof DeadlineExceeded && cacher.isReady
    const reached = isBehind ? cacher.revision : await sources.revisions.current()
    if (reached < revision) throw tooLargeResourceVersion(String(revision), String(reached), 1)
    return undefined
  }
}
