import t from 'tap'
import { buildTable, removedFields } from './schema-table.ts'
import { renderTypes } from './types.ts'
import { readUpstream } from './upstream.ts'

const name = 'io.k8s.api.demo.v1.Widget'
const properties = {
  parent: { allOf: [{ $ref: `#/components/schemas/${name}` }] },
  size: { type: 'integer' },
}
const document = JSON.stringify({ components: { schemas: { [name]: { properties, required: ['size'] } } } })
const proto = `syntax = "proto2"; package k8s.io.api.demo.v1;
  message Widget { optional int32 size = 4; optional Widget parent = 7; }`
const upstream = readUpstream(
  t.testdir({
    api: { 'openapi-spec': { v3: { 'demo.json': document } } },
    staging: { src: { 'k8s.io': { demo: { 'generated.proto': proto } } } },
  }),
)

t.test('types come from OpenAPI and field numbers from the .proto files', async (t) => {
  const { names, definitions } = buildTable(upstream)
  const index = names.indexOf(name)
  t.same(definitions[index]?.f, { parent: [`#${index}`, 7, ''], size: ['i', 4, 'r'] })
  t.match(renderTypes(upstream.definitions), 'readonly parent?: Widget | undefined\n  readonly size: number')
})

t.test('fields that would disappear are reported', async (t) => {
  const next = buildTable({ ...upstream, definitions: { ...upstream.definitions, [name]: {} } })
  t.same(removedFields(buildTable(upstream), next), [`${name}.parent`, `${name}.size`])
})
