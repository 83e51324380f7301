import * as nodeCrypto from 'node:crypto'
import * as zlib from 'node:zlib'
import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../testing/runs.ts'
import { Buffer as BrowserBuffer } from './buffer.ts'
import { crc32, createHash, createHmac } from './node-modules.ts'

const data = fc.oneof(fc.uint8Array({ minLength: 1 }), fc.string({ unit: 'binary', minLength: 1 }))

t.test("checksums and digests equal Node's", async (t) => {
  for (const [one, other, key] of await fc.sample(fc.tuple(data, data, fc.uint8Array()), {
    numRuns: runs(50),
  })) {
    t.equal(crc32(other, crc32(one)), zlib.crc32(other, zlib.crc32(one)))
    t.same(
      [...createHash('sha256').update(one).update(other).digest()],
      [...nodeCrypto.createHash('sha256').update(one).update(other).digest()],
    )
    t.same(
      [...createHmac('sha256', key).update(one).digest()],
      [...nodeCrypto.createHmac('sha256', key).update(one).digest()],
    )
  }
  t.throws(() => createHash('sha1'), /not available in a browser/)
})

t.test("base64url equals Node's", async (t) => {
  for (const bytes of await fc.sample(fc.uint8Array(), { numRuns: runs(50) })) {
    const text = Buffer.from(bytes).toString('base64url')
    t.equal(BrowserBuffer.from(bytes).toString('base64url'), text)
    t.same([...BrowserBuffer.from(text, 'base64url')], [...bytes])
  }
})
