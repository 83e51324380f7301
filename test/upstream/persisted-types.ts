/** Checks that what an apiserver accepts and returns has the types of `lib/api/persisted.ts`. */
import { readFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { fieldOf, isArray, isObject } from '../../lib/api/meta/json.ts'
import { type Definition, schemaDefinitionOf, type TypeSchema } from '../../lib/api/meta/schema.ts'
import { guaranteedFields, unprocessedFields } from '../../tools/api-schema/guaranteed-fields.ts'
import { typeNamesIn } from '../../tools/api-schema/persisted-types.ts'
import type { BaseObject } from './subjects.ts'
import { prepareSubject, type ServerReply, type SendRequest } from './trials.ts'
import { varied, objectVariationsOf } from './variations.ts'

const typeNames = typeNamesIn(readFileSync('lib/api/types.ts', 'utf8'))

/** The fields of a struct that must be present, and whether the structs within a field are checked too. */
export interface FieldRule {
  readonly fieldsOf: (definition: Definition) => readonly string[]
  readonly descends: (definition: Definition, field: string) => boolean
}

/** The fields that the generated types add to the required ones. */
export const guaranteed: FieldRule = {
  fieldsOf: ({ name }) => guaranteedFields[typeNames.get(name) ?? name] ?? [],
  descends: ({ name }, field) => {
    const typeName = typeNames.get(name) ?? name
    return typeName in guaranteedFields && !unprocessedFields.has(`${typeName}.${field}`)
  },
}

/** The required fields of the OpenAPI schema, except those that Go serializes as null when they are unset. */
export const requiredFieldRule: FieldRule = {
  fieldsOf: ({ fields }) =>
    [...fields.values()]
      .filter((field) => field.isRequired && field.default !== undefined)
      .map(({ name }) => name),
  descends: () => true,
}

/** Returns the missing fields as `Type.field`. */
export function missingFields(value: unknown, type: TypeSchema, rule: FieldRule): readonly string[] {
  if (type.kind === 'list' && isArray(value))
    return value.flatMap((item) => missingFields(item, type.item, rule))
  if (type.kind !== 'struct' || !isObject(value)) return []
  const definition = schemaDefinitionOf(type.name)
  const own = rule.fieldsOf(definition).filter((field) => value[field] === undefined || value[field] === null)
  const inner = [...definition.fields.values()]
    .filter(({ name }) => rule.descends(definition, name))
    .flatMap((field) => missingFields(value[field.name], field.type, rule))
  return [...own.map((field) => `${typeNames.get(type.name)}.${field}`), ...inner]
}

export interface SparseResult {
  readonly accepted: number
  readonly missing: ReadonlySet<string>
}

/**
 * Sends the subject as dry runs of a create, an update and a status update: without each field in turn, and
 * without `samples` random sets of fields. Returns what the accepted responses lack.
 */
export async function sendSparse(
  send: SendRequest,
  subject: BaseObject,
  rules: readonly FieldRule[],
  samples: number,
): Promise<SparseResult> {
  const { kind, object, collection } = await prepareSubject(send, subject)
  const missing = new Set<string>()
  let accepted = 0
  const check = ({ status, body }: ServerReply): void => {
    if (status !== 200 && status !== 201) return
    accepted += 1
    for (const rule of rules)
      for (const field of missingFields(body, { kind: 'struct', name: kind.definition }, rule))
        missing.add(field)
    const metadata = ['name', 'uid', 'creationTimestamp', ...(kind.namespaced ? ['namespace'] : [])]
    for (const field of kind.isAction ? [] : metadata)
      if (!fieldOf(fieldOf(body, 'metadata'), field)) missing.add(`ObjectMeta.${field}`)
  }
  const attempt = async (method: string, url: string, base: unknown): Promise<void> => {
    for (const body of await sparseCopies(base, samples)) check(await send(method, `${url}?dryRun=All`, body))
  }

  await attempt('POST', collection, object)
  const created = await send('POST', collection, object)
  check(created)
  if (kind.isAction || created.status !== 201 || !isObject(created.body)) return { accepted, missing }
  const url = `${collection}/${String(fieldOf(object.metadata, 'name'))}`
  // Without a version, an update cannot conflict with the writes of controllers.
  const stored = kind.updatesUnconditionally
    ? varied(created.body, { path: ['metadata', 'resourceVersion'], value: undefined })
    : created.body
  await attempt('PUT', url, stored)
  const status = subject.object['status'] ?? created.body['status']
  if (kind.hasStatus)
    await attempt('PUT', `${url}/status`, varied(stored, { path: ['status'], value: status }))
  return { accepted, missing }
}

async function sparseCopies(object: unknown, samples: number): Promise<readonly unknown[]> {
  const fields = isObject(object) ? object : {}
  const removals = objectVariationsOf({
    name: '',
    object: { apiVersion: '', kind: '', ...fields, metadata: {} },
  }).filter(({ label }) => label === 'absent' || label === '{}' || label === '""')
  if (removals.length === 0) return [object]
  const sets = await fc.sample(fc.subarray(removals, { maxLength: Math.min(6, removals.length) }), {
    numRuns: samples,
  })
  // Inner fields go first, because changing one would bring back a parent that was removed.
  return [...removals.map((removal) => [removal]), ...sets].map((set) => set.reduceRight(varied, object))
}
