import t from 'tap'
import { JsonValues } from './json-values.ts'

const body = ' {"a":"\\\\\\"}[","b":[1,{"c":"ü"}]}\n"t\\"x" 12 [true,null]{} false'
const wanted = [{ a: '\\"}[', b: [1, { c: 'ü' }] }, 't"x', 12, [true, null], {}, false]

void t.test('a body parses to the same values however it is chunked', (t) => {
  const bytes = new TextEncoder().encode(body)
  for (let size = 1; size <= bytes.length; size += 1) {
    const values = new JsonValues()
    const found: unknown[] = []
    for (let at = 0; at < bytes.length; at += size) found.push(...values.read(bytes.subarray(at, at + size)))
    found.push(...values.read(undefined))
    t.same(found, wanted, `pieces of ${size} bytes`)
  }
  t.end()
})

void t.test('a 64-bit number keeps all its digits', async (t) => {
  const text = '{"ID":9007199254740993,"a":"\\" 9007199254740993","b":[-9007199254740993,0.1234567890123456]}'
  t.strictSame(new JsonValues().read(Buffer.from(text)), [
    { ID: '9007199254740993', a: '" 9007199254740993', b: ['-9007199254740993', 0.1234567890123456] },
  ])
})
