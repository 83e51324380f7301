import t from 'tap'
import { createPackr, describeDecoded } from './msgpack.ts'

/** Nested pairs of references: 2^depth values in about 13 bytes per level. */
function folded(depth: number): Buffer {
  const reference = (type: 'i' | 'p', id: number) => {
    const bytes = Buffer.from([0xd6, type.charCodeAt(0), 0, 0, 0, 0])
    bytes.writeUInt32BE(id, 2)
    return bytes
  }
  if (depth === 0) return Buffer.from([0x91, 0xc0])
  return Buffer.concat([Buffer.from([0x92]), reference('i', depth), folded(depth - 1), reference('p', depth)])
}

void t.test('references are refused', (t) => {
  const packr = createPackr()
  t.throws(() => packr.unpack(folded(3)))
  t.same(packr.unpack(packr.pack([1, 'a', null, { a: [true] }])), [1, 'a', null, { a: [true] }])
  t.end()
})

void t.test('any decoded value can be described safely', (t) => {
  const hostile = { toString: 1, valueOf: 1 }
  const all = ['text', 7, true, null, undefined, [hostile], hostile].map(describeDecoded)
  t.same(all, ['text', '7', 'true', 'null', 'undefined', 'a list', 'object'])
  t.equal(describeDecoded('long'.repeat(1000)).length, 50)
  t.end()
})
