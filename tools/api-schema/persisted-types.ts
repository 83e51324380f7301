/** Renders the types of stored objects from the schema table and `guaranteed-fields.ts`. */
import { kindCatalog } from '../../lib/api/catalog.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'
import { type Definition, schemaDefinitionOf, type FieldSchema, structOf } from '../../lib/api/meta/schema.ts'
import { defined } from '../../lib/platform/assert.ts'
import { guaranteedFields, unprocessedFields } from './guaranteed-fields.ts'

/** Maps each OpenAPI definition to its name in `apiTypes`, which is the text of `lib/api/types.ts`. */
export function typeNamesIn(apiTypes: string): ReadonlyMap<string, string> {
  const declarations = apiTypes.matchAll(/^\/\*\* (\S+) \*\/\nexport interface (\w+)/gm)
  return new Map([...declarations].map(([, definition = '', name = '']) => [definition, name]))
}

export function renderPersistedTypes(names: ReadonlyMap<string, string>): string {
  const listed = new Map([...names].filter(([, name]) => name in guaranteedFields))
  const declarations = [...listed].map(([definition]) => renderType(schemaDefinitionOf(definition), listed))
  const pairs = [...listed]
    .filter(([definition]) => kindOf(definition))
    .map(([definition, name]) => `| readonly [api.${name}, ${persistedName(definition)}]`)
  return [
    "import type { NamespacedMeta, PersistedMeta } from '../meta/persisted-meta.ts'",
    "import type * as api from '../types.ts'\n",
    ...declarations,
    '/** Each kind as a client may send it, and as the server returns it. */',
    `export type PersistedKinds = ${pairs.join('\n')}\n`,
    '/** By kind: its apiVersion, and which of `spec` and `status` its type always has. */',
    `export const partsByKind: ReadonlyMap<string, readonly [string, readonly string[]]> = new Map([\n${renderParts(listed)}])\n`,
  ].join('\n')
}

function renderParts(listed: ReadonlyMap<string, string>): string {
  let rows = ''
  for (const [definition, name] of listed) {
    const kind = kindOf(definition)
    const parts = defined(guaranteedFields[name], name).filter(
      (field) => field === 'spec' || field === 'status',
    )
    if (kind && parts.length > 0)
      rows += `['${kind.kind}', ['${apiVersionOf(kind)}', ['${parts.join("', '")}']]],\n`
  }
  return rows
}

function kindOf(definition: string): (typeof kindCatalog)[number] | undefined {
  return kindCatalog.find((kind) => kind.definition === definition)
}

function persistedName(definition: string): string {
  const name = definition.slice(definition.lastIndexOf('.') + 1)
  return kindOf(definition) ? name : `Persisted${name}`
}

function renderType(definition: Definition, listed: ReadonlyMap<string, string>): string {
  const name = defined(listed.get(definition.name), definition.name)
  const guaranteed = defined(guaranteedFields[name], name)
  for (const field of guaranteed) defined(definition.fields.get(field), `${name}.${field}`)
  const kind = kindOf(definition.name)
  const lines = kind ? [`readonly metadata: ${kind.namespaced ? 'NamespacedMeta' : 'PersistedMeta'}`] : []
  for (const field of definition.fields.values()) {
    const inner = unprocessedFields.has(`${name}.${field.name}`) ? undefined : innerType(field, listed)
    const isGuaranteed = guaranteed.includes(field.name)
    if (inner !== undefined && (isGuaranteed || field.isRequired))
      lines.push(`readonly ${field.name}: ${inner}`)
    else if (inner !== undefined) lines.push(`readonly ${field.name}?: ${inner} | undefined`)
    else if (isGuaranteed) lines.push(`readonly ${field.name}: NonNullable<api.${name}['${field.name}']>`)
  }
  return `export interface ${persistedName(definition.name)} extends api.${name} {\n${lines.join('\n')}\n}\n`
}

/** The field's type, if it is a struct or a list of structs that have guarantees of their own. */
function innerType({ type }: FieldSchema, listed: ReadonlyMap<string, string>): string | undefined {
  const struct = structOf(type)
  if (struct === undefined || !listed.has(struct)) return undefined
  return type.kind === 'list' ? `readonly ${persistedName(struct)}[]` : persistedName(struct)
}
