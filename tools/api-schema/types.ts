/**
 * Renders a readonly TypeScript interface for each served type.
 *
 * A type is named after its kind. If groups share a kind, core or else the newest version keeps the plain
 * name, and the others are prefixed with group and version (`EventsV1Event`).
 */
import type { OpenApiSchema, Upstream } from './upstream.ts'

const primitives: Readonly<Record<string, string>> = {
  'io.k8s.apimachinery.pkg.util.intstr.IntOrString': 'number | string',
  'io.k8s.apimachinery.pkg.api.resource.Quantity': 'string | number',
  'io.k8s.apimachinery.pkg.apis.meta.v1.Time': 'string',
  'io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime': 'string',
  'io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1': '{ readonly [field: string]: unknown }',
  'io.k8s.apimachinery.pkg.runtime.RawExtension': '{ readonly [field: string]: unknown }',
  'io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON': 'unknown',
}

/** Matches the types of stable versions. The other served versions have the same fields as the stable one. */
const served = /\.v\d+\.\w+$/

function partsOf(definition: string): { group: string; version: string; name: string } {
  const segments = definition.split('.')
  const name = segments.pop() ?? ''
  const version = segments.pop() ?? ''
  return { group: segments.pop() ?? '', version, name }
}

function capitalise(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

function rank(definition: string): string {
  const { group, version } = partsOf(definition)
  if (group === 'core' || group === 'meta') return '0'
  return `1${String(99 - Number(version.slice(1))).padStart(2, '0')}${group}`
}

function nameTypes(definitions: readonly string[]): Map<string, string> {
  const names = new Map<string, string>()
  const taken = new Set<string>()
  for (const definition of [...definitions].sort((a, b) => (rank(a) < rank(b) ? -1 : 1))) {
    const { group, version, name } = partsOf(definition)
    const chosen = taken.has(name) ? `${capitalise(group)}${capitalise(version)}${name}` : name
    taken.add(chosen)
    names.set(definition, chosen)
  }
  return names
}

function render(schema: OpenApiSchema, names: ReadonlyMap<string, string>): string {
  if (schema.$ref !== undefined) {
    const target = schema.$ref
    return primitives[target] ?? names.get(target) ?? 'unknown'
  }
  if (schema.type === 'array') {
    const item = render(schema.items ?? {}, names)
    return /^\w+$/.test(item) ? `readonly ${item}[]` : `readonly (${item})[]`
  }
  if (schema.type === 'object' && typeof schema.additionalProperties === 'object') {
    return `{ readonly [key: string]: ${render(schema.additionalProperties, names)} }`
  }
  if (schema.type === 'object') return '{ readonly [field: string]: unknown }'
  if (schema.type === 'integer' || schema.type === 'number') return 'number'
  return schema.type === 'string' || schema.type === 'boolean' ? schema.type : 'unknown'
}

function quote(field: string): string {
  return /^[A-Za-z_][\w]*$/.test(field) ? field : `'${field}'`
}

function renderType(definition: string, schema: OpenApiSchema, names: ReadonlyMap<string, string>): string {
  const isTopLevel = (schema['x-kubernetes-group-version-kind']?.length ?? 0) > 0
  const fields = Object.entries(schema.properties ?? {}).map(([field, value]) => {
    const isAlwaysPresent = isTopLevel && ['apiVersion', 'kind', 'metadata'].includes(field)
    const optional = isAlwaysPresent || schema.required?.includes(field) ? '' : '?'
    return `  readonly ${quote(field)}${optional}: ${render(value, names)}${optional ? ' | undefined' : ''}`
  })
  return `/** ${definition} */\nexport interface ${names.get(definition)} {\n${fields.join('\n')}\n}\n`
}

export function renderTypes(definitions: Upstream['definitions']): string {
  const chosen = Object.keys(definitions)
    .filter((definition) => served.test(definition) && !(definition in primitives))
    .sort()
  const names = nameTypes(chosen)
  return chosen.map((name) => renderType(name, definitions[name] ?? {}, names)).join('\n')
}
