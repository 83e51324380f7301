import { equal } from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import { GarbageQueue } from './garbage-queue.ts'
import { Mvcc } from './mvcc.ts'

void t.test('each hash is counted once, and items are dequeued in order', async () => {
  const step = fc.record({
    requestType: fc.constantFrom('push', 'compact', 'take'),
    count: fc.constantFrom(1, 3, 4095, 4096),
  })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 20 }), (steps) => {
      const queue = new GarbageQueue()
      /** Prefix sums of the hashes. One record becomes garbage at each revision. */
      const sums = [0]
      let compacted = 0
      let counted = 0
      let taken = 0
      for (const { requestType, count } of steps) {
        if (requestType === 'compact') {
          compacted = Math.min(compacted + count, sums.length - 1)
          counted = (counted + queue.countUpTo(compacted)) >>> 0
          equal(counted, sums[compacted])
        } else if (requestType === 'take') {
          for (let i = 0; i < count && taken < compacted; i += 1) equal(queue.shift().main, (taken += 1))
        } else {
          for (let i = 0; i < count; i += 1) {
            const main = sums.length
            const hash = Math.imul(main, 0x9e37_79b9) >>> 0
            queue.push(main, { main, sub: 0, slot: 0, sizeBytes: 1 }, hash)
            sums.push(((sums.at(-1) ?? 0) + hash) >>> 0)
          }
        }
        equal(queue.isDue(compacted), taken < compacted)
      }
    }),
    { numRuns: runs(50) },
  )
})

void t.test('deleting 100,000 keys in one transaction takes linear time', async (t) => {
  const value = new Uint8Array(0)
  const mvcc = new Mvcc(() => value)
  // A quadratic implementation would take minutes and time out.
  const keys = Array.from({ length: 100_000 }, (_, i) => `${i}`)
  for (const key of keys) mvcc.put(key, value, undefined)
  mvcc.commit()
  for (const key of keys) mvcc.delete(key)
  mvcc.commit()
  t.equal(mvcc.garbage.pendingCount, 2 * keys.length)
})
