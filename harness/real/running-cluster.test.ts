import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { awaitRecovery } from './running-cluster.ts'

const ready = { name: 's1', cut: false, restarts: 0, problem: false as const }
const stalled = { ...ready, problem: 'stalled', mayRecover: true }
const down = { ...ready, name: 's2', problem: 'down' }

async function wait(rowsAt: (nowMs: number) => Awaited<ReturnType<typeof awaitRecovery>>) {
  let nowMs = 0
  const clock = trusted<Clock>({
    monotonicMs: () => nowMs,
    slowdown: () => 1,
    setTimer: (ms: number, run: () => void) => {
      nowMs += ms
      queueMicrotask(run)
      return { cancel: () => {} }
    },
  })
  const rows = await awaitRecovery(clock, async () => rowsAt(nowMs))
  return { rows, nowMs }
}

t.test('a check waits only for processes that may recover without a command', async (t) => {
  t.same(await wait((nowMs) => [nowMs < 2000 ? stalled : ready]), { rows: [ready], nowMs: 2000 })
  t.same(await wait(() => [stalled]), { rows: [stalled], nowMs: 30_000 })
  t.same(await wait(() => [stalled, down]), { rows: [stalled, down], nowMs: 0 })
})
