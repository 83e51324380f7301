import t from 'tap'
import { assert } from '../../lib/platform/assert.ts'
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { toLogIndex, toTerm } from '../types.ts'
import { readFrameAt, segmentHeaderBytes } from './frame.ts'
import type { RecoveredWal } from './recovery.ts'
import { recoverWal, segmentPath, WalError } from './recovery.ts'
import { walDirectory, owner, entry, hard, WalFixture, recoveredIndexesOf } from './wal.fixture.ts'

/** Runs recovery on the given segment contents. */
function recoverFrom(segments: ReadonlyMap<string, Uint8Array>): RecoveredWal | undefined {
  const world = new SimWorld(1n)
  const { disk } = world.startProcess({ name: 'm1', machine: world.machine('m1') }).platform
  for (const [path, bytes] of segments) disk.open(path, { create: true }).write(bytes, 0)
  return recoverWal(disk, walDirectory, owner)
}

/** The bytes of a WAL with one frame per entry, and where each frame ends. */
async function sample(count: number): Promise<{ path: string; bytes: Uint8Array; ends: number[] }> {
  const fixture = new WalFixture(1n)
  const ends: number[] = []
  const path = segmentPath(walDirectory, 1)
  for (let i = 1; i <= count; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1, hard(1, '0000000000000001'))
    await fixture.settle()
    ends.push(recoverFrom(new Map([[path, fixture.disk.readFile(path)]]))?.tail.position ?? 0)
  }
  return { path, bytes: fixture.disk.readFile(path), ends }
}

void t.test('synced entries survive power loss', async (t) => {
  const fixture = new WalFixture(3n)
  fixture.append([entry(1, 1), entry(2, 1)], 0, hard(1, '0000000000000001'))
  await fixture.settle()
  fixture.append([{ ...entry(3, 2), kind: 'empty', data: new Uint8Array(0) }], 1, hard(2))
  await fixture.settle()
  fixture.powerCycle()
  const { recovered } = fixture.wal
  t.same(recovered?.hardState, hard(2))
  t.same(
    recovered?.entries.map(({ index, term, kind }) => [index, term, kind]),
    [
      [1, 1, 'normal'],
      [2, 1, 'normal'],
      [3, 2, 'empty'],
    ],
  )
  t.equal(new TextDecoder().decode(recovered?.entries[1]?.data), 'entry 2 of term 1')
})

void t.test('new entries overwrite the log from their first index on', async (t) => {
  const fixture = new WalFixture(4n)
  fixture.append([entry(1, 1), entry(2, 1), entry(3, 1)])
  await fixture.settle()
  fixture.append([entry(2, 2)], 1)
  await fixture.settle()
  fixture.restart()
  t.same(
    fixture.wal.recovered?.entries.map(({ index, term }) => [index, term]),
    [
      [1, 1],
      [2, 2],
    ],
  )
})

void t.test('appends that arrive during a sync share the next one', async (t) => {
  const fixture = new WalFixture(5n)
  fixture.append([entry(1, 1)])
  await fixture.settle()
  const before = fixture.wal.latencies.count
  fixture.append([entry(2, 1)], 1)
  fixture.wal.flush()
  for (let i = 3; i <= 50; i += 1) {
    fixture.append([entry(i, 1)], 1)
    fixture.wal.flush()
  }
  await fixture.settle()
  t.equal(fixture.wal.latencies.count - before, 2, '49 appends, two syncs')
  fixture.restart()
  t.equal(fixture.wal.recovered?.entries.length, 50)
})

void t.test(
  'a tear at any byte keeps exactly the earlier frames, and a truncated file is rejected',
  async (t) => {
    const { path, bytes, ends } = await sample(6)
    let checked = 0
    for (let cut = segmentHeaderBytes; cut <= bytes.length && cut <= (ends.at(-1) ?? 0) + 16; cut += 1) {
      const whole = ends.filter((end) => cut >= end - 7 && isWhole(bytes, end, cut)).length
      // Segments are preallocated, so a short file means data loss and not a torn write.
      const shortened = new Map([[path, bytes.slice(0, cut)]])
      if (bytes.subarray(segmentHeaderBytes, cut).some((byte) => byte !== 0)) {
        t.throws(() => recoverFrom(shortened), {
          code: 'E_WAL_CORRUPT',
          message: /it is truncated at byte/,
        })
      }
      const zeroed = bytes.slice()
      zeroed.fill(0, cut)
      const sized = recoverFrom(new Map([[path, zeroed]]))
      assert(
        recoveredIndexesOf(sized).join() === range(whole).join(),
        () => `torn at ${cut}: found ${recoveredIndexesOf(sized).join()}, expected 1..${whole}`,
      )
      checked += 1
    }
    t.ok(checked > 250, `${checked} tears`)
  },
)

