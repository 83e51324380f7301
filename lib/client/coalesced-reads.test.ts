import t from 'tap'
import { coalesceReads } from './coalesced-reads.ts'

t.test('callers that arrive during a read share the next one, even if the first fails', async (t) => {
  const begun = Promise.withResolvers<void>()
  const ended = Promise.withResolvers<void>()
  let count = 0
  const read = coalesceReads(async (_key: string) => {
    count += 1
    if (count > 1) return count
    begun.resolve()
    await ended.promise
    throw new Error('failed')
  })
  const first = t.rejects(read('a'))
  await begun.promise
  const later = [read('a'), read('a')]
  ended.resolve()
  await first
  t.same(await Promise.all(later), [2, 2])
  t.equal(await read('a'), 3)
})
