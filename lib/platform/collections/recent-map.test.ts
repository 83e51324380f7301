import * as fc from 'fast-check'
import t from 'tap'
import { RecentMap } from './recent-map.ts'
import { runs } from '../testing/runs.ts'

void t.test('it behaves like a Map, however long entries live', async (t) => {
  // Steps of up to 3,000 keys, so that the slots wrap around several times.
  const step = fc.record({ skipped: fc.nat(3000), ends: fc.option(fc.nat(20)) })
  await t.resolves(
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const map = new RecentMap<string>()
        const model = new Map<number, string>()
        let key = 0
        for (const { skipped, ends } of steps) {
          key += 1 + skipped
          map.add(key, `${key}`)
          model.set(key, `${key}`)
          const ended = ends === null ? undefined : [...model.keys()][ends]
          if (ended !== undefined && map.delete(ended) !== model.delete(ended)) return false
          if (map.delete(key + 1) || map.size !== model.size) return false
        }
        const isSame = [...model].every(([held, value]) => map.get(held) === value)
        return (
          isSame &&
          map.get(key + 1) === undefined &&
          `${map.values().sort()}` === `${[...model.values()].sort()}`
        )
      }),
      { numRuns: runs(100) },
    ),
  )
})
