import { constants, createDeflateRaw, deflateRawSync, inflateSync } from 'node:zlib'
import t from 'tap'
import { Inflater } from '../../lib/platform/encoding/inflate.ts'
import { checkDamagedInput } from '../../lib/platform/testing/damage.ts'
import { headerDictionary, SpdyParser, SpdyWriter } from './spdy.ts'
import { synStream } from './stream-client.fixture.ts'

const flush = { finishFlush: constants.Z_SYNC_FLUSH }

function adler32(bytes: Uint8Array): number {
  let a = 1
  let b = 0
  for (const byte of bytes) {
    a = (a + byte) % 65_521
    b = (b + a) % 65_521
  }
  return ((b << 16) | a) >>> 0
}

t.test('the dictionary has the checksum from the SPDY draft', async (t) => {
  t.equal(adler32(headerDictionary()).toString(16), 'e3c6a7c2')
})

t.test('a header block may refer to the dictionary and to earlier blocks', async (t) => {
  const dictionary = headerDictionary()
  const deflater = createDeflateRaw({ dictionary })
  const inflater = new Inflater(dictionary)
  for (const text of ['content-encoding streamtype', 'x'.repeat(32_000), 'streamtype', 'streamtype xxxxxx']) {
    deflater.write(text)
    await new Promise<void>((resolve) => deflater.flush(constants.Z_SYNC_FLUSH, resolve))
    t.equal(new TextDecoder().decode(inflater.decode(deflater.read())), text)
  }
  t.throws(() => inflater.decode(deflateRawSync(new Uint8Array(1_000_000))), /larger than/)
})

t.test('SYN_STREAM is parsed even if it arrives in pieces', async (t) => {
  const bytes = synStream(5, { streamtype: 'data', port: '8080' })
  const parser = new SpdyParser()
  t.same(parser.push(bytes.subarray(0, 11)), [])
  const [frame] = parser.push(bytes.subarray(11))
  t.match(frame, { kind: 'syn-stream', streamId: 5, isFinal: false })
  t.same(frame?.kind === 'syn-stream' ? [...frame.headers] : [], [
    ['streamtype', 'data'],
    ['port', '8080'],
  ])
})

t.test('replies are valid zlib data, and only the first has the zlib header', async (t) => {
  const writer = new SpdyWriter()
  const first = writer.reply(1)
  t.same([...inflateSync(first.subarray(12), { ...flush, dictionary: headerDictionary() })], [0, 0, 0, 0])
  t.equal(writer.reply(3).length, first.length - 6)
})

t.test('a data frame round-trips', async (t) => {
  const payload = new TextEncoder().encode('hello')
  t.same(new SpdyParser().push(new SpdyWriter().data(7, payload, true)), [
    { kind: 'data', streamId: 7, isFinal: true, payload },
  ])
})

void t.test('damaged frames are parsed or refused with a SPDY error', async (t) => {
  const refused = await checkDamagedInput({
    samples: [
      Buffer.concat([
        synStream(5, { streamtype: 'data', port: '8080' }),
        new SpdyWriter().data(5, Buffer.from('abc'), true),
      ]),
    ],
    parse: (bytes) => new SpdyParser().push(bytes),
    isRefusal: (error) => error instanceof Error && error.message.includes('SPDY frame'),
  })
  t.ok(refused > 100, `${refused} refused`)
})
