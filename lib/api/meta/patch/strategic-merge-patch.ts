/**
 * Strategic merge patch: a merge patch that uses the schema to decide which lists merge and by which key.
 *
 * Supports `$patch: replace|delete|merge`, `$retainKeys`, `$deleteFromPrimitiveList/<field>` and
 * `$setElementOrder/<field>`. As upstream, patch items come first unless the live list determines the order.
 *
 * Source: k8s.io/apimachinery pkg/util/strategicpatch/patch.go.
 */
import type { JsonObject } from '../json.ts'
import { canonicalJson, fieldOf, isArray, isObject, setField, trusted } from '../json.ts'
import type { Definition, FieldSchema, TypeSchema } from '../schema.ts'
import { findDefinition } from '../schema.ts'
import { badRequest } from '../status.ts'

const patchDirective = '$patch'
const retainKeysDirective = '$retainKeys'
const deletePrefix = '$deleteFromPrimitiveList/'
const orderPrefix = '$setElementOrder/'

/** How one field's value merges. */
interface Rules {
  readonly type: TypeSchema | undefined
  readonly field: FieldSchema | undefined
}

const noRules: Rules = { type: undefined, field: undefined }

function rulesOf(type: TypeSchema | undefined, key: string): Rules {
  if (type?.kind === 'map') return { type: type.value, field: undefined }
  if (type?.kind !== 'struct') return noRules
  const field = findDefinition(type.name)?.fields.get(key)
  return field === undefined ? noRules : { type: field.type, field }
}

function replaces(rules: Rules): boolean {
  return rules.field?.patchStrategies.includes('replace') ?? false
}

function mergesList(rules: Rules): boolean {
  return rules.field?.patchStrategies.includes('merge') ?? false
}

function isDirective(key: string): boolean {
  return (
    key === patchDirective ||
    key === retainKeysDirective ||
    key.startsWith(deletePrefix) ||
    key.startsWith(orderPrefix)
  )
}

function withoutDirective(patch: JsonObject, key: string): JsonObject {
  const { [key]: _, ...rest } = patch
  return rest
}

/** Strips nulls and directives from a patch that has no live value to merge into. */
function withoutDirectives(patch: unknown, rules: Rules): unknown {
  if (isObject(patch)) return mergeObject({}, patch, rules.type)
  if (!isArray(patch)) return patch
  const item = { type: rules.type?.kind === 'list' ? rules.type.item : undefined, field: undefined }
  return patch
    .filter((one) => fieldOf(one, patchDirective) === undefined)
    .map((one) => withoutDirectives(one, item))
}

function retainKeys(original: JsonObject, patch: JsonObject): JsonObject {
  const list = patch[retainKeysDirective]
  if (!isArray(list)) throw badRequest('invalid patch: $retainKeys is not a list of field names')
  const keys = new Set(list)
  const kept: Record<string, unknown> = {}
  for (const key of Object.keys(original)) if (keys.has(key)) kept[key] = original[key]
  const missing = Object.keys(patch).find((key) => !isDirective(key) && patch[key] !== null && !keys.has(key))
  if (missing !== undefined) {
    throw badRequest(
      `invalid patch: $retainKeys does not list the field ${JSON.stringify(missing)} that the patch sets`,
    )
  }
  return kept
}

function mergeField(original: unknown, patch: unknown, rules: Rules, order: unknown): unknown {
  if (isObject(patch) && isObject(original) && !replaces(rules))
    return mergeObject(original, patch, rules.type)
  if (!isArray(patch) || !isArray(original)) return withoutDirectives(patch, rules)
  if (mergesList(rules)) return mergeList(original, patch, rules, order)
  // In a list that replaces another, a null is a value and not a deletion.
  return patch.filter((item) => fieldOf(item, patchDirective) === undefined)
}

function applyListDirectives(
  result: Record<string, unknown>,
  patch: JsonObject,
  type: TypeSchema | undefined,
): void {
  for (const key of Object.keys(patch)) {
    const value = patch[key]
    if (key.startsWith(deletePrefix)) {
      const name = key.slice(deletePrefix.length)
      const list = result[name]
      if (!isArray(value)) throw badRequest(`invalid patch: ${key} is not a list`)
      if (isArray(list)) result[name] = without(list, value, undefined)
    } else if (key.startsWith(orderPrefix)) {
      const name = key.slice(orderPrefix.length)
      const list = result[name]
      if (!isArray(value)) throw badRequest(`invalid patch: ${key} is not a list`)
      if (isArray(list) && patch[name] === undefined) {
        result[name] = ordered(list, value, list, rulesOf(type, name).field?.mergeKey)
      }
    }
  }
}

function mergeObject(original: JsonObject, patch: JsonObject, type: TypeSchema | undefined): JsonObject {
  const directive = patch[patchDirective]
  if (directive !== undefined) {
    const rest = withoutDirective(patch, patchDirective)
    if (directive === 'replace') return rest
    if (directive === 'delete') return {}
    if (directive !== 'merge') throw badRequest(`Unknown patch type found: ${String(directive)}`)
    return mergeObject(original, rest, type)
  }
  const base = patch[retainKeysDirective] === undefined ? original : retainKeys(original, patch)
  const result: Record<string, unknown> = { ...base }
  applyListDirectives(result, patch, type)
  for (const key of Object.keys(patch)) {
    if (isDirective(key)) continue
    const value = patch[key]
    if (value === null) {
      delete result[key]
    } else {
      const known = Object.hasOwn(result, key) ? result[key] : undefined
      setField(result, key, mergeField(known, value, rulesOf(type, key), patch[`${orderPrefix}${key}`]))
    }
  }
  return result
}