/** Whether the frame that ends at `end` lies entirely before `cut`, not counting its padding. */
function isWhole(bytes: Uint8Array, end: number, cut: number): boolean {
  for (let at = cut; at < end; at += 1) if (bytes[at] !== 0) return false
  return true
}

function range(count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => i + 1)
}

void t.test('a torn last frame is discarded regardless of its contents', async (t) => {
  const { path, bytes, ends } = await sample(4)
  const random = seededRandom(9n)
  const start = ends[2] ?? 0
  for (let i = 0; i < 200; i += 1) {
    const torn = bytes.slice()
    torn.set(random.bytes(1 + random.int(60)), start + random.int(40))
    const recovered = recoverFrom(new Map([[path, torn]]))
    assert(
      [3, 4].includes(recoveredIndexesOf(recovered).length),
      () => `found ${recoveredIndexesOf(recovered).join()}`,
    )
  }
  t.pass('3 frames or 4, never an error')
})

void t.test('a torn frame does not return when a later torn write supplies its missing bytes', async (t) => {
  const { path, bytes, ends } = await sample(4)
  const [start = 0, end = 0] = ends.slice(2)
  const tear = start + 24
  const fixture = new WalFixture(1n)
  fixture.disk.open(path, { create: true }).write(bytes.slice().fill(0, tear), 0)
  await fixture.kill()
  t.same(recoveredIndexesOf(fixture.wal.recovered), [1, 2, 3])
  fixture.disk.open(path).write(bytes.subarray(tear, end), tear)
  await fixture.kill()
  t.same(recoveredIndexesOf(fixture.wal.recovered), [1, 2, 3])
})

void t.test(
  'a flipped bit before the last frame is reported as corruption, with file and offset',
  async (t) => {
    const { path, bytes, ends } = await sample(5)
    const lastStart = ends[3] ?? 0
    let refused = 0
    for (let at = 0; at < lastStart; at += 1) {
      const flipped = bytes.slice()
      flipped[at] = (flipped[at] ?? 0) ^ (1 << (at % 8))
      const outcome = outcomeOf(() => recoverFrom(new Map([[path, flipped]])))
      if (outcome instanceof WalError) {
        refused += 1
        assert(outcome.message.includes(path) && outcome.message.includes('byte'), outcome.message)
      } else {
        // Only padding between frames may be flipped without harm.
        assert(
          recoveredIndexesOf(outcome).length === 5,
          () => `flip at ${at}: silently found ${recoveredIndexesOf(outcome).join()}`,
        )
      }
    }
    t.ok(refused > lastStart * 0.9, `${refused} of ${lastStart} flips refused`)
  },
)

function outcomeOf(work: () => RecoveredWal | undefined): RecoveredWal | undefined | WalError {
  try {
    return work()
  } catch (error) {
    if (error instanceof WalError) return error
    throw error
  }
}

void t.test('a corrupt last frame in an earlier segment is rejected', async (t) => {
  const fixture = new WalFixture(6n, 512)
  for (let i = 1; i <= 30; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1)
    await fixture.settle()
  }
  await fixture.wal.close()
  const [first = ''] = fixture.wal.segmentPaths()
  const segments = new Map(fixture.wal.segmentPaths().map((path) => [path, fixture.disk.readFile(path)]))
  t.ok(segments.size > 2)
  const end = recoverFrom(new Map([[first, segments.get(first) ?? new Uint8Array()]]))?.tail.position ?? 0
  const damaged = segments.get(first)?.slice() ?? new Uint8Array()
  damaged[end - 12] = (damaged[end - 12] ?? 0) ^ 1
  t.throws(() => recoverFrom(new Map([...segments, [first, damaged]])), { code: 'E_WAL_CORRUPT' })
})

void t.test('the CRC chain detects a frame missing from the end of an earlier segment', async (t) => {
  const fixture = new WalFixture(13n, 512)
  for (let i = 1; i <= 30; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1)
    await fixture.settle()
  }
  const paths = fixture.wal.segmentPaths()
  const segments = new Map(paths.map((path) => [path, fixture.disk.readFile(path)]))
  const shortened = segments.get(paths[0] ?? '')?.slice() ?? new Uint8Array()
  // The last frame of the first segment becomes zeros, as if it had never been written.
  const frames = [segmentHeaderBytes]
  const { salt } = recoverFrom(segments)?.segments[0]?.header ?? { salt: 0 }
  for (
    let frame = readFrameAt(shortened, frames.at(-1) ?? 0, salt);
    frame;
    frame = readFrameAt(shortened, frame.end, salt)
  ) {
    frames.push(frame.end)
  }
  shortened.fill(0, frames.at(-2))
  t.throws(() => recoverFrom(new Map([...segments, [paths[0] ?? '', shortened]])), {
    code: 'E_WAL_CORRUPT',
    message: /does not continue/,
  })
})

