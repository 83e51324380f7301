import t from 'tap'
import { type BackoffState, crashBackoffLimits, nextBackoff, retryAtMs } from './backoff.ts'

t.test('the wait doubles from 10 s to 300 s and stays there', async (t) => {
  let backoff: BackoffState | undefined
  const delays: number[] = []
  for (let tries = 0; tries < 8; tries += 1) {
    backoff = nextBackoff(backoff, tries * 1000)
    delays.push(backoff.delayMs / 1000)
  }
  t.same(delays, [10, 20, 40, 80, 160, 300, 300, 300])
})

t.test('the first retry is immediate', async (t) => {
  t.equal(retryAtMs(undefined, 5000), 5000)
})

t.test('later delays are measured from the failure', async (t) => {
  t.equal(retryAtMs({ delayMs: 20_000, sinceMs: 0 }, 5000), 25_000)
})

t.test('the backoff resets after ten minutes', async (t) => {
  const old = { delayMs: 160_000, sinceMs: 0 }
  t.equal(retryAtMs(old, crashBackoffLimits.forgetAfterMs + 1), crashBackoffLimits.forgetAfterMs + 1)
  t.equal(nextBackoff(old, crashBackoffLimits.forgetAfterMs + 1).delayMs, 10_000)
  t.equal(nextBackoff(old, crashBackoffLimits.forgetAfterMs).delayMs, 300_000)
})
