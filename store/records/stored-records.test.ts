import * as fc from 'fast-check'
import t from 'tap'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Backend, BackendWrite } from '../backend/backend.ts'
import { MemoryBackendHost } from '../backend/memory/memory-backend.ts'
import {
  checkRecord,
  encodeRecord,
  type RecordWithId,
  allRecordKeys,
  type RecordId,
  sealRecord,
} from '../mvcc/record.ts'
import { decodeBlock, encodeBlock, packBlocks } from './block.ts'
import { StoredRecords } from './stored-records.ts'

const events = { onFailure: () => {} }

/** The records of a transaction that put values of these sizes. */
function recordsOf(main: number, sizes: readonly number[]): readonly RecordWithId[] {
  return sizes.map((size, sub) => {
    const fields = {
      modRevision: main,
      createRevision: main,
      version: 1,
      lease: undefined,
      isTombstone: false,
    }
    const record = encodeRecord(fields, `key ${main}/${sub}`, new Uint8Array(size).fill(main))
    sealRecord(record, { sub, isLast: sub === sizes.length - 1 })
    return { main, sub, record }
  })
}

const textOf = ({ main, sub }: RecordId): string => `${main}/${sub}`

/** Drops records and returns the batches that remove them. */
function removal(records: StoredRecords, gone: readonly RecordId[]): readonly (readonly BackendWrite[])[] {
  for (const recordId of gone) records.drop(recordId)
  return [...records.sweep()]
}

/** Tracks the records that must exist, by id, and checks them after each restart. */
class Model {
  readonly #host = new MemoryBackendHost({ clock: createNodeClock(), checkpointMs: 0 })
  readonly #held = new Map<string, RecordWithId>()
  #covered = { revision: 1, held: new Map<string, RecordWithId>() }
  #revision = 1
  #backend: Backend | undefined
  #records: StoredRecords | undefined

