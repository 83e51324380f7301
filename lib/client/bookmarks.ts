/** Asks for bookmarks on a client's open watches, which share one request (`lib/api/bookmark-request.ts`). */
import { bookmarksPath, type BookmarksResponse } from '../api/bookmark-request.ts'
import { trusted } from '../api/meta/json.ts'
import { ApiError } from '../api/meta/status.ts'
import { coalesceReads } from './coalesced-reads.ts'
import type { Transport } from './transport.ts'

/** `WatchStream.requestBookmark` for the watch with this id. */
export type RequestBookmark = (watchId: string) => Promise<number | undefined>

export function bookmarkRequester(transport: Transport): RequestBookmark {
  const wanted = new Set<string>()
  const request = coalesceReads<void, BookmarksResponse | undefined>(async () => {
    const path = `${bookmarksPath}?watches=${[...wanted].join()}`
    wanted.clear()
    try {
      return trusted(await transport.json({ method: 'GET', path }))
    } catch (error) {
      // A load balancer has chosen an older apiserver, or the client may not read this path.
      if (error instanceof ApiError && [403, 404].includes(error.code)) return undefined
      throw error
    }
  })
  return async (watchId) => {
    wanted.add(watchId)
    const response = await request()
    return response?.watches.includes(watchId) ? response.revision : undefined
  }
}
