/**
 * CRC-32C (Castagnoli, reflected polynomial 0x82f63b78), sixteen bytes per step ("slicing", Kounavis and
 * Berry 2005). Detects torn and rotten bytes in the WAL, in stored values and in snapshot chunks; it is no
 * defence against an attacker. Source: RFC 3720 appendix B.4, whose examples are the test.
 *
 * It runs as WebAssembly, assembled below: every byte of every write passes here several times, and the same
 * steps in JavaScript, which checks the bounds of each look into a table, take twice as long (1 KiB, copying
 * included).
 */
const polynomial = 0x82f63b78
const sliceBytes = 16
const tableBytes = 4 * 256
/** The memory: first the tables, then room for a piece of what is summed. */
const pageBytes = 64 * 1024
const roomAt = sliceBytes * tableBytes

/**
 * `update(at, end, crc)` for the bytes from `at` to `end` of the memory; `crc` as in the tables, not
 * inverted.
 */
type Update = (at: number, end: number, crc: number) => number

/** Of the engine's own interface, which Node's types leave out, what is used here. */
declare const WebAssembly: {
  readonly Module: new (code: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: Machine }
}

interface Machine {
  readonly memory: { readonly buffer: ArrayBuffer }
  readonly update: Update
}

/** Operations of WebAssembly's stack machine; `w` functions give the bytes of one with its operands. */
const w = {
  get: (local: number) => [0x20, local],
  set: (local: number) => [0x21, local],
  constant: (value: number) => [0x41, ...leb(value)],
  load32: (offset: number) => [0x28, 0, ...leb(offset)],
  load8: [0x2d, 0, 0],
  add: [0x6a],
  subtract: [0x6b],
  and: [0x71],
  xor: [0x73],
  shiftLeft: [0x74],
  shiftRight: [0x76],
  isBelow: [0x49],
  isZero: [0x45],
  /** Runs `body` again and again until `isOver`, which leaves a number other than 0. */
  loopUntil: (isOver: readonly number[], body: readonly number[]) => [
    ...[0x02, 0x40, 0x03, 0x40],
    ...isOver,
    ...[0x0d, 1],
    ...body,
    ...[0x0c, 0, 0x0b, 0x0b],
  ],
} as const

/** A natural number below 2^20 in LEB128, signed or not. */
function leb(value: number): readonly number[] {
  return value < 64 ? [value] : [(value & 0x7f) | 0x80, ...leb(value >>> 7)]
}

function section(id: number, content: readonly number[]): readonly number[] {
  return [id, ...leb(content.length), ...content]
}

const [at, end, crc, firstWord] = [0, 1, 2, 3]

/** What byte `i` of the sixteen does to the checksum behind them: table 15 − i, which knows of i … 15. */
function effectOf(i: number): readonly number[] {
  const bit = (i % 4) * 8
  // The byte's place in a table of words, so four times the byte.
  const shift = bit === 0 ? [...w.constant(2), ...w.shiftLeft] : [...w.constant(bit - 2), ...w.shiftRight]
  const place = [...w.get(firstWord + (i >> 2)), ...shift, ...w.constant(0xff * 4), ...w.and]
  return [...place, ...w.load32((sliceBytes - 1 - i) * tableBytes)]
}

