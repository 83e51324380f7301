/** Generates the schema and the value of `self` for a batch of expressions. */
import type { CrdSchema } from '../../../lib/api/apiextensions/json-schema.ts'
import { pick, type Random } from '../../../lib/platform/random.ts'
import { awkwardText } from './awkward-values.ts'

export interface RuleSubject {
  readonly schema: CrdSchema
  /** Without a value, rules are only compiled and estimated. */
  readonly value?: Readonly<Record<string, unknown>>
}

/** Go iterates over a map in random order, so only this field, which has one entry, is a loop's range. */
export const singleEntryField = 'single'

function textSchema(random: Random): CrdSchema {
  const maxLength = pick(random, [undefined, 40, 63, 253, 4096])
  return maxLength === undefined ? { type: 'string' } : { type: 'string', maxLength }
}

function listSchema(random: Random, items: CrdSchema): CrdSchema {
  const maxItems = pick(random, [undefined, 8, 10, 16, 100, 2300])
  return { type: 'array', items, ...(maxItems === undefined ? {} : { maxItems }) }
}

function mapSchema(random: Random, additionalProperties: CrdSchema): CrdSchema {
  const maxProperties = pick(random, [undefined, 4, 64])
  return { type: 'object', additionalProperties, ...(maxProperties === undefined ? {} : { maxProperties }) }
}

/** Most subjects are objects. The others matter too, because the size of `self` enters some estimates. */
export function generateSubject(random: Random): RuleSubject {
  if (random.float() < 0.85) return objectSubject(random)
  const schema = pick(random, [
    textSchema(random),
    listSchema(random, textSchema(random)),
    listSchema(random, { type: 'integer' }),
    listSchema(random, listSchema(random, { type: 'integer' })),
    mapSchema(random, textSchema(random)),
  ])
  return { schema }
}

function objectSubject(random: Random): RuleSubject {
  const text = (): string => awkwardText(random, 'text')
  const integer = (): number => pick(random, [0, 1, 2, 3, -1, 7, 1000])
  const some = <T>(item: () => T): T[] => Array.from({ length: pick(random, [0, 1, 3, 4, 8]) }, item)
  const item: CrdSchema = {
    type: 'object',
    required: ['name'],
    properties: {
      name: textSchema(random),
      port: { type: 'integer' },
      absent: textSchema(random),
      aliases: listSchema(random, textSchema(random)),
    },
  }
  const itemValue = (): object => ({ name: text(), port: integer(), aliases: some(text) })
  const fields: Readonly<Record<string, readonly [CrdSchema, unknown]>> = {
    text: [textSchema(random), text()],
    namespace: [textSchema(random), text()],
    'a-b': [textSchema(random), text()],
    absent: [textSchema(random), undefined],
    mode: [{ type: 'string', enum: ['on', 'éteint'] }, 'on'],
    count: [{ type: 'integer' }, integer()],
    ratio: [{ type: 'number' }, pick(random, [0, 2, 0.25, -1e-7])],
    flag: [{ type: 'boolean' }, random.float() < 0.5],
    data: [{ type: 'string', format: 'byte', maxLength: 100 }, pick(random, ['YWJj', 'w6k='])],
    ttl: [{ type: 'string', format: 'duration' }, pick(random, ['90s', '1h30m', '2d'])],
    day: [{ type: 'string', format: 'date' }, '2024-02-29'],
    time: [{ type: 'string', format: 'date-time' }, '2024-03-10T01:59:59.5-05:00'],
    port: [{ 'x-kubernetes-int-or-string': true }, pick(random, [80, 'http', '50%'])],
    texts: [listSchema(random, textSchema(random)), some(text)],
    counts: [listSchema(random, { type: 'integer' }), some(integer)],
    ratios: [listSchema(random, { type: 'number' }), some(() => integer() / 2)],
    grid: [listSchema(random, listSchema(random, { type: 'integer' })), some(() => some(integer))],
    tags: [{ ...listSchema(random, textSchema(random)), 'x-kubernetes-list-type': 'set' }, ['b', 'a']],
    item: [item, itemValue()],
    items: [listSchema(random, item), some(itemValue)],
    labels: [mapSchema(random, textSchema(random)), { a: text(), abc: text(), '': text() }],
    [singleEntryField]: [mapSchema(random, textSchema(random)), { a: text() }],
  }
  const entries = Object.entries(fields)
  return {
    schema: { type: 'object', properties: Object.fromEntries(entries.map(([name, [one]]) => [name, one])) },
    value: Object.fromEntries(entries.map(([name, [, value]]) => [name, value])),
  }
}
