import t from 'tap'
import { seededRandom } from '../../lib/platform/random.ts'
import { SortedMap } from './sorted-map.ts'

t.test('prefixes are listed in order while the map grows over many chunks and empties again', async (t) => {
  const random = seededRandom(1n)
  const map = new SortedMap<string>()
  const model = new Set<string>()
  const check = () => {
    for (const prefix of ['', '0/', '2/', '2/1', '4/', '5/', '/'])
      t.equal(
        map.withPrefix(prefix).join(),
        [...model]
          .filter((key) => key.startsWith(prefix))
          .sort()
          .join(),
      )
  }
  for (let round = 0; round < 2; round += 1) {
    for (let n = 0; n < 5_000; n += 1) {
      const key = `${random.int(5)}/${random.int(2_000)}`
      map.set(key, key)
      model.add(key)
    }
    check()
    for (const removed of ['2/', '']) {
      for (const key of model) if (key.startsWith(removed) && model.delete(key)) map.delete(key)
      map.delete('absent')
      check()
    }
  }
})