void t.test('missing, foreign and newer-version segments give distinct errors', async (t) => {
  const fixture = new WalFixture(7n, 512)
  for (let i = 1; i <= 30; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1)
    await fixture.settle()
  }
  const paths = fixture.wal.segmentPaths()
  const segments = new Map(paths.map((path) => [path, fixture.disk.readFile(path)]))
  const without = new Map(segments)
  without.delete(paths[1] ?? '')
  t.throws(() => recoverFrom(without), { code: 'E_WAL_CORRUPT', message: /segment 2 before .* is missing/ })
  t.throws(() => recoverWal(fixture.disk, walDirectory, owner + 1), { code: 'E_WAL_FOREIGN' })
  const newer = segments.get(paths[0] ?? '')?.slice() ?? new Uint8Array()
  newer[8] = 9
  new DataView(newer.buffer).setUint32(28, crc32c(newer.subarray(0, 28)), true)
  t.throws(() => recoverFrom(new Map([...segments, [paths[0] ?? '', newer]])), { code: 'E_WAL_VERSION' })
})

void t.test('the WAL stays recoverable when power is lost while segments are released', async (t) => {
  const offsets = new Set<number>()
  for (let seed = 0n; seed < 20n; seed += 1n) {
    const fixture = new WalFixture(seed, 512)
    for (let i = 1; i <= 60; i += 1) {
      fixture.append([entry(i, 1)], i === 1 ? 0 : 1, i === 1 ? hard(1, '0000000000000003') : undefined)
      await fixture.settle()
    }
    const before = fixture.wal.segmentPaths()
    fixture.wal.release(toLogIndex(40))
    const left = fixture.wal.segmentPaths()
    t.ok(before.length - left.length > 2, `${before.length - left.length} segments are released`)
    t.same(left, before.slice(-left.length))
    // Lose power during or after the renames.
    await fixture.world.run(Number(seed) / 5)
    fixture.powerCycle()
    const { recovered } = fixture.wal
    const offset = recovered?.offset.index ?? 0
    t.ok(offset <= 40)
    t.equal(recovered?.offset.term, offset === 0 ? 0 : 1)
    t.same(
      recoveredIndexesOf(recovered),
      Array.from({ length: 60 - offset }, (_, i) => offset + 1 + i),
      'no entry is missing',
    )
    t.equal(
      recovered?.hardState.vote,
      '0000000000000003',
      'a vote outlives the segment that it was written to',
    )
    offsets.add(offset)
  }
  t.ok(offsets.size > 2, `they began after ${[...offsets].join(', ')}`)
})

void t.test('a segment is kept until the next one has a durable frame', async (t) => {
  const vote = '0000000000000003'
  let cutInTime = 0
  for (let seed = 0n; seed < 300n; seed += 1n) {
    const fixture = new WalFixture(seed, 512)
    fixture.append([], 0, hard(1, vote))
    await fixture.settle()
    fixture.append([entry(1, 1, 'does not fit'.repeat(50))])
    fixture.wal.flush()
    await fixture.world.runUntil(() => fixture.wal.segmentPaths().length === 2, 1000, 0.01)
    fixture.wal.release(toLogIndex(0))
    await fixture.world.run(Number(seed % 10n) / 20)
    if (fixture.durable === 1) cutInTime += 1
    fixture.powerCycle()
    t.equal(fixture.wal.recovered?.hardState.vote, vote)
  }
  t.ok(cutInTime > 100, `in ${cutInTime} of 300 runs the power failed before the next segment held anything`)
})

