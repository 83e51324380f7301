/**
 * A property test for parsers: given corrupted input, they must return or reject it in bounded time and
 * memory.
 */
import * as fc from 'fast-check'

/**
 * The CPU limit for one input. It is far above what a parser needs for a few kilobytes, and far below what a
 * parser spends if it trusts a corrupted length field.
 */
const cpuMsMax = 2_000
const growthBytesMax = 128 * 1024 * 1024

export interface DamageTest {
  readonly samples: readonly Uint8Array[]
  readonly parse: (bytes: Buffer) => unknown
  /** Whether an error is the parser's documented way to refuse input. */
  readonly isRefusal: (error: unknown) => boolean
  readonly runs?: number
}

const damage = fc.record({
  kind: fc.constantFrom('overwrite', 'overwrite', 'insert', 'remove', 'repeat', 'truncate'),
  position: fc.nat(),
  bytes: fc.oneof(
    fc.array(fc.nat(255), { minLength: 1, maxLength: 3 }),
    // Extreme lengths and counts, in fixed-width and varint encodings.
    fc.array(fc.constantFrom(0, 0x7f, 0x80, 0xff, 0xff), { minLength: 1, maxLength: 10 }),
  ),
})

function damaged(
  input: Buffer,
  { kind, position, bytes }: { kind: string; position: number; bytes: number[] },
): Buffer {
  const at = position % (input.length + 1)
  const head = input.subarray(0, at)
  if (kind === 'truncate') return head
  const end = kind === 'insert' ? at : at + bytes.length
  const middle =
    kind === 'repeat'
      ? Array<Buffer>(2_000).fill(input.subarray(at, end))
      : [Buffer.from(kind === 'remove' ? [] : bytes)]
  return Buffer.concat([head, ...middle, input.subarray(end)])
}

/** @returns how many inputs were refused @throws with the shrunk damage that broke the parser */
export async function checkDamagedInput({
  samples,
  parse,
  isRefusal,
  runs = 1_500,
}: DamageTest): Promise<number> {
  for (const sample of samples) parse(Buffer.from(sample))
  let refused = 0
  const property = fc.property(
    fc.nat(samples.length - 1),
    fc.array(damage, { minLength: 1, maxLength: 3 }),
    (index, damages) => {
      const input = damages.reduce<Buffer>(damaged, Buffer.from(samples[index] ?? []))
      const cpu = process.cpuUsage()
      const bytesBefore = allocatedBytes()
      try {
        parse(input)
      } catch (error) {
        if (!isRefusal(error)) throw error
        refused += 1
      }
      const cpuMs = process.cpuUsage(cpu).user / 1000
      const growthBytes = allocatedBytes() - bytesBefore
      if (cpuMs > cpuMsMax || growthBytes > growthBytesMax)
        throw new Error(`parsing ${input.length} bytes took ${cpuMs} ms of CPU time and ${growthBytes} bytes`)
    },
  )
  await fc.assert(property, { seed: 1, numRuns: runs, plugins: [fc.unbiased()] })
  return refused
}

/**
 * Repeats each piece of each sample until the input has `sizeBytes`, which finds work that is not linear.
 * Each input is also tried with an invalid end, because a regular expression backtracks only when it fails.
 */
export function slowestRepetition(
  { samples, parse, isRefusal }: DamageTest,
  sizeBytes: number,
): { readonly cpuMs: number; readonly piece: string } {
  let slowest = { cpuMs: 0, piece: '' }
  for (const sample of samples) {
    const text = Buffer.from(sample).toString('latin1')
    const found = [/[^]/g, /\W+\w*/g, /\w*\W/g, /.*\n/g, /[^]+/g].flatMap((pattern) => [
      ...text.matchAll(pattern),
    ])
    // Keep one piece of each shape. All letters count as the same, and so do all digits except zero.
    const distinct = new Map(
      found.map((match) => [match[0].replace(/[a-z]+/gi, 'a').replace(/[1-9]+/g, '1'), match]),
    )
    for (const { 0: piece, index } of distinct.values()) {
      for (const end of [text.slice(index), '\0']) {
        const input = Buffer.from(
          text.slice(0, index) + piece.repeat(sizeBytes / piece.length) + end,
          'latin1',
        )
        const before = process.cpuUsage()
        try {
          parse(input)
        } catch (error) {
          if (!isRefusal(error)) throw error
        }
        const cpuMs = process.cpuUsage(before).user / 1000
        if (cpuMs > slowest.cpuMs) slowest = { cpuMs, piece }
      }
    }
  }
  return slowest
}

function allocatedBytes(): number {
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
