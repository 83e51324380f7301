import t from 'tap'
import type { DashboardFrame } from './protocol.ts'
import { describeFrameChanges } from './story.ts'
import { testFrameAt, killedTick } from './testing/fixtures.ts'

const storyOf = (...frames: readonly DashboardFrame[]) =>
  frames.flatMap((frame, index) => describeFrameChanges(frames[index - 1], frame)).map(({ text }) => text)

void t.test('a failover is described in order from cause to cost, without repetition', async (t) => {
  t.same(storyOf(...Array.from({ length: 120 }, (_, tick) => testFrameAt(tick))), [
    'The store has 3 members, and m1 is the leader in term 1.',
    'm1 was killed.',
    'There is no leader, so writes are blocked. Members running: 2 of 3; a quorum needs 2.',
    'm2 is the leader in term 2.',
    'Writes resumed after 500 ms: 20 writes delayed · 0 lost.',
  ])
})

void t.test('killing a paused member is not reported as resuming it', async (t) => {
  const killed = testFrameAt(killedTick)
  t.equal(storyOf({ ...killed, faults: [{ kind: 'paused', target: 'm1' }] }, killed).at(-1), 'm1 was killed.')
})

void t.test('unexpected exits and lost writes are reported', async (t) => {
  const frame = testFrameAt(1)
  t.equal(storyOf(frame, { ...testFrameAt(killedTick), faults: [] })[1], 'm1 exited and is being restarted.')
  t.match(
    storyOf(frame, { ...frame, traffic: { ...frame.traffic, lost: 1 } })[1],
    '1 acknowledged write lost',
  )
})

void t.test('the links of a partition make one line', async (t) => {
  const faults = ['m2', 'm3'].map((peer) => ({ kind: 'link-cut', target: 'm1', peer }) as const)
  t.same(storyOf(testFrameAt(1), { ...testFrameAt(2), faults }, testFrameAt(3)).slice(1), [
    'The links m1–m2 and m1–m3 were cut.',
    'The links m1–m2 and m1–m3 work again.',
  ])
})

void t.test('a loss of power makes one line', async (t) => {
  const processes = ['m3', 'a3']
  const faults = [
    ...processes.map((target) => ({ kind: 'killed', target }) as const),
    { kind: 'no-power', target: 'n3', processes } as const,
  ]
  t.same(storyOf(testFrameAt(1), { ...testFrameAt(2), faults }, testFrameAt(3)).slice(1), [
    'n3 lost power.',
    'n3 has power again.',
  ])
})
