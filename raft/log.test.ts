import * as fc from 'fast-check'
import t from 'tap'
import { assert } from '../lib/platform/assert.ts'
import { runs } from '../lib/platform/testing/runs.ts'
import { RaftLog } from './log.ts'
import type { Entry } from './types.ts'
import { toLogIndex, toTerm } from './types.ts'

const at = (index: number, term: number) => ({ index: toLogIndex(index), term: toTerm(term) })

function entries(first: number, ...terms: readonly number[]): readonly Entry[] {
  return terms.map((term, i) => ({ ...at(first + i, term), kind: 'normal', data: new Uint8Array(10) }))
}

function log(terms: readonly number[], commitIndex = 0, appliedIndex = 0): RaftLog {
  return new RaftLog({
    offset: at(0, 0),
    entries: entries(1, ...terms),
    commitIndex: toLogIndex(commitIndex),
    appliedIndex: toLogIndex(appliedIndex),
  })
}

function termsOf(subject: RaftLog): readonly number[] {
  return subject.slice(subject.firstIndex, 1e9).map(({ term }) => term)
}

void t.test(
  'restored entries are stable, and the commit index is the highest known one within the log',
  async (t) => {
    t.same([log([1, 1, 2]).stableIndex, log([1, 1, 2], 2).commitIndex], [3, 2])
    t.equal(log([1, 1, 2], 1, 3).commitIndex, 3, 'the state machine may be ahead of the hard state')
    t.equal(log([1, 1], 9).commitIndex, 2, 'a commit index past the end is clamped')
    t.throws(() => log([1], 0, 2), /applied index 2 is outside of the log/)
  },
)

void t.test('a conflict below the commit index is a bug, not a truncation', async (t) => {
  t.throws(() => log([1, 1], 2).appendAfter(at(0, 0), entries(1, 2)), /conflicts below the commit index/)
})

void t.test('a disk ack covers only entries that no later write has replaced', async (t) => {
  const subject = log([1])
  subject.append(entries(2, 1, 1))
  const first = subject.nextWrite(0)
  subject.appendAfter(at(1, 1), entries(2, 2))
  const second = subject.nextWrite(0)
  subject.appendAfter(at(1, 1), entries(2, 3, 3))
  const third = subject.nextWrite(0)
  t.same([subject.stableTo(first.sequence), subject.stableIndex], [false, 1])
  t.same([subject.stableTo(second.sequence), subject.stableIndex], [false, 1])
  t.same([subject.stableTo(third.sequence), subject.stableIndex], [true, 3])
})

void t.test('replacing a stable entry lowers the stable index', async (t) => {
  const subject = log([1, 1, 1])
  subject.appendAfter(at(1, 1), entries(2, 2))
  t.equal(subject.stableIndex, 1)
})

void t.test('only committed and stable entries are applied', async (t) => {
  const subject = log([1])
  subject.append(entries(2, 1, 1))
  subject.commitTo(toLogIndex(3), 0)
  t.same(
    subject.takeApplicable(1e9).map(({ index }) => index),
    [1],
  )
  subject.stableTo(subject.nextWrite(0).sequence)
  t.same(
    subject.takeApplicable(100).map(({ index }) => index),
    [2],
    'in portions',
  )
  t.equal(subject.hasApplicable, true)
})

void t.test('compaction keeps the last position for the consistency check', async (t) => {
  const subject = log([1, 1, 2, 2], 3, 3)
  subject.compactTo(toLogIndex(3))
  t.same(
    [subject.firstIndex, subject.termAt(toLogIndex(3)), subject.termAt(toLogIndex(2))],
    [4, 2, undefined],
  )
  t.same(subject.appendAfter(at(3, 2), entries(4, 2, 3)), 5)
  t.throws(() => subject.compactTo(toLogIndex(4)), /above the applied index/)
})

void t.test('a restored log starts after the snapshot and ignores acks of older writes', async (t) => {
  const subject = log([1, 1])
  subject.append(entries(3, 1))
  const { sequence } = subject.nextWrite(0)
  subject.restore(at(10, 4))
  t.same([subject.firstIndex, subject.lastIndex, subject.commitIndex, subject.stableIndex], [11, 10, 10, 10])
  t.equal(subject.stableTo(sequence), false)
  subject.append(entries(11, 4))
  t.equal(subject.nextWrite(0).prevTerm, 4)
})

void t.test('hints skip whole terms', async (t) => {
  const subject = log([1, 1, 1, 4, 4, 5, 5, 6, 6, 6])
  t.same(subject.lastNotAfter(at(10, 5)), at(7, 5))
  t.same(subject.lastNotAfter(at(10, 3)), at(3, 1))
  t.same(subject.lastNotAfter(at(99, 9)), at(10, 6))
  t.same(subject.lastNotAfter(at(2, 0)), at(0, 0))
})

