/** Checks thousands of seeded sequences of WAL operations and crashes against a model. */
import * as fc from 'fast-check'
import t from 'tap'
import { assert } from '../../lib/platform/assert.ts'
import { type Random, seededRandom } from '../../lib/platform/random.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Entry, HardState } from '../types.ts'
import { toLogIndex } from '../types.ts'
import type { RecoveredWal } from './recovery.ts'
import { entry, hard, WalFixture, recoveredIndexesOf } from './wal.fixture.ts'

// Randomized tests can exceed tap's default timeout on a busy machine.
t.setTimeout(240_000 * runs(1))

/** The caller's view of the WAL: the submitted log and its durable prefix. */
class Model {
  entries: Entry[] = []
  hardState = hard(0)
  /** Entries up to this index have been released. */
  released = 0
  #submitted: {
    readonly sequence: number
    readonly entries: readonly Entry[]
    readonly hardState: HardState
  }[] = []

  append(sequence: number): void {
    this.#submitted.push({ sequence, entries: [...this.entries], hardState: this.hardState })
  }

  /** Releases a random number of entries that can no longer change. */
  release(durable: number, random: Random): number {
    const settled = this.#submitted.findLast(({ sequence }) => sequence <= durable)?.entries ?? []
    const changed = settled.findIndex((each, i) => this.entries[i] !== each)
    this.released = Math.max(this.released, random.int((changed < 0 ? settled.length : changed) + 1))
    return this.released
  }

  /** Whether the recovered WAL equals the last durable state or a later one. */
  matches(recovered: RecoveredWal | undefined, durable: number): boolean {
    const candidates = this.#submitted.filter(({ sequence }) => sequence >= durable)
    const states = durable === 0 ? [this.#start, ...candidates] : candidates
    const before = recovered?.offset.index ?? 0
    if (before > this.released) return false
    const found = states.find(
      ({ entries, hardState }) =>
        JSON.stringify(keysOf(entries.slice(before))) === JSON.stringify(keysOf(recovered?.entries ?? [])) &&
        hardState.term === (recovered?.hardState.term ?? 0) &&
        hardState.vote === recovered?.hardState.vote,
    )
    if (!found) return false
    this.entries = [...found.entries]
    this.hardState = found.hardState
    this.#start = { sequence: 0, entries: this.entries, hardState: this.hardState }
    this.#submitted = []
    return true
  }

  /** The state recovered at the last start. */
  #start: { sequence: number; entries: readonly Entry[]; hardState: HardState } = {
    sequence: 0,
    entries: [],
    hardState: hard(0),
  }
}

function keysOf(entries: readonly Entry[]): readonly string[] {
  return entries.map(({ index, term, data }) => `${index}/${term}/${data.length}`)
}

/** Performs random appends at random times. Some overwrite a suffix of the log. */
async function live(fixture: WalFixture, model: Model, random: Random): Promise<void> {
  for (let i = random.int(30); i >= 0; i -= 1) {
    const { length } = model.entries
    const keep = random.int(4) === 0 ? model.released + random.int(length - model.released + 1) : length
    const term = (model.entries[keep - 1]?.term ?? 0) + (keep < model.entries.length ? 1 : random.int(2))
    const count = random.int(4)
    const added = Array.from({ length: count }, (_, k) =>
      entry(keep + 1 + k, term, 'v'.repeat(random.int(200))),
    )
    if (count > 0) model.entries = [...model.entries.slice(0, keep), ...added]
    if (random.int(3) === 0) model.hardState = hard(model.hardState.term + 1, String(random.int(3)))
    const prevTerm = model.entries[keep - 1]?.term ?? 0
    model.append(fixture.append(added, prevTerm, model.hardState))
    if (random.int(3) > 0) fixture.wal.flush()
    if (random.int(6) === 0) fixture.wal.release(toLogIndex(model.release(fixture.durable, random)))
    await fixture.world.run(random.int(2) * random.float() * 3)
  }
}

void t.test(
  'no sequence of appends, syncs, releases, kills and power losses loses durable data or invents data',
  async (t) => {
    let startCount = 0
    await fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: (1n << 40n) - 1n }), async (seed) => {
        const random = seededRandom(seed)
        const fixture = new WalFixture(seed, 700)
        const model = new Model()
        for (let epoch = 0; epoch < 4; epoch += 1) {
          await live(fixture, model, random)
          assert(fixture.error === undefined, () => `the WAL failed: ${fixture.error?.message}`)
          const { durable } = fixture
          if (random.int(3) === 0) await fixture.kill()
          else fixture.powerCycle()
          const { recovered } = fixture.wal
          assert(
            model.matches(recovered, durable),
            () => `after write ${durable} was durable: found ${recoveredIndexesOf(recovered).join()}`,
          )
          startCount += 1
        }
      }),
      { numRuns: runs(300) },
    )
    t.equal(startCount, 4 * runs(300))
  },
)

void t.test('entries are read back correctly after overwrites and power loss', async (t) => {
  let checked = 0
  await fc.assert(
    fc.property(fc.bigInt({ min: 0n, max: (1n << 40n) - 1n }), async (seed) => {
      const random = seededRandom(seed)
      const fixture = new WalFixture(seed, 700)
      const model = new Model()
      for (let epoch = 0; epoch < 3; epoch += 1) {
        await live(fixture, model, random)
        await fixture.settle()
        for (let i = 0; i < 5 && model.entries.length > model.released; i += 1) {
          const from = model.released + random.int(model.entries.length - model.released)
          const to = from + 1 + random.int(model.entries.length - from)
          const bytesMax = random.int(600)
          const expected = model.entries.slice(from, to)
          const found = fixture.wal.read(toLogIndex(from + 1), toLogIndex(to), bytesMax)
          assert(found.length > 0, () => `nothing read of ${from + 1}..${to}`)
          const actual = keysOf(found).join()
          const whole = keysOf(expected.slice(0, found.length)).join()
          assert(actual === whole, () => `read ${actual}, not ${whole}`)
          const weight = (count: number) =>
            expected.slice(0, count).reduce((sum, { data }) => sum + data.length, 0)
          assert(found.length === 1 || weight(found.length) <= bytesMax, () => `more than ${bytesMax} bytes`)
          assert(
            found.length === expected.length || weight(found.length + 1) > bytesMax,
            () => 'read fewer entries than the limit allows',
          )
          checked += 1
        }
        fixture.restart()
      }
    }),
    { numRuns: runs(100) },
  )
  t.ok(checked > 500, `${checked} reads`)
})
