import t from 'tap'
import { startDeadline } from './start-deadline.ts'

/** The second at which a deadline of 15 s passes. */
function expiry(stateAt: (second: number) => string, pidAt = (_second: number) => 7): number {
  let second = 0
  const clock = { monotonicMs: () => second * 1000, slowdown: () => 1 }
  const processes = { find: () => ({ startTicks: 1, state: stateAt(second) }) }
  const isLate = startDeadline({ clock, processes }, 15_000)
  while (!isLate(pidAt(second))) second += 1
  return second
}

void t.test(
  'time does not count while the process waits for a CPU or its disk, on Linux or macOS',
  async (t) => {
    for (const state of ['R', 'D', 'U'])
      t.equal(
        expiry((second) => (second <= 60 ? state : 'S')),
        76,
        state,
      )
  },
)

void t.test('the wait ends for a process that sleeps, spins or keeps restarting', async (t) => {
  const restarting = expiry(
    () => 'R',
    (second) => 7 + second,
  )
  t.same([expiry(() => 'S'), expiry(() => 'R'), restarting], [16, 316, 16])
})
