import t from 'tap'
import { checkHistory } from './check-history.ts'
import { crowd } from './crowd.fixture.ts'
import { checkLinearizable } from './linearizable.ts'
import { get, put } from './scripted-history.fixture.ts'
import type { Verdict } from './verdict.ts'

t.test('valid and invalid histories of 100,000 operations by 100 clients are checked', async (t) => {
  const timed = (name: string, check: () => Verdict) => {
    const before = process.cpuUsage()
    const { result } = check()
    t.comment(`${name}: ${Math.round(process.cpuUsage(before).user / 1000)} ms of CPU time`)
    return result
  }
  const script = crowd(100_000)
  const right = script.history()
  const wrong = script.run(put('r/0', 'new')).run(get('r/0'), { isStale: true }).history()
  t.equal(
    timed('all checkers', () => checkHistory(right)),
    'held',
  )
  t.equal(
    timed('the search alone', () => checkLinearizable(right.operations)),
    'held',
  )
  t.equal(
    timed('all checkers, with a stale read at the end', () => checkHistory(wrong)),
    'violated',
  )
})
