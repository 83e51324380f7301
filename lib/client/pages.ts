/** Paginated lists. */
import { isGone } from '../api/meta/status.ts'
import { sometimes } from '../platform/instrumentation/coverage.ts'
import type { ListOptions, ListResult, ResourceClient } from './api-client.ts'
import { isTooLarge } from './transport.ts'

/** Objects per page. */
export const pageLimit = 500

/**
 * Lists all objects at one resourceVersion. If a continue token expires, it falls back to an unpaginated
 * list, as client-go's pager does, so the result is always consistent. Skedia's apiserver limits the bytes of
 * a page; with one that does not, a page that is too large is requested again with fewer objects.
 */
export async function listAll<T>(
  client: Pick<ResourceClient<unknown, T>, 'list'>,
  options: ListOptions = {},
): Promise<ListResult<T>> {
  const items: T[] = []
  let token: string | undefined
  for (let limit = pageLimit; ;) {
    try {
      const page = await client.list({ ...options, limit, continue: token })
      items.push(...page.items)
      token = page.continue
      if (token === undefined) return { resourceVersion: page.resourceVersion, items }
    } catch (error) {
      if (isTooLarge(error) && limit > 1) {
        limit = Math.ceil(limit / 8)
        continue
      }
      if (token === undefined || !isGone(error)) throw error
      sometimes('client: an expired page falls back to a whole list')
      return client.list(options)
    }
  }
}
