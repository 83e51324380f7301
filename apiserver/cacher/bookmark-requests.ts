/** Sends bookmarks to the watches that ask for one (`lib/api/bookmark-request.ts`). */
import type { BookmarksResponse } from '../../lib/api/bookmark-request.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import type { RevisionReader } from '../storage/revision-reader.ts'
import { type Cacher, CannotCatchUp } from './cacher.ts'
import type { CacheWatcher } from './watcher.ts'

export class BookmarkRequests {
  readonly #revisions: RevisionReader
  readonly #tasks: TaskGroup
  readonly #open = new Map<string, { readonly cacher: Cacher; readonly watcher: CacheWatcher }>()

  constructor(revisions: RevisionReader, tasks: TaskGroup) {
    this.#revisions = revisions
    this.#tasks = tasks
  }

  /** Returns a function that removes the watch again. */
  register(id: string, cacher: Cacher, watcher: CacheWatcher): () => void {
    this.#open.set(id, { cacher, watcher })
    return () => {
      this.#open.delete(id)
    }
  }

  /**
   * Schedules a bookmark at the store's current revision for each watch in `ids`, and returns those watches.
   * It does not wait for the caches, so a lagging cache delays only its own watches. The response omits
   * watches on other apiservers, and watches whose cache cannot catch up. @throws StoreError
   */
  async request(ids: readonly string[]): Promise<BookmarksResponse> {
    const revision = await this.#revisions.current()
    const watches = [...new Set(ids)].filter((id) => this.#open.get(id)?.cacher.canReach(revision))
    for (const id of watches) this.#tasks.run('bookmark', (signal) => this.#send(id, revision, signal))
    return { revision, watches }
  }

  async #send(id: string, revision: number, signal: AbortSignal): Promise<void> {
    const open = this.#open.get(id)
    try {
      await open?.cacher.waitFor(revision, deadlinesMs.request, signal)
      open?.watcher.bookmark(open.cacher.revision)
    } catch (error) {
      // The cache did not catch up in time, so send no bookmark. The client has the same deadline, after
      // which it reopens its watch.
      if (!(error instanceof DeadlineExceeded || error instanceof CannotCatchUp)) throw error
    }
  }
}
