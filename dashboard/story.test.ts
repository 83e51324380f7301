import t from 'tap'
import type { Frame } from './protocol.ts'
import { tell } from './story.ts'
import { frameAt, killedTick } from './testing/fixtures.ts'

const storyOf = (...frames: readonly Frame[]) =>
  frames.flatMap((frame, index) => tell(frames[index - 1], frame)).map(({ text }) => text)

void t.test('a failover is told from its cause to its cost, each part once', async (t) => {
  t.same(storyOf(...Array.from({ length: 120 }, (_, tick) => frameAt(tick))), [
    'The store has 3 members, and m1 leads term 1.',
    'm1 was killed.',
    'No leader has a majority (2 of 3), so writes wait.',
    'm2 leads term 2, backed by a majority.',
    'Writes flowed again after 500 ms: 20 writes delayed · 0 lost.',
  ])
})

void t.test('a paused member that is killed does not run again', async (t) => {
  const killed = frameAt(killedTick)
  t.equal(storyOf({ ...killed, faults: [{ kind: 'paused', target: 'm1' }] }, killed).at(-1), 'm1 was killed.')
})

void t.test('a death that nobody asked for and a lost write are told', async (t) => {
  const frame = frameAt(1)
  t.equal(storyOf(frame, { ...frameAt(killedTick), faults: [] })[1], 'm1 ended and is being restarted.')
  t.match(
    storyOf(frame, { ...frame, traffic: { ...frame.traffic, lost: 1 } })[1],
    '1 acknowledged write lost',
  )
})
