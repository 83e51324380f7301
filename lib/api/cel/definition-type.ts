/**
 * Derives the CEL type of a built-in kind from the schema table, for static type checking.
 *
 * Reserved words are accepted both plain (`metadata.namespace`), as in evaluation, and escaped
 * (`metadata.__namespace__`), as in CRD rules. Types with several representations (quantities, times,
 * IntOrString) are `dyn`, to avoid false warnings.
 */
import { schemaDefinitionOf } from '../meta/schema.ts'
import type { Definition, TypeSchema } from '../meta/schema.ts'
import { escapeField } from './schema-type.ts'
import * as types from './types.ts'
import type { CelType, ObjectField } from './types.ts'

type Known = Map<string, CelType>

function typeOf(schema: TypeSchema, known: Known): CelType {
  switch (schema.kind) {
    case 'string':
    case 'bytes':
      return types.string
    case 'int32':
    case 'int64':
      return types.int
    case 'double':
      return types.double
    case 'boolean':
      return types.bool
    case 'list':
      return types.listOf(typeOf(schema.item, known))
    case 'map':
      return types.mapOf(types.string, typeOf(schema.value, known))
    case 'struct':
      return structType(schemaDefinitionOf(schema.name), known)
    default:
      return types.dyn
  }
}

/** Registers the type before resolving its fields, because definitions can be recursive. */
function structType(definition: Definition, known: Known): CelType {
  const before = known.get(definition.name)
  if (before !== undefined) return before
  const fields = new Map<string, ObjectField>()
  const type: CelType = { kind: 'object', name: definition.name, fields }
  known.set(definition.name, type)
  for (const [name, field] of definition.fields) {
    const entry = { name, type: typeOf(field.type, known) }
    fields.set(name, entry)
    fields.set(escapeField(name) ?? name, entry)
  }
  return type
}

/** Returns the type for a definition name such as `io.k8s.api.apps.v1.Deployment`. */
export function definitionType(name: string): CelType {
  return structType(schemaDefinitionOf(name), new Map())
}
