import t from 'tap'
import type { CrdSchema } from '../../lib/api/apiextensions/json-schema.ts'
import { kindCatalog } from '../../lib/api/catalog.ts'
import { defaultFeatures } from '../../lib/api/features.ts'
import type { Kind } from '../../lib/api/kind.ts'
import { valueAt } from '../../lib/api/meta/json.ts'
import { KindRegistry } from '../kind-registry.ts'
import { Descriptions } from './descriptions.ts'
import { OpenApi } from './openapi.ts'

const configMaps = kindCatalog.filter(({ kind }) => kind === 'ConfigMap')

async function v2Definitions(kinds: readonly Kind[]): Promise<unknown> {
  const aggregator = { discovered: () => [], openApiV2: async () => [] }
  const openApi = new OpenApi(
    { digest: () => new Uint8Array() },
    { features: defaultFeatures, kinds: new KindRegistry(kinds), aggregator },
    new Descriptions(() => ({ V1ConfigMap: { data: 'The values.' } })),
  )
  const body = (await openApi.serve('/openapi/v2', {}, new AbortController().signal))?.body
  return body instanceof Uint8Array && JSON.parse(new TextDecoder().decode(body)).definitions
}

void t.test('v2 describes built-in fields', async (t) => {
  const path = ['io.k8s.api.core.v1.ConfigMap', 'properties', 'data', 'description']
  t.equal(valueAt(await v2Definitions(configMaps), path), 'The values.')
})

const open = { 'x-kubernetes-preserve-unknown-fields': true } as const
const text = { type: 'string' } as const
const nullable = { ...text, nullable: true } as const
const object = { type: 'object' } as const
/** A field's schema, and what kube-apiserver publishes for it. */
const conversions: readonly (readonly [CrdSchema, CrdSchema])[] = [
  [{ ...object, ...open, properties: { a: text } }, open],
  [{ type: 'array', ...open, items: text }, open],
  [
    { ...text, ...open },
    { ...text, ...open },
  ],
  [
    { ...object, required: ['a', 'b'], properties: { a: nullable, b: text } },
    { ...object, required: ['b'], properties: { a: {}, b: text } },
  ],
  [
    { ...object, required: ['a'], additionalProperties: nullable },
    { ...object, additionalProperties: {} },
  ],
  [
    { ...object, ...open, required: ['a'], properties: { a: nullable } },
    { ...open, required: ['a'] },
  ],
]

void t.test('v2 omits the parts of a custom schema that kubectl cannot validate with', async (t) => {
  for (const [spec, published] of conversions) {
    const schema = { ...object, properties: { spec } }
    const kinds = configMaps.map((kind) => ({ ...kind, group: 'example.test', schema }))
    const path = ['test.example.v1.ConfigMap', 'properties', 'spec']
    t.strictSame(valueAt(await v2Definitions(kinds), path), published)
  }
})
