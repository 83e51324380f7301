import t from 'tap'
import { shouldEvict } from './backend-health.ts'

void t.test('a backend that falls silent loses its clients after 1.3 s, unless it may be busy', async (t) => {
  const backends = [{ kind: 'ready', sinceMs: -5000, checkedMs: 500 }] as const
  const isEvictedAt = (nowMs: number, mayBeBusy = false) =>
    shouldEvict(
      { kind: 'silent', sinceMs: 0 },
      { nowMs, slowdown: 1, timeoutMs: 1000, backends, lastDataMs: 0, mayBeBusy },
    )
  t.same([isEvictedAt(1200), isEvictedAt(1300), isEvictedAt(10_000, true)], [false, true, false])
})