function updateCode(): readonly number[] {
  const left = [...w.get(end), ...w.get(at), ...w.subtract]
  const words = [0, 1, 2, 3].flatMap((i) => [
    ...w.get(at),
    ...w.load32(i * 4),
    ...(i === 0 ? [...w.get(crc), ...w.xor] : []),
    ...w.set(firstWord + i),
  ])
  // The last bytes first: they do not wait for the checksum of what came before.
  const effects = Array.from({ length: sliceBytes }, (_, i) => effectOf(sliceBytes - 1 - i))
  const slice = effects.flatMap((effect, i) => (i === 0 ? effect : [...effect, ...w.xor]))
  const advance = (bytes: number) => [...w.get(at), ...w.constant(bytes), ...w.add, ...w.set(at)]
  const index = [...w.get(crc), ...w.get(at), ...w.load8, ...w.xor, ...w.constant(0xff), ...w.and]
  const entry = [...index, ...w.constant(2), ...w.shiftLeft, ...w.load32(0)]
  const byte = [...w.get(crc), ...w.constant(8), ...w.shiftRight, ...entry, ...w.xor]
  return [
    ...w.loopUntil(
      [...left, ...w.constant(sliceBytes), ...w.isBelow],
      [...words, ...slice, ...w.set(crc), ...advance(sliceBytes)],
    ),
    ...w.loopUntil([...left, ...w.isZero], [...byte, ...w.set(crc), ...advance(1)]),
    ...w.get(crc),
  ]
}

function assemble(): Uint8Array<ArrayBuffer> {
  const i32 = 0x7f
  // One group of four locals beside the parameters; 0x0b ends the function.
  const body = [1, 4, i32, ...updateCode(), 0x0b]
  const name = (text: string) => [text.length, ...Buffer.from(text)]
  return Uint8Array.from([
    ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, [1, 0x60, 3, i32, i32, i32, 1, i32]),
    ...section(3, [1, 0]),
    ...section(5, [1, 1, 1, 1]),
    ...section(7, [2, ...name('memory'), 2, 0, ...name('update'), 0, 0]),
    ...section(10, [1, ...leb(body.length), ...body]),
  ])
}

/** Table k, of 256 words, says what a byte does k bytes further on. */
function fillTables(tables: Int32Array): void {
  for (let byte = 0; byte < 256; byte += 1) {
    let rest = byte
    for (let bit = 0; bit < 8; bit += 1) rest = rest & 1 ? (rest >>> 1) ^ polynomial : rest >>> 1
    tables[byte] = rest
  }
  for (let i = 256; i < tables.length; i += 1) {
    const previous = tables[i - 256] ?? 0
    tables[i] = (previous >>> 8) ^ (tables[previous & 0xff] ?? 0)
  }
}

/**
 * The engine reserves 10 GiB of addresses around a memory, which costs nothing, but which a process whose
 * address space is limited (`ulimit -v`) does not get: there the same is done byte by byte, several times as
 * slowly.
 */
function start(): Machine {
  try {
    return new WebAssembly.Instance(new WebAssembly.Module(assemble())).exports
  } catch (error) {
    if (error instanceof RangeError) return plainMachine()
    throw error
  }
}

function plainMachine(): Machine {
  const buffer = new ArrayBuffer(pageBytes)
  const [bytes, table] = [new Uint8Array(buffer), new Int32Array(buffer, 0, 256)]
  const updatePlainly: Update = (from, until, before) => {
    let sum = before
    for (let i = from; i < until; i += 1) sum = (sum >>> 8) ^ (table[(sum ^ (bytes[i] ?? 0)) & 0xff] ?? 0)
    return sum
  }
  return { memory: { buffer }, update: updatePlainly }
}

const { memory, update } = start()
fillTables(new Int32Array(memory.buffer, 0, roomAt / 4))
const room = new Uint8Array(memory.buffer, roomAt)

/**
 * The checksum of `bytes`, as an unsigned 32-bit integer. `previous` continues from the checksum of what
 * comes before: `crc32c(b, crc32c(a))` is the checksum of `a` and `b` together. `start`: leaves out what is
 * before, for less than a view of the rest would cost.
 */
export function crc32c(bytes: Uint8Array, previous = 0, start = 0): number {
  if (bytes.length <= room.length) {
    room.set(bytes)
    return ~update(roomAt + start, roomAt + bytes.length, ~previous) >>> 0
  }
  let sum = previous
  for (let at = start; at < bytes.length; at += room.length) {
    sum = crc32c(bytes.subarray(at, at + room.length), sum)
  }
  return sum
}