void t.test('a segment started during a snapshot install repeats the marker', async (t) => {
  const fixture = new WalFixture(12n)
  for (let i = 1; i <= 5; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1)
    await fixture.settle()
  }
  const snapshot = { index: toLogIndex(100), term: toTerm(3) }
  let isMarked = false
  fixture.wal.mark(snapshot, () => {
    isMarked = true
  })
  await fixture.world.runUntil(() => isMarked, 1000, 1)
  // Fill the marker's segment with hard state updates.
  const before = fixture.wal.segmentPaths()
  for (let term = 4; fixture.wal.segmentPaths().length === before.length; term += 1) {
    fixture.append([], 0, hard(term))
    await fixture.settle()
  }
  fixture.wal.resetTo(snapshot)
  fixture.append([entry(101, 60)], 3)
  await fixture.settle()
  fixture.wal.release(snapshot.index)
  t.notOk(before.includes(fixture.wal.segmentPaths()[0] ?? ''))
  await fixture.world.run(50)
  fixture.powerCycle()
  t.same(fixture.wal.recovered?.offset, snapshot)
  t.same(recoveredIndexesOf(fixture.wal.recovered), [101])
})

void t.test('a frame larger than a segment gets a segment of its own size', async (t) => {
  const fixture = new WalFixture(10n, 512)
  fixture.append([entry(1, 1, 'x'.repeat(10_000))])
  await fixture.settle()
  fixture.append([entry(2, 1, 'y'.repeat(3000))], 1)
  await fixture.settle()
  fixture.restart()
  t.same(
    fixture.wal.recovered?.entries.map(({ data }) => data.length),
    [10_000, 3000],
  )
})

void t.test('a full disk is fatal, and the error gives the remedy', async (t) => {
  const fixture = new WalFixture(11n, 512)
  fixture.append([entry(1, 1)])
  await fixture.settle()
  fixture.machine.disk.faults.freeBytes = 0
  fixture.append([entry(2, 1, 'z'.repeat(2000))], 1)
  await fixture.settle()
  t.match(fixture.error, { code: 'E_WAL_FAILED', message: /ENOSPC.*free space/ })
})

void t.test('recovered data is made durable before it is used, even after a failed sync', async (t) => {
  const fixture = new WalFixture(13n)
  fixture.append([entry(1, 1)])
  await fixture.settle()
  fixture.machine.disk.faults.failsSyncs = true
  fixture.append([entry(2, 1)], 1)
  await fixture.settle()
  t.match(fixture.error, { code: 'E_WAL_FAILED', message: /EIO/ })
  fixture.machine.disk.faults.failsSyncs = false
  await fixture.kill()
  t.same(recoveredIndexesOf(fixture.wal.recovered), [1, 2], 'the frame is in the page cache')
  fixture.powerCycle()
  t.same(recoveredIndexesOf(fixture.wal.recovered), [1, 2])
})

void t.test('released segments are recycled, and their old frames are ignored', async (t) => {
  const fixture = new WalFixture(21n, 512)
  const names = () => fixture.machine.disk.paths().filter((path) => path.startsWith(walDirectory))
  const spares = new Set<string>()
  for (let i = 1; i <= 400; i += 1) {
    fixture.append([entry(i, 1)], i === 1 ? 0 : 1)
    await fixture.settle()
    fixture.wal.release(toLogIndex(i - 5))
    for (const name of names()) if (name.endsWith('.spare')) spares.add(name)
  }
  t.ok(names().length < 10, `${names().length} files after 400 entries of which the last few are kept`)
  t.ok(spares.size > 20, `${spares.size} spare files were seen`)
  fixture.powerCycle()
  t.equal(recoveredIndexesOf(fixture.wal.recovered).at(-1), 400)
  t.notOk(
    names().some((name) => name.endsWith('.spare')),
    'spare files are removed at startup',
  )
})

void t.test('an unreadable entry is reported with file and offset', async (t) => {
  const fixture = new WalFixture(22n)
  fixture.append([entry(1, 1), entry(2, 1)])
  await fixture.settle()
  const [path = ''] = fixture.wal.segmentPaths()
  fixture.machine.disk.flipBit(path, segmentHeaderBytes + 40)
  t.throws(() => fixture.wal.read(toLogIndex(2), toLogIndex(2), 100), {
    code: 'E_WAL_CORRUPT',
    message: new RegExp(`cannot read entry 2 back from ${path} at byte ${segmentHeaderBytes}`),
  })
  t.throws(() => fixture.wal.read(toLogIndex(3), toLogIndex(3), 100), { code: 'E_WAL_CORRUPT' })
})

void t.test('a truncation near the end of an oversized segment is rejected', async (t) => {
  const fixture = new WalFixture(1n)
  fixture.append([entry(1, 1, 'x'.repeat(5000))])
  await fixture.settle()
  const [path = ''] = fixture.wal.segmentPaths()
  fixture.disk.open(path).truncate(4600)
  t.throws(() => fixture.restart(), { code: 'E_WAL_CORRUPT', message: /it is truncated at byte 4600/ })
})
