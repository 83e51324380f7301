import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { canTrace, PowerCuts } from './power-cuts.ts'

t.setTimeout(300_000)
if (!canTrace) skipFile(t, 'needs strace')

t.test(
  'a real member loses no acknowledged write in a power cut, unless its WAL is not synced',
  async (t) => {
    const cuts = await PowerCuts.record('one member', 1n)
    t.equal(await cuts.findFailure(40), undefined)
    t.match(await cuts.findFailure(40, 'member/wal/N.wal'), /is lost|cannot (read|start)/)
  },
)

t.test('LevelDB keeps what a checkpoint covered, and each later batch whole or not at all', async (t) => {
  t.equal(await (await PowerCuts.record('backend', 1n)).findFailure(30), undefined)
})
