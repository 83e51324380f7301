/**
 * Skedia's extension of the API with which a client learns that its open watches are up to date.
 *
 *     GET …?watch=true&allowWatchBookmarks=true  ──►  a response header has the watch's id
 *     GET /api/bookmarks?watches=ID,ID           ──►  the store's revision, and then a bookmark on each watch
 *
 * Every authenticated user may read the paths below `/api`, and an id is known only to its watcher.
 */
export const watchIdHeader = 'x-skedia-watch'
export const bookmarksPath = '/api/bookmarks'

export interface BookmarksResponse {
  /** A store revision that includes every write that was acknowledged before the request. */
  readonly revision: number
  /** The watches that will deliver a bookmark of at least that revision, unless they end first. */
  readonly watches: readonly string[]
}