/** What identifies a list item: the value of its merge key, or without one the whole item. */
function identityOf(item: unknown, mergeKey: string | undefined): string {
  return canonicalJson(mergeKey === undefined ? item : fieldOf(item, mergeKey))
}

/** The first index of each identity. */
function indexesOf(list: readonly unknown[], mergeKey: string | undefined): Map<string, number> {
  return new Map(list.map((item, index) => [identityOf(item, mergeKey), index] as const).reverse())
}

function without(
  list: readonly unknown[],
  deleted: readonly unknown[],
  mergeKey: string | undefined,
): readonly unknown[] {
  if (deleted.length === 0) return list
  const indexes = indexesOf(deleted, mergeKey)
  return list.filter((item) => !indexes.has(identityOf(item, mergeKey)))
}

/**
 * Orders a merged list. Items in `patchOrder` follow that order, and the rest keep their live order. A
 * live-only item precedes a patched item only if it did so in the live list.
 */
function ordered(
  merged: readonly unknown[],
  patchOrder: readonly unknown[],
  liveOrder: readonly unknown[],
  mergeKey: string | undefined,
): readonly unknown[] {
  const ranks = indexesOf(patchOrder, mergeKey)
  const liveIndexes = indexesOf(liveOrder, mergeKey)
  const entries = merged.map((item) => {
    const identity = identityOf(item, mergeKey)
    return { item, rank: ranks.get(identity) ?? -1, liveIndex: liveIndexes.get(identity) }
  })
  const patched = entries.filter(({ rank }) => rank >= 0).sort((a, b) => a.rank - b.rank)
  const liveOnly = entries.filter(({ rank }) => rank < 0)
  const result: unknown[] = []
  let next = 0
  for (const { item, liveIndex = -1 } of patched) {
    for (; (liveOnly[next]?.liveIndex ?? Infinity) < liveIndex; next += 1) result.push(liveOnly[next]?.item)
    result.push(item)
  }
  return [...result, ...liveOnly.slice(next).map(({ item }) => item)]
}

function mergePrimitives(
  original: readonly unknown[],
  patch: readonly unknown[],
  order: unknown,
): readonly unknown[] {
  const merged = [...new Map([...original, ...patch].map((item) => [canonicalJson(item), item])).values()]
  return ordered(merged, isArray(order) ? order : patch, original, undefined)
}

function requireKey(item: JsonObject, mergeKey: string): void {
  if (item[mergeKey] === undefined) {
    throw badRequest(`map: ${JSON.stringify(item)} does not contain declared merge key: ${mergeKey}`)
  }
}

function mergeItems(
  original: readonly unknown[],
  patch: readonly JsonObject[],
  mergeKey: string,
  itemType: TypeSchema | undefined,
): unknown[] {
  const merged = [...original]
  const indexes = indexesOf(original, mergeKey)
  for (const item of patch) {
    requireKey(item, mergeKey)
    const identity = identityOf(item, mergeKey)
    const index = indexes.get(identity) ?? merged.length
    indexes.set(identity, index)
    const known = merged[index]
    if (isObject(known)) merged[index] = mergeObject(known, item, itemType)
    else merged.push({ ...mergeObject({}, item, itemType), [mergeKey]: item[mergeKey] })
  }
  return merged
}

function mergeObjectList(
  original: readonly unknown[],
  patch: readonly JsonObject[],
  rules: Rules,
  order: unknown,
): readonly unknown[] {
  const itemType = rules.type?.kind === 'list' ? rules.type.item : undefined
  const mergeKey = rules.field?.mergeKey
  const replacement = patch.filter((item) => item[patchDirective] !== 'replace')
  if (replacement.length < patch.length) return replacement.map((item) => mergeObject({}, item, itemType))
  if (mergeKey === undefined)
    throw badRequest('invalid patch: cannot merge a list of objects whose schema has no merge key')
  const deleted = patch.filter((item) => item[patchDirective] === 'delete')
  for (const item of deleted) requireKey(item, mergeKey)
  const rest = patch.filter((item) => item[patchDirective] !== 'delete')
  const merged = mergeItems(without(original, deleted, mergeKey), rest, mergeKey, itemType)
  return ordered(merged, isArray(order) ? order : rest, original, mergeKey)
}

function mergeList(
  original: readonly unknown[],
  patch: readonly unknown[],
  rules: Rules,
  order: unknown,
): readonly unknown[] {
  const objects = patch.filter(isObject)
  if (objects.length === 0) return mergePrimitives(original, patch, order)
  if (objects.length < patch.length) throw badRequest('invalid patch: a list mixes objects with other values')
  return mergeObjectList(original, objects, rules, order)
}

/**
 * Returns a patched copy, using the merge strategies in `definition`.
 * @throws ApiError 400 for an invalid patch
 */
export function applyStrategicMergePatch<T>(object: T, patch: unknown, definition: Definition): T {
  if (!isObject(patch)) throw badRequest('invalid patch: a strategic merge patch must be an object')
  const original = isObject(object) ? object : {}
  return trusted<T>(mergeObject(original, patch, { kind: 'struct', name: definition.name }))
}
