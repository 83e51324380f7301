import t from 'tap'
import { starvedMsBetween } from './starvation.ts'

t.test('a thread is starved only if it waits long, and much longer than it runs', async (t) => {
  const before = new Map([['1', { ranMs: 5_000, waitedMs: 5_000, throttledCount: 3 }]])
  const after = (ranMs: number, waitedMs: number, { id = '1', throttledCount = 3 } = {}) =>
    starvedMsBetween(
      before,
      new Map([[id, { ranMs: 5_000 + ranMs, waitedMs: 5_000 + waitedMs, throttledCount }]]),
    )
  t.equal(after(8, 990), 990, 'beside 120 busy loops')
  t.equal(after(250, 750), 0, 'a busy thread beside three others')
  t.equal(after(1, 100), 0, 'an idle thread')
  t.equal(after(8, 990, { id: '2' }), 0, 'the totals of a new thread')
  t.equal(after(50, 950, { throttledCount: 13 }), 0, 'a container at its CPU limit')
})
