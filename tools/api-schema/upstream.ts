/**
 * Reads the OpenAPI v3 documents and `generated.proto` files of a Kubernetes source tree.
 *
 * `retained-fields.json` keeps what released versions of Skedia accept or export and the tree has changed:
 * removed fields, which stored objects may have, and the `required` lists on which programs' types depend.
 */
import { readdirSync, readFileSync } from 'node:fs'
import protobuf from 'protobufjs'

export interface OpenApiSchema {
  readonly type?: string
  readonly format?: string
  readonly $ref?: string
  readonly items?: OpenApiSchema
  readonly additionalProperties?: OpenApiSchema | boolean
  readonly properties?: Readonly<Record<string, OpenApiSchema>>
  readonly required?: readonly string[]
  readonly default?: unknown
  readonly 'x-kubernetes-group-version-kind'?: readonly Gvk[] | string
  readonly 'x-kubernetes-list-type'?: string
  readonly 'x-kubernetes-list-map-keys'?: readonly string[]
  readonly 'x-kubernetes-patch-strategy'?: string
  readonly 'x-kubernetes-patch-merge-key'?: string
  readonly 'x-kubernetes-map-type'?: string
  readonly 'x-kubernetes-unions'?: unknown
}
interface Gvk {
  readonly group: string
  readonly version: string
  readonly kind: string
}

/** The fields of a protobuf message, by name. */
export type ProtoFieldTable = Readonly<Record<string, readonly [number: number, type: string]>>

export interface Upstream {
  readonly definitions: Record<string, OpenApiSchema>
  readonly messages: Record<string, ProtoFieldTable>
}

export const openApiDirectory = 'api/openapi-spec/v3'
const modulesDirectory = 'staging/src/k8s.io'

/** Discovery and version responses are built by hand and never decoded. */
const unusedType =
  /\.(version\.Info|meta\.v1\.(APIGroup(List)?|APIVersions|GroupVersionForDiscovery|ServerAddressByClientCIDR))$/

export function readUpstream(root: string): Upstream {
  const definitions = readDefinitions(`${root}/${openApiDirectory}`)
  const messages = readMessages(`${root}/${modulesDirectory}`)
  const retained: Upstream = JSON.parse(readFileSync('tools/api-schema/retained-fields.json', 'utf8'))
  for (const [name, schema] of Object.entries(retained.definitions)) {
    const fields = Object.entries({ ...schema.properties, ...definitions[name]?.properties })
    const properties = Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1)))
    definitions[name] = { ...definitions[name], ...schema, properties }
  }
  for (const [name, message] of Object.entries(retained.messages))
    messages[name] = { ...messages[name], ...message }
  return { definitions, messages }
}

function readDefinitions(directory: string): Upstream['definitions'] {
  const entries = filesIn(directory, '.json').flatMap((text) =>
    Object.entries<OpenApiSchema>(JSON.parse(text, simplify).components?.schemas ?? {}),
  )
  return Object.fromEntries(entries.filter(([name]) => !unusedType.test(name)))
}

/** A JSON reviver that unwraps references and collapses the kinds of types that every group shares. */
function simplify(key: string, value: unknown): unknown {
  if (key === '$ref' && typeof value === 'string') return value.replace('#/components/schemas/', '')
  if (key === 'x-kubernetes-group-version-kind' && Array.isArray(value) && value.length > 2) return 'many'
  if (typeof value === 'object' && value !== null && 'allOf' in value && Array.isArray(value.allOf))
    return { ...value, ...value.allOf[0] }
  return value
}

function readMessages(directory: string): Upstream['messages'] {
  const messages: Upstream['messages'] = {}
  for (const text of filesIn(directory, '/generated.proto')) {
    const { root, package: packageName = '' } = protobuf.parse(text, { keepCase: true })
    for (const type of root.define(packageName).nestedArray) {
      if (!(type instanceof protobuf.Type)) continue
      const fields = type.fieldsArray.map((field) => [field.name, [field.id, field.type]])
      messages[`${packageName}.${type.name}`] = Object.fromEntries(fields)
    }
  }
  return messages
}

function filesIn(directory: string, suffix: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith(suffix))
    .sort()
    .map((path) => readFileSync(`${directory}/${path}`, 'utf8'))
}
