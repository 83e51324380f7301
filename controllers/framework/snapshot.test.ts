import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ApiObject, CacheChange } from '../../lib/client/index.ts'
import { CacheSnapshot, type TrackedCache } from './snapshot.ts'

/** Two caches that catch up by listing, one after the other. The first `changeCount` lists bring a change. */
function listingCaches(changeCount: number): TrackedCache<ApiObject>[] {
  let revision = 0
  return [0, 1].map(() => {
    let version = 0
    let recorder: (change: CacheChange<ApiObject>) => void = () => {}
    const informer = {
      stale: { resourceVersion: () => `${version}` },
      record: (next: typeof recorder) => ((recorder = next), () => {}),
      current: async () => {
        version = revision += 1
        const change = { key: 'a', before: undefined, after: undefined, revision, isListed: true }
        if (revision <= changeCount) recorder(change)
      },
    }
    return trusted({ informer })
  })
}

t.test('lists that keep skipping the common revision fail the snapshot', async (t) => {
  const { signal } = new AbortController()
  await t.resolves(new CacheSnapshot().take(listingCaches(4), signal))
  await t.rejects(new CacheSnapshot().take(listingCaches(6), signal), /no common revision after 3 lists/)
})
