import t from 'tap'
import type { Clock } from '../../lib/platform/clock.ts'
import type { ReadIndexResult } from '../../raft/raft-node.ts'
import { toLogIndex } from '../../raft/types.ts'
import { LinearizableReads } from './reads.ts'

/** Builds a read queue in which the test confirms each round and time advances only while a read runs. */
function fixture() {
  const state = { nowMs: 0, appliedIndex: 5 }
  const timers: (() => void)[] = []
  const rounds: ((result: ReadIndexResult) => void)[] = []
  const beforeTurn: (() => void)[] = []
  const clock: Clock = {
    wallMs: () => state.nowMs,
    slowdown: () => 1,
    monotonicMs: () => state.nowMs,
    setTimer: (_delayMs, callback) => {
      timers.push(callback)
      return { cancel: () => timers.splice(timers.indexOf(callback), 1) }
    },
  }
  const reads = new LinearizableReads({
    clock,
    raft: { readIndex: (done) => rounds.push(done), beforeTurn: (work) => beforeTurn.push(work) },
    appliedIndex: () => state.appliedIndex,
  })
  const responded: number[] = []
  const failed: string[] = []
  const invoke = (name: number, tookMs: number) =>
    reads.linearizable(
      1_000,
      () => {
        responded.push(name)
        state.nowMs += tookMs
      },
      ({ code }) => failed.push(code),
    )
  const confirm = (index: number) => {
    for (const work of beforeTurn.splice(0)) work()
    for (const done of rounds.splice(0)) done({ ok: true, index: toLogIndex(index) })
  }
  const turn = () => {
    for (const timer of timers.splice(0)) timer()
  }
  return { state, reads, responded, failed, invoke, confirm, turn }
}

void t.test('small reads in one round are served in one turn', async (t) => {
  const { invoke, confirm, responded } = fixture()
  for (let name = 1; name <= 100; name += 1) invoke(name, 0.05)
  confirm(5)
  t.equal(responded.length, 100)
})

void t.test('large reads keep their order and yield to the event loop every 5 ms', async (t) => {
  const { invoke, confirm, turn, responded, failed } = fixture()
  for (let name = 1; name <= 5; name += 1) invoke(name, 3)
  confirm(5)
  t.same(responded, [1, 2])
  invoke(6, 3)
  confirm(5)
  t.same(responded, [1, 2], 'a later read waits its turn')
  turn()
  t.same(responded, [1, 2, 3, 4])
  turn()
  t.same(responded, [1, 2, 3, 4, 5, 6])
  t.same(failed, [])
})

void t.test('new reads and later pages of large reads take turns, however many of either wait', async (t) => {
  const { invoke, confirm, turn, responded, failed, reads, state } = fixture()
  for (let name = 101; name <= 400; name += 1) {
    const run = () => {
      responded.push(name)
      state.nowMs += 10
    }
    reads.later({ run, fail: ({ code }) => failed.push(code) })
  }
  for (const name of [1, 2, 3]) invoke(name, 10)
  confirm(5)
  t.same(responded, [])
  turn()
  turn()
  t.same(responded, [101, 1, 102, 2])
  reads.close()
  t.equal(failed.length, 299)
})

void t.test('a read waits until the member has applied the read index', async (t) => {
  const { invoke, confirm, responded, state, reads } = fixture()
  invoke(1, 0)
  confirm(7)
  reads.applied()
  t.same(responded, [])
  state.appliedIndex = 7
  reads.applied()
  t.same(responded, [1])
})

void t.test('pending reads fail on close or timeout', async (t) => {
  const { invoke, confirm, turn, responded, failed, reads } = fixture()
  invoke(1, 20)
  confirm(7)
  reads.expire(999)
  t.same(failed, [])
  reads.expire(1_000)
  t.same(failed, ['timeout'])
  for (let name = 2; name <= 4; name += 1) invoke(name, 20)
  confirm(5)
  reads.expire(2_000)
  reads.close()
  turn()
  t.same(responded, [2])
  t.same(failed, ['timeout', 'closed', 'closed'])
})
