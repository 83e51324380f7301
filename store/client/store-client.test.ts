import t from 'tap'
import { prefixEnd } from './store-client.ts'

const bytes = (...values: number[]) => Uint8Array.from(values)

void t.test('the end of a prefix is the first key after all that start with it', (t) => {
  t.same(prefixEnd(bytes(1, 2)), bytes(1, 3))
  t.same(prefixEnd(bytes(1, 255, 255)), bytes(2))
  t.same(prefixEnd(bytes(255, 255)), bytes(0), 'no upper bound')
  t.same(prefixEnd(bytes()), bytes(0))
  t.end()
})

void t.test('the prefix is not modified, even if it is a Buffer', (t) => {
  const prefix = Buffer.from('/a/')
  t.same(Buffer.from(prefixEnd(prefix)).toString(), '/a0')
  t.equal(prefix.toString(), '/a/')
  t.end()
})
