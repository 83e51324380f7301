/**
 * A long, correct history of 100 clients on eight keys. One write in twenty has an unknown outcome, and
 * unrelated writers consume revisions.
 */
import { seededRandom } from '../../lib/platform/random.ts'
import { steps, type Transaction } from '../history/history.ts'
import { get, put, ScriptedHistory } from './scripted-history.fixture.ts'

export function crowd(operations: number): ScriptedHistory {
  const random = seededRandom(1n)
  const script = new ScriptedHistory()
  for (let index = 0; index < operations; index += 1) {
    const key = `r/${random.int(8)}`
    const value = `v${index}`
    const guards = [{ key, value: script.entries.find((entry) => entry.key === key)?.value ?? '' }]
    const swap: Transaction = { ...put(key, value), guards, failure: get(key).success }
    const write = [
      put(key, value),
      swap,
      swap,
      steps({ type: 'put', key, value, isBlind: true }),
      steps({ type: 'delete', key }),
    ][random.int(10)]
    const isUnknown = write !== undefined && random.int(20) === 0
    if (random.int(50) === 0) script.revision += 1
    script.run(write ?? get(key), {
      client: `c${index % 100}`,
      spanMs: [script.nowMs - random.int(490), script.nowMs + 20 + random.int(490)],
      observed: isUnknown ? 'unknown' : undefined,
      isLost: isUnknown && random.int(2) === 0,
    })
  }
  return script.wait(1000)
}
