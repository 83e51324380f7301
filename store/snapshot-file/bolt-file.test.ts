import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { LeafItem } from './bolt-layout.ts'
import { BoltReader, type RandomAccessFile } from './bolt-reader.ts'
import { BoltWriter, type ByteSink } from './bolt-writer.ts'

/** A file in memory. */
class MemoryFile implements ByteSink, RandomAccessFile {
  readonly path = 'memory.db'
  bytes = new Uint8Array(0)

  get sizeBytes(): number {
    return this.bytes.length
  }

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length
    if (end > this.bytes.length) {
      const grown = new Uint8Array(end)
      grown.set(this.bytes)
      this.bytes = grown
    }
    this.bytes.set(bytes, position)
  }

  read(position: number, length: number): Uint8Array {
    return this.bytes.slice(position, position + length)
  }
}

type Buckets = ReadonlyMap<string, readonly LeafItem[]>

function write(buckets: Buckets): MemoryFile {
  const file = new MemoryFile()
  const writer = new BoltWriter(file)
  for (const [name, items] of buckets) {
    writer.bucket(name)
    for (const { key, value } of items) writer.put(key, value)
  }
  t.equal(writer.finish(), file.sizeBytes)
  return file
}

function read(file: RandomAccessFile): Buckets {
  const reader = new BoltReader(file)
  return new Map(
    reader
      .buckets()
      .map((name) => [name, [...reader.bucket(name)].map(({ key, value }) => ({ key, value }))]),
  )
}

/** Like `strictSame`, but fast enough for thousands of keys. */
function isSame(found: Buckets, wanted: Buckets): boolean {
  const flat = (buckets: Buckets) =>
    [...buckets].flatMap(([name, items]) => [
      Buffer.from(`${name} ${items.length}`),
      ...items.flatMap(({ key, value }) => [Buffer.from(`${key.length} ${value.length}`), key, value]),
    ])
  return Buffer.concat(flat(found)).equals(Buffer.concat(flat(wanted)))
}

const numbered = (count: number, valueBytes: number): LeafItem[] =>
  Array.from({ length: count }, (_, index) => ({
    key: new TextEncoder().encode(String(index).padStart(8, '0')),
    value: new Uint8Array(valueBytes).fill(index),
  }))

void t.test('empty, single-item and three-level buckets round-trip', (t) => {
  for (const [count, size] of [
    [0, 0],
    [1, 0],
    [1, 5_000_000],
    [200, 20],
    [30_000, 30],
    [50, 4_050],
  ] as const) {
    const buckets = new Map([
      ['a', numbered(count, size)],
      ['empty', []],
    ])
    t.ok(isSame(read(write(buckets)), buckets), `${count} of ${size} bytes`)
  }
  t.end()
})

void t.test('arbitrary keys and values round-trip', async (t) => {
  const anyBytes = (maxLength: number) => fc.uint8Array({ minLength: 1, maxLength })
  const anyItems = fc
    .uniqueArray(fc.tuple(anyBytes(2_000), anyBytes(6_000)), {
      maxLength: 60,
      selector: ([key]) => Buffer.from(key).toString('hex'),
    })
    .map((pairs) =>
      pairs.map(([key, value]) => ({ key, value })).sort((a, b) => Buffer.compare(a.key, b.key)),
    )
  await t.resolves(
    fc.assert(
      fc.property(anyItems, anyItems, (first, second) => {
        const buckets = new Map([
          ['first', first],
          ['second', second],
        ])
        return isSame(read(write(buckets)), buckets)
      }),
      { numRuns: runs(30) },
    ),
  )
})

void t.test('a writer refuses keys out of order', (t) => {
  const writer = new BoltWriter(new MemoryFile())
  writer.bucket('b')
  writer.put(Uint8Array.of(2), new Uint8Array(0))
  t.throws(() => writer.put(Uint8Array.of(2), new Uint8Array(0)), { message: /in order/ })
  t.throws(() => writer.bucket('a'), { message: /out of order/ })
  t.end()
})

void t.test('one corrupt meta page is tolerated, but two or a truncated file are rejected', (t) => {
  const file = write(new Map([['a', numbered(10, 10)]]))
  file.bytes[20] = 0xff
  t.equal(read(file).get('a')?.length, 10)
  file.bytes[4096 + 20] = 0xff
  t.throws(() => read(file), { message: /memory.db at offset 0: both meta pages are invalid.*another copy/ })
  const short = write(new Map([['a', numbered(10, 10)]]))
  short.bytes = short.bytes.slice(0, -4096)
  t.throws(() => read(short), { message: /offset 0: the meta page declares/ })
  for (const size of [0, 10, 100, 4096]) {
    short.bytes = short.bytes.slice(0, size)
    t.throws(() => read(short), { name: 'SnapshotFileError' })
  }
  t.end()
})

void t.test('reading terminates for any corrupt byte, and any error names an offset', (t) => {
  const buckets = new Map([['a', numbered(300, 20)]])
  const { bytes } = write(buckets)
  let refused = 0
  for (let at = 2 * 4096; at < bytes.length; at += 251) {
    const file = new MemoryFile()
    file.bytes = bytes.slice()
    file.bytes[at] = (file.bytes[at] ?? 0) ^ 0xff
    try {
      read(file)
    } catch (error) {
      refused += 1
      t.match(error, { name: 'SnapshotFileError', message: /memory\.db at offset \d+: / })
    }
  }
  t.ok(refused > 5, `${refused} refused`)
  t.end()
})

void t.test('a page that is its own child is rejected immediately', (t) => {
  const file = write(new Map([['a', numbered(1_000, 20)]]))
  // The bucket's root branch is the page just before the root bucket.
  const branch = file.sizeBytes / 4096 - 2
  const view = new DataView(file.bytes.buffer, branch * 4096)
  t.equal(view.getUint16(8, true), 1)
  for (let element = 0; element < view.getUint16(10, true); element += 1) {
    if (element > 0) view.setBigUint64(16 + element * 16 + 8, BigInt(branch), true)
  }
  t.throws(() => read(file), { name: 'SnapshotFileError', message: /not in order across pages/ })
  t.end()
})