  async open(): Promise<{ readonly backend: Backend; readonly records: StoredRecords }> {
    this.#backend ??= await this.#host.open('db-1', events)
    this.#records ??= new StoredRecords({ backend: this.#backend, path: 'db-1' })
    return { backend: this.#backend, records: this.#records }
  }

  async add(transactions: readonly (readonly number[])[]): Promise<void> {
    const { backend, records } = await this.open()
    const added = transactions.flatMap((sizes) => recordsOf((this.#revision += 1), sizes))
    backend.write(records.append(added, this.#revision))
    for (const each of added) this.#held.set(textOf(each), each)
  }

  /** Removes every `every`-th checkpointed record. */
  async remove(every: number, from: number): Promise<void> {
    const { backend, records } = await this.open()
    const recordIds = [...this.#held.values()].filter(
      ({ main }, i) => i % every === from % every && main <= this.#covered.revision,
    )
    for (const batch of removal(records, recordIds)) backend.write(batch)
    for (const recordId of recordIds) this.#held.delete(textOf(recordId))
  }

  async checkpoint(): Promise<void> {
    const { backend } = await this.open()
    await new Promise((resolve) => backend.checkpoint(resolve))
    this.#covered = { revision: this.#revision, held: new Map(this.#held) }
  }

  /** Simulates power loss and reloads. */
  async crash(seed: number): Promise<void> {
    this.#host.crash(seededRandom(BigInt(seed)))
    this.#backend = undefined
    this.#records = undefined
    const { backend, records } = await this.open()
    const found = new Map<string, RecordWithId>()
    const order: RecordId[] = []
    const { later } = await records.load(backend.scan(allRecordKeys), this.#covered.revision, (each) => {
      found.set(textOf(each), each)
      order.push(each)
    })
    backend.write(later)
    const sorted = [...order].sort((a, b) => a.main - b.main || a.sub - b.sub)
    if (order.some((recordId, i) => recordId !== sorted[i])) throw new Error('records came out of order')
    for (const text of found.keys()) if (!this.#covered.held.has(text)) throw new Error(`${text} came back`)
    for (const text of this.#covered.held.keys()) {
      // A removal after the checkpoint may be lost.
      if (this.#held.has(text) && !found.has(text)) throw new Error(`${text} is lost`)
    }
    this.#revision = this.#covered.revision
    this.#held.clear()
    for (const [text, each] of found) this.#held.set(text, each)
    this.#covered = { revision: this.#revision, held: found }
  }

  async check(): Promise<void> {
    const { records } = await this.open()
    for (const held of this.#held.values()) {
      const found = records.read(held)
      if (!found || checkRecord(found, held) !== undefined || found.length !== held.record.length)
        throw new Error(`${textOf(held)} is not read as it was written`)
    }
  }

  /** Opens a snapshot and returns a function that checks that it has not changed. */
  async snapshot(): Promise<() => void> {
    const { records } = await this.open()
    const snapshot = records.openSnapshot()
    const held = [...this.#held.values()]
    return () => {
      for (const recordId of held) {
        const found = snapshot.read(recordId)
        if (found === undefined || checkRecord(found, recordId) !== undefined)
          throw new Error(`${textOf(recordId)} is gone from a snapshot that held it`)
      }
      snapshot.close()
    }
  }
}

const size = fc.oneof(fc.nat(40), fc.nat(3000), fc.constant(20_000))
const transactions = fc.array(fc.oneof(fc.tuple(size), fc.array(size, { minLength: 1, maxLength: 40 })), {
  minLength: 1,
  maxLength: 50,
})
const action = fc.oneof(
  transactions.map((each) => (model: Model) => model.add(each)),
  fc.tuple(fc.integer({ min: 1, max: 5 }), fc.nat(4)).map(
    ([every, from]) =>
      (model: Model) =>
        model.remove(every, from),
  ),
  fc.constant((model: Model) => model.checkpoint()),
  fc.nat(1000).map((seed) => (model: Model) => model.crash(seed)),
)

void t.test('records match a model across appends, removals, checkpoints and power loss', async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 14 }), async (actions) => {
      const model = new Model()
      for (const act of actions) {
        await act(model)
        await model.check()
      }
      await model.crash(0)
    }),
    { numRuns: runs(150) },
  )
})

void t.test('records hidden by a mark stay removed if power is lost after a block rewrite', async () => {
  for (let seed = 0; seed < 40; seed += 1) {
    const model = new Model()
    await model.add(Array.from({ length: 64 }, () => [100]))
    await model.checkpoint()
    await model.remove(4, 0)
    await model.checkpoint()
    await model.remove(2, 1)
    await model.crash(seed)
    await model.check()
  }
})

void t.test('a block from before a crash is not confused with a new block at the same key', async (t) => {
  const backend = await new MemoryBackendHost({ clock: createNodeClock() }).open('db-1', events)
  const open = () => new StoredRecords({ backend, path: 'db-1' })
  const added = Array.from({ length: 32 }, (_, i) => recordsOf(i + 2, [100])).flat()
  backend.write(open().append(added.slice(0, 10), 9))
  await new Promise((resolve) => backend.checkpoint(resolve))

  const records = open()
  const { later } = await records.load(backend.scan(allRecordKeys), 1, () => {})
  backend.write(later)
  backend.write(records.append(added, 9))
  backend.write(removal(records, added.slice(0, 20)).flat())
  for (const recordId of added.slice(20)) t.same(records.read(recordId), recordId.record)
  const found: RecordWithId[] = []
  await open().load(backend.scan(allRecordKeys), 100, (each) => found.push(each))
  t.same(found, added.slice(20))
})

void t.test('a block with no live records is deleted once, without being read', async (t) => {
  const backend = await new MemoryBackendHost({ clock: createNodeClock() }).open('db-1', events)
  const records = new StoredRecords({ backend, path: 'db-1' })
  const added = Array.from({ length: 3200 }, (_, i) => recordsOf(i + 2, [100])).flat()
  backend.write(records.append(added, 9))
  backend.get = () => {
    throw new Error('a block is read')
  }
  const removals = removal(records, added.toReversed()).flat()
  t.same(removal(records, []), [])
  t.ok(removals.length === 100 && removals.every(({ value }) => value === undefined))
})

void t.test('remaining blocks are still found after closeGaps', async (t) => {
  const backend = await new MemoryBackendHost({ clock: createNodeClock() }).open('db-1', events)
  const records = new StoredRecords({ backend, path: 'db-1' })
  const added = Array.from({ length: 600 * 32 }, (_, i) => recordsOf(i + 2, [0])).flat()
  backend.write(records.append(added, 9))
  const isKept = (_: unknown, i: number) => Math.floor(i / 32) % 3 === 0 && i % 32 >= 20
  backend.write(
    removal(
      records,
      added.filter((each, i) => !isKept(each, i)),
    ).flat(),
  )
  const kept = added.filter(isKept)
  t.ok(kept.every((recordId) => records.read(recordId)?.length === recordId.record.length))
  const found: RecordWithId[] = []
  await new StoredRecords({ backend, path: 'db-1' }).load(
    backend.scan(allRecordKeys),
    added.length + 2,
    (each) => found.push(each),
  )
  t.same(found, kept)
})

void t.test('a snapshot is unaffected by removals and block rewrites', async () => {
  const model = new Model()
  await model.add(Array.from({ length: 200 }, () => [100]))
  await model.checkpoint()
  await model.remove(3, 0)
  const showsAll = await model.snapshot()
  for (const from of [0, 1, 2]) await model.remove(4, from)
  await model.remove(1, 0)
  await model.add([[5]])
  showsAll()
})

void t.test('small consecutive records share a block, and removing them frees space', async (t) => {
  const backend = await new MemoryBackendHost({ clock: createNodeClock() }).open('db-1', events)
  const records = new StoredRecords({ backend, path: 'db-1' })
  const added = Array.from({ length: 32 }, (_, i) => recordsOf(i + 2, [100])).flat()
  const writes = records.append(added, 9)
  t.equal(writes.length, 1)
  backend.write(writes)
  const whole = writes[0]?.value?.length ?? 0
  const removals = (gone: readonly RecordId[]) => removal(records, gone).flat()
  const marked = removals(added.slice(0, 10))
  t.match(marked, [{ key: { length: 14 }, value: { length: 8 } }], 'a third is gone: only a mark is written')
  backend.write(marked)
  const rewritten = removals(added.slice(10, 20))
  t.match(rewritten, [{ value: undefined }, { key: { length: 13 } }], 'most are gone: the block is rewritten')
  t.ok((rewritten[1]?.value?.length ?? whole) < whole / 2)
  backend.write(rewritten)
  t.same(records.read(added[25] ?? { main: 0, sub: 0 }), added[25]?.record)
  t.match(removals(added.slice(20)), [{ key: { length: 13 }, value: undefined }], 'none is left')
})

void t.test('any flipped bit in a block fails the block or record checksum', (t) => {
  const [block] = packBlocks([recordsOf(7, [3]), recordsOf(8, [5]), recordsOf(9, [2])].flat(), 40)
  if (block === undefined) throw new Error('no block')
  const bytes = encodeBlock(block)
  const isWhole = (found: ReturnType<typeof decodeBlock>) =>
    typeof found !== 'string' &&
    found.records.every((record, i) => record && checkRecord(record, { main: 7 + i, sub: 0 }) === undefined)
  t.ok(isWhole(decodeBlock(bytes, block.first)))
  const missed: number[] = []
  for (let bit = 0; bit < bytes.length * 8; bit += 1) {
    const flipped = Uint8Array.from(bytes)
    flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    if (isWhole(decodeBlock(flipped, block.first))) missed.push(bit)
  }
  t.same(missed, [])
  for (let length = 0; length < bytes.length; length += 1) {
    if (isWhole(decodeBlock(bytes.subarray(0, length), block.first))) t.fail(`cut at ${length}`)
  }
  t.notOk(isWhole(decodeBlock(bytes, { main: 7, sub: 1 })), 'found under another key')
  t.end()
})

void t.test('a mark orphaned by power loss is removed at the next start', async (t) => {
  const host = new MemoryBackendHost({ clock: createNodeClock(), checkpointMs: 0 })
  const backend = await host.open('db-1', events)
  const records = new StoredRecords({ backend, path: 'db-1' })
  const all = [2, 3, 4, 5, 6].flatMap((main) => recordsOf(main, [1]))
  backend.write(records.append(all, 1))
  backend.write(removal(records, all.slice(0, 1)).flat())
  // Lose the batch that rewrites the block and deletes its mark, but keep the one that deletes the block.
  t.equal(removal(records, all.slice(1, 3)).length, 1)
  backend.write(removal(records, all.slice(3)).flat())
  const { later } = await new StoredRecords({ backend, path: 'db-1' }).load(
    backend.scan(allRecordKeys),
    6,
    () => t.fail('nothing is left'),
  )
  t.equal(later.length, 1)
  backend.write(later)
  t.same(await new StoredRecords({ backend, path: 'db-1' }).load(backend.scan(allRecordKeys), 6, () => {}), {
    logIndex: 0,
    later: [],
  })
})
