/**
 * Requests bookmarks for a client's open watches, several watches per request
 * (`lib/api/bookmark-request.ts`).
 */
import { bookmarksPath, type BookmarksResponse } from '../api/bookmark-request.ts'
import { trusted } from '../api/meta/json.ts'
import { ApiError } from '../api/meta/status.ts'
import { coalesceReads } from './coalesced-reads.ts'
import type { ApiTransport } from './transport.ts'

/** `WatchStream.requestBookmark` for the watch with this id. */
export type RequestBookmark = (watchId: string) => Promise<number | undefined>

/** Keeps the URL short. A controller-manager has a watch for each CRD. */
const watchesPerRequestMax = 200

export function bookmarkRequester(transport: ApiTransport): RequestBookmark {
  const wanted = new Set<string>()
  const request = coalesceReads<void, ReadonlyMap<string, number>>(async () => {
    const ids = [...wanted]
    wanted.clear()
    const responses: Promise<BookmarksResponse>[] = []
    while (ids.length > 0) responses.push(send(transport, ids.splice(0, watchesPerRequestMax)))
    const revisions = new Map<string, number>()
    for (const { watches, revision } of await Promise.all(responses))
      for (const id of watches) revisions.set(id, revision)
    return revisions
  })
  return async (watchId) => {
    wanted.add(watchId)
    return (await request()).get(watchId)
  }
}

async function send(transport: ApiTransport, ids: readonly string[]): Promise<BookmarksResponse> {
  try {
    return trusted(await transport.json({ method: 'GET', path: `${bookmarksPath}?watches=${ids.join()}` }))
  } catch (error) {
    // A load balancer has chosen an older apiserver, or the client may not read this path.
    if (error instanceof ApiError && [403, 404].includes(error.code)) return { revision: 0, watches: [] }
    throw error
  }
}
