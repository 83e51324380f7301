import t from 'tap'
import { sleep } from '../clock.ts'
import { createNodeClock } from './clock.ts'

void t.test('a timer of more than 25 days does not fire before a short one', async (t) => {
  const clock = createNodeClock()
  const fired: number[] = []
  const timers = [2 ** 31, 2 ** 73].map((delayMs) => clock.setTimer(delayMs, () => fired.push(delayMs)))
  await sleep(clock, 5)
  for (const timer of timers) timer.cancel()
  t.same(fired, [])
})
