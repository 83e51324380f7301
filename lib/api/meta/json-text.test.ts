import * as fc from 'fast-check'
import t from 'tap'
import { decode, encode, jsonMediaType, apiMediaTypes, parseJson } from './codec.ts'
import { int64Max, int64Min } from './int64.ts'
import { parseJsonText, stringifyJson } from './json-text.ts'
import { deepClone, deepEqual } from './json.ts'

const pod = { group: '', version: 'v1', kind: 'Pod' }
const decodeSpec = (spec: string) => decode(Buffer.from(`{"spec":${spec}}`), jsonMediaType, pod).object

void t.test('every int64 round-trips in every media type', async (t) => {
  const survives = (value: bigint, mediaType: string): boolean => {
    const spec = `{"tolerations":[{"tolerationSeconds":${value}}]}`
    const sent = decodeSpec(spec)
    const { object } = decode(encode(deepClone(sent), mediaType), mediaType, pod)
    return stringifyJson(object['spec']) === spec && deepEqual(object, sent)
  }
  const property = fc.property(fc.bigInt(int64Min, int64Max), fc.constantFrom(...apiMediaTypes), survives)
  await t.resolves(fc.assert(property, { seed: 1, numRuns: 500 }))
})

void t.test('a large integer does not affect the rest of the document', async (t) => {
  const survives = (json: string): boolean => {
    const text = `{"__proto__":9007199254740993,"a\\":9007199254740993":${json}}`
    return stringifyJson(parseJsonText(text)) === text
  }
  await t.resolves(fc.assert(fc.property(fc.json(), survives), { seed: 1, numRuns: 500 }))
  t.notOk(deepEqual(parseJsonText('9007199254740993'), parseJsonText('9007199254740992')))
})

void t.test('numbers that Go rejects are rejected', async (t) => {
  for (const literal of ['9223372036854775808', '1.0', '1e2'])
    t.throws(() => decodeSpec(`{"activeDeadlineSeconds":${literal}}`), /cannot unmarshal number .* int64/)
  t.throws(() => parseJson(Buffer.from('{"a":1e999}')), /cannot unmarshal number 1e999/)
  t.same(decodeSpec('{"overhead":{"cpu":1.0}}')['spec'], { overhead: { cpu: '1' } })
})