void t.test(
  'appendAfter matches the leader’s log up to the last new entry and truncates only on conflict',
  async (t) => {
    const terms = fc.array(fc.nat({ max: 2 }), { maxLength: 8 }).map((steps) => {
      let term = 1
      return steps.map((step) => (term += step))
    })
    await fc.assert(
      fc.property(terms, terms, fc.nat({ max: 8 }), fc.nat({ max: 8 }), (mine, theirs, from, count) => {
        const subject = log(mine)
        const start = Math.min(from, theirs.length)
        const sent = theirs.slice(start, start + count)
        const prevTerm = theirs[start - 1] ?? 0
        const hasPrev = start === 0 || mine[start - 1] === prevTerm
        const result = subject.appendAfter(at(start, prevTerm), entries(start + 1, ...sent))
        if (!hasPrev) {
          t.same([result, termsOf(subject)], [undefined, mine])
          return
        }
        const conflict = sent.findIndex((term, i) => mine[start + i] !== term)
        const kept = conflict < 0 ? mine : mine.slice(0, start + conflict)
        const expected = conflict < 0 ? mine : [...kept, ...sent.slice(conflict)]
        t.same([result, termsOf(subject)], [start + sent.length, expected])
      }),
      { numRuns: runs(100) },
    )
  },
)

/** Returns a log backed by fake storage. */
function logWithStorage(heldBytesMax: number): { readonly subject: RaftLog; readonly reads: () => number } {
  const disk = new Map<number, Entry>()
  let reads = 0
  const restored = { offset: at(0, 0), entries: [], commitIndex: toLogIndex(0), appliedIndex: toLogIndex(0) }
  const subject = new RaftLog(restored, {
    heldBytesMax,
    read: (from, to, bytesMax) => {
      reads += 1
      const found: Entry[] = []
      for (let index = from; index <= to; index = toLogIndex(index + 1)) {
        const entry = disk.get(index)
        if (!entry) throw new Error(`entry ${index} was never written`)
        found.push(entry)
        if (found.length * 10 >= bytesMax) break
      }
      return found
    },
  })
  const nextWrite = subject.nextWrite.bind(subject)
  subject.nextWrite = (nowMs) => {
    const written = nextWrite(nowMs)
    for (const entry of written.entries) disk.set(entry.index, entry)
    return written
  }
  return { subject, reads: () => reads }
}

void t.test('a log that evicts applied entries behaves like one that keeps them in memory', async (t) => {
  let reads = 0
  const step = fc.record({
    operation: fc.constantFrom(
      'append',
      'append',
      'replace',
      'commit',
      'commit',
      'apply',
      'apply',
      'compact',
    ),
    by: fc.nat({ max: 5 }),
  })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20, maxLength: 60 }), (steps) => {
      const small = logWithStorage(80)
      const whole = log([])
      const subject = small.subject
      let term = 1
      for (const { operation, by } of steps) {
        if (operation === 'replace') term += 1
        for (const each of [whole, subject]) {
          const keep =
            operation === 'replace' ? Math.max(each.commitIndex, each.lastIndex - by) : each.lastIndex
          const prev = at(keep, each.termAt(toLogIndex(keep)) ?? 0)
          if (operation === 'append' || operation === 'replace')
            each.appendAfter(prev, entries(keep + 1, ...Array.from({ length: by + 1 }, () => term)))
          each.stableTo(each.nextWrite(0).sequence)
          if (operation === 'commit')
            each.commitTo(toLogIndex(Math.min(each.lastIndex, each.commitIndex + by)), 0)
          if (operation === 'apply') each.takeApplicable(by * 200)
          if (operation === 'compact')
            each.compactTo(toLogIndex(Math.min(each.appliedIndex, each.firstIndex + by)))
        }
        for (let index = 0; index <= whole.lastIndex + 1; index += 1) {
          const found = subject.termAt(toLogIndex(index))
          const expected = whole.termAt(toLogIndex(index))
          assert(found === expected, () => `term ${found} at ${index}, not ${expected}`)
        }
        const ends = [subject, whole].map((each) => `${each.firstIndex} ${each.lastTerm}`)
        assert(ends[0] === ends[1], () => `first index and last term: ${ends.join(', not ')}`)
        const found: Entry[] = []
        while (subject.firstIndex + found.length <= subject.lastIndex) {
          found.push(...subject.slice(toLogIndex(subject.firstIndex + found.length), 25))
        }
        const actual = found.map(({ index, term }) => `${index}/${term}`).join()
        const expected = whole
          .slice(whole.firstIndex, 1e9)
          .map(({ index, term }) => `${index}/${term}`)
          .join()
        assert(actual === expected, () => `entries ${actual}, not ${expected}`)
      }
      reads += small.reads()
    }),
    { numRuns: runs(100) },
  )
  t.ok(reads > 100, `${reads} reads from the disk`)
})
