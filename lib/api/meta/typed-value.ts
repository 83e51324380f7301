/**
 * Schema-aware operations for server-side apply: list an object's fields, compare, merge and remove.
 *
 * Maps and structs are granular unless marked atomic. Lists are atomic unless marked as a set or an
 * associative (keyed) list. Custom resources carry these markers in their OpenAPI schema. Values without a
 * schema use the same defaults.
 *
 * Source: sigs.k8s.io/structured-merge-diff typed (tofieldset.go, compare.go, merge.go, remove.go).
 */
import { memoize } from '../../platform/collections/memoize.ts'
import { isDefined } from '../../platform/narrowing.ts'
import { fieldSchema, metaFields, ownProperty, type CrdSchema } from '../apiextensions/json-schema.ts'
import type { FieldSet } from './field-set.ts'
import { emptySet, formatPath, isEmptySet, leafSet } from './field-set.ts'
import { withOwnedZeros } from './go-form.ts'
import type { JsonObject } from './json.ts'
import { canonicalJson, deepEqual, isArray, isObject, setField, trusted } from './json.ts'
import type { FieldSchema, TypeSchema } from './schema.ts'
import { findDefinition, objectMetaName } from './schema.ts'

/** The granularity of ownership in a value: atomic, per field, per list key or per set item. */
type Shape =
  | { readonly kind: 'atomic' }
  | { readonly kind: 'map' }
  | { readonly kind: 'list'; readonly keys: readonly string[]; readonly item: Typed }
  | { readonly kind: 'set' }

/** A type, together with the merge markers of the field that holds it. */
export interface Typed {
  readonly type: TypeSchema | undefined
  readonly field: FieldSchema | undefined
  /** For custom resources, the schema to use instead of `type`. */
  readonly custom?: CrdSchema | undefined
  /** True for a whole resource, whose metadata is implicitly ObjectMeta. */
  readonly isResource?: boolean
}

/** The root type of an object, from a built-in definition or a CRD schema. Untyped if neither is given. */
export function typedRoot(definition: string | undefined, custom?: CrdSchema): Typed {
  if (custom !== undefined) return { ...customType(custom), isResource: true }
  return {
    type: definition === undefined ? undefined : { kind: 'struct', name: definition },
    field: undefined,
  }
}

const untyped: Typed = { type: undefined, field: undefined }
const atomic: Shape = { kind: 'atomic' }
const granular: Shape = { kind: 'map' }

function shapeOfList(field: FieldSchema | undefined, type: TypeSchema & { kind: 'list' }): Shape {
  const item: Typed = { type: type.item, field: undefined }
  if (field?.listType === 'map') return { kind: 'list', keys: [...field.listMapKeys].sort(), item }
  return field?.listType === 'set' ? { kind: 'set' } : atomic
}

function customType(schema: CrdSchema | undefined): Typed {
  return {
    type: undefined,
    field: undefined,
    custom: schema,
    isResource: schema?.['x-kubernetes-embedded-resource'] === true,
  }
}

function customShape(value: unknown, schema: CrdSchema): Shape {
  if (isObject(value)) return schema['x-kubernetes-map-type'] === 'atomic' ? atomic : granular
  const listType = isArray(value) ? schema['x-kubernetes-list-type'] : undefined
  if (listType === 'set') return { kind: 'set' }
  if (listType !== 'map') return atomic
  const keys = [...(schema['x-kubernetes-list-map-keys'] ?? [])].sort()
  return { kind: 'list', keys, item: customType(schema.items) }
}

function shapeOf(value: unknown, typed: Typed): Shape {
  const { type, field, custom } = typed
  if (custom !== undefined) return customShape(value, custom)
  if (type === undefined) return isObject(value) ? granular : atomic
  if (isArray(value)) return type.kind === 'list' ? shapeOfList(field, type) : atomic
  if (!isObject(value) || field?.mapType === 'atomic') return atomic
  if (type.kind === 'map' || field?.mapType === 'granular') return granular
  if (type.kind !== 'struct') return atomic
  return findDefinition(type.name)?.isAtomic === true ? atomic : granular
}

function childType({ type, custom, isResource }: Typed, name: string): Typed {
  if (isResource === true && metaFields.has(name))
    return name === 'metadata' ? typedRoot(objectMetaName) : untyped
  if (custom !== undefined) return customType(fieldSchema(custom, name))
  if (type?.kind === 'map') return { type: type.value, field: undefined }
  if (type?.kind !== 'struct') return untyped
  const field = findDefinition(type.name)?.fields.get(name)
  // Unknown fields are atomic.
  return field === undefined ? { type: { kind: 'any' }, field: undefined } : { type: field.type, field }
}

function keyDefault(item: Typed, key: string): unknown {
  if (item.custom !== undefined) return fieldSchema(item.custom, key)?.default
  return item.type?.kind === 'struct' ? findDefinition(item.type.name)?.fields.get(key)?.default : undefined
}

function itemElement(value: unknown, keys: readonly string[], item: Typed): string {
  const key: Record<string, unknown> = {}
  for (const name of keys) {
    const own = isObject(value) ? value[name] : undefined
    const found = own === undefined ? keyDefault(item, name) : own
    if (found !== undefined) key[name] = found
  }
  return `k:${canonicalJson(key)}`
}

interface Child {
  readonly element: string
  readonly value: unknown
  readonly typed: Typed
}

/** The type of list items that share a key. Together they count as one atomic value. */
const duplicated: Typed = { type: { kind: 'any' }, field: undefined }
const setItem: Typed = { type: { kind: 'any' }, field: undefined }

/**
 * Memoized, because a new string is hashed and interned again for each set or object that has it as a key.
 */
const fieldElement = memoize((name) => ({ element: `f:${name}` }))

/** The parts of a granular value, by path element. */
function childrenOf(value: unknown, typed: Typed, shape: Shape): ReadonlyMap<string, Child> {
  const children = new Map<string, Child>()
  if (shape.kind === 'map' && isObject(value)) {
    for (const name of Object.keys(value)) {
      const { element } = fieldElement(name)
      if (value[name] !== undefined)
        children.set(element, { element, value: value[name], typed: childType(typed, name) })
    }
  } else if (shape.kind !== 'atomic' && isArray(value)) {
    for (const item of value) {
      const element = elementOf(item, shape)
      const known = children.get(element)
      if (!known)
        children.set(element, { element, value: item, typed: shape.kind === 'list' ? shape.item : setItem })
      else if (known.typed === duplicated && Array.isArray(known.value)) known.value.push(item)
      else children.set(element, { element, value: [known.value, item], typed: duplicated })
    }
  }
  return children
}

/** True for a field that the schema declares, as opposed to a map key or a list item. */
function isDeclared({ type, custom, isResource }: Typed, element: string): boolean {
  if (!element.startsWith('f:')) return false
  const name = element.slice(2)
  if (isResource === true && metaFields.has(name)) return true
  return custom === undefined ? type?.kind === 'struct' : ownProperty(custom, name) !== undefined
}

/**
 * Whether a list item lacks all of its keys, which is an error. An item may omit some keys, as a device's
 * status may omit `shareID`.
 */
function omitsAllKeys(item: unknown, shape: Shape): boolean {
  if (shape.kind !== 'list') return false
  const own = isObject(item) ? item : {}
  return shape.keys.every((key) => own[key] === undefined && keyDefault(shape.item, key) === undefined)
}

function itemProblems(list: readonly unknown[], shape: Shape, path: readonly string[]): string[] {
  const seen = new Set<string>()
  return list
    .map((item, index) => {
      if (item === null)
        return `${formatPath(path)}: element ${index}: associative list may not have a null element`
      const element = elementOf(item, shape)
      const isDuplicate = seen.has(element)
      seen.add(element)
      if (shape.kind === 'list' && omitsAllKeys(item, shape)) {
        const why = `omits all key fields ["${shape.keys.join('" "')}"] (and doesn't have default values for any key fields)`
        return `${formatPath(path)}: element ${index}: associative list with keys has an element that ${why}`
      }
      return isDuplicate
        ? `${formatPath(path)}: duplicate entries for key ${formatPath([element])}`
        : undefined
    })
    .filter(isDefined)
}

/** Reports null list items and those with missing or duplicate keys, which cannot be applied. */
export function ambiguities(value: unknown, typed: Typed, path: readonly string[] = []): readonly string[] {
  const shape = shapeOf(value, typed)
  const { type, custom } = typed
  if (custom === undefined && !['struct', 'map', 'list'].includes(type?.kind ?? '')) return []
  // The lists inside an atomic value are checked too.
  if (shape.kind === 'atomic' && isArray(value)) {
    const item = type?.kind === 'list' ? { type: type.item, field: undefined } : customType(custom?.items)
    return value.flatMap((one, index) => ambiguities(one, item, [...path, `i:${index}`]))
  }
  const own = isArray(value) ? itemProblems(value, shape, path) : []
  const inner = [...childrenOf(value, typed, isArray(value) ? shape : granular).values()].flatMap((child) =>
    ambiguities(child.value, child.typed, [...path, child.element]),
  )
  return [...own, ...inner]
}

/** The paths of all atomic lists, maps and structs in a value. */
export function atomicParts(value: unknown, typed: Typed, path: readonly string[] = []): readonly string[] {
  const shape = shapeOf(value, typed)
  if (shape.kind === 'atomic') return isObject(value) || isArray(value) ? [formatPath(path)] : []
  return [...childrenOf(value, typed, shape).values()].flatMap((child) =>
    atomicParts(child.value, child.typed, [...path, child.element]),
  )
}

/** The fields that a value sets: leaves, empty maps, map keys, and the items of associative lists. */
export function fieldSetOf(value: unknown, typed: Typed): FieldSet {
  const shape = shapeOf(value, typed)
  if (shape.kind === 'atomic') return leafSet
  const children = childrenOf(value, typed, shape)
  const sets = new Map<string, FieldSet>()
  for (const [element, child] of children) {
    const set = fieldSetOf(child.value, child.typed)
    collect(sets, element, set.isMember || isDeclared(typed, element) ? set : { ...set, isMember: true })
  }
  return { isMember: shape.kind === 'map' && children.size === 0, children: sets }
}

/** How one object differs from another. */
export interface Comparison {
  /** Paths only in the new object. */
  readonly added: FieldSet
  /** Paths in both objects, with different values. */
  readonly modified: FieldSet
  /** Paths only in the old object. */
  readonly removed: FieldSet
}

const noDifference: Comparison = { added: emptySet, modified: emptySet, removed: emptySet }

function collect(target: Map<string, FieldSet>, element: string, set: FieldSet): void {
  if (set.isMember || set.children.size > 0) target.set(element, set)
}

/**
 * Compares by schema; undefined is absent, null is a value. With `addsZeros`, both values are read as Go
 * would serialize them.
 */
export function compareValues(before: unknown, after: unknown, typed: Typed, addsZeros = false): Comparison {
  // Untyped values skip `deepEqual`: they can nest so deeply that a call at every level takes quadratic time.
  if (before === after || (typed.type !== undefined && deepEqual(before, after))) return noDifference
  if (before === undefined) return { ...noDifference, added: allPathsOf(after, typed, addsZeros) }
  if (after === undefined) return { ...noDifference, removed: allPathsOf(before, typed, addsZeros) }
  // Go reads a stored empty list as nil.
  if (addsZeros && after === null && typed.type && deepEqual(before, [])) return noDifference
  const oldShape = shapeOf(before, typed)
  const newShape = shapeOf(after, typed)
  if (oldShape === atomic && newShape === atomic)
    return deepEqual(before, after) ? noDifference : { ...noDifference, modified: leafSet }
  const oldChildren = childrenOf(addsZeros ? withOwnedZeros(before, typed.type) : before, typed, oldShape)
  const newChildren = childrenOf(addsZeros ? withOwnedZeros(after, typed.type) : after, typed, newShape)
  const added = new Map<string, FieldSet>()
  const modified = new Map<string, FieldSet>()
  const removed = new Map<string, FieldSet>()
  const record = ({ element, typed: childTyped }: Child, old: unknown, next: unknown) => {
    const difference = compareValues(old, next, childTyped, addsZeros)
    collect(added, element, difference.added)
    collect(modified, element, difference.modified)
    collect(removed, element, difference.removed)
  }
  const isPair = (a: Child, b: Child | undefined) =>
    b && (a.typed === duplicated) === (b.typed === duplicated)
  for (const [element, old] of oldChildren)
    if (!isPair(old, newChildren.get(element))) record(old, old.value, undefined)
  for (const [element, next] of newChildren) {
    const old = oldChildren.get(element)
    record(next, isPair(next, old) ? old?.value : undefined, next.value)
  }
  const isRetyped = oldShape.kind !== newShape.kind
  const isNullWithParts = (before === null || after === null) && oldChildren.size + newChildren.size > 0
  return {
    added: { isMember: false, children: added },
    modified: { isMember: isRetyped && !isNullWithParts, children: modified },
    removed: { isMember: false, children: removed },
  }
}

/** The paths of a value and of all its parts. */
function allPathsOf(value: unknown, typed: Typed, addsZeros: boolean): FieldSet {
  const shape = shapeOf(value, typed)
  if (shape === atomic) return leafSet
  const children = new Map<string, FieldSet>()
  const completed = addsZeros ? withOwnedZeros(value, typed.type) : value
  for (const child of childrenOf(completed, typed, shape).values())
    children.set(child.element, allPathsOf(child.value, child.typed, addsZeros))
  return { isMember: true, children }
}

/** Merges `over` into `base`. Values in `over` take precedence. */
export function mergeValues(base: unknown, over: unknown, typed: Typed): unknown {
  const shape = shapeOf(base, typed)
  if (shape.kind === 'atomic') return over
  if (over === null) return childrenOf(base, typed, shape).size > 0 ? base : null
  if (isObject(base) && isObject(over)) return mergeMaps(base, over, typed)
  if (isArray(base) && isArray(over)) return mergeLists(base, over, typed, shape)
  return over
}

function mergeMaps(base: JsonObject, over: JsonObject, typed: Typed): JsonObject {
  const result: Record<string, unknown> = { ...base }
  for (const name of Object.keys(over)) {
    if (over[name] === undefined) continue
    const known = Object.hasOwn(base, name) ? base[name] : undefined
    setField(result, name, mergeValues(known, over[name], childType(typed, name)))
  }
  return result
}

function elementOf(item: unknown, shape: Shape): string {
  return shape.kind === 'list' ? itemElement(item, shape.keys, shape.item) : `v:${canonicalJson(item)}`
}

/** Keeps the order of `over`. Each item is preceded by the `base`-only items up to the next shared item. */
function mergeLists(
  base: readonly unknown[],
  over: readonly unknown[],
  typed: Typed,
  shape: Shape,
): unknown[] {
  const bases = childrenOf(base, typed, shape)
  const overChildren = childrenOf(over, typed, shape)
  const shared = [...overChildren.keys()].filter((element) => bases.has(element)).reverse()
  const result: unknown[] = []
  let position = 0
  const copyBaseUpTo = (stop: string | undefined) => {
    for (; position < base.length; position += 1) {
      const element = elementOf(base[position], shape)
      if (element === stop) return
      if (!overChildren.has(element)) result.push(base[position])
    }
  }
  for (const [element, child] of overChildren) {
    copyBaseUpTo(shared.at(-1))
    const known = bases.get(element)
    if (known) shared.pop()
    result.push(known ? mergeValues(known.value, child.value, known.typed) : child.value)
  }
  copyBaseUpTo(undefined)
  return result
}

/**
 * Removes the fields that an applier has `released`, except those still owned (`kept`). A declared field is
 * removed, along with any defaults inside it, if none of its descendants is kept. A map key or list item is
 * removed unless it is itself kept. A container that becomes empty is set to null.
 */
export function removeFields(
  value: unknown,
  released: FieldSet,
  kept: FieldSet | undefined,
  typed: Typed,
): unknown {
  const shape = shapeOf(value, typed)
  if (released.children.size === 0 || shape.kind === 'atomic') return value
  const rest = (element: string, part: unknown, partType: Typed): unknown => {
    const own = released.children.get(element)
    const held = kept?.children.get(element)
    if (!own) return part
    const isGone = isDeclared(typed, element)
      ? !held && !isEmptySet(fieldSetOf(part, partType))
      : own.isMember && !held?.isMember
    return isGone ? undefined : removeFields(part, own, held, partType)
  }
  if (isArray(value)) {
    const itemType = shape.kind === 'list' ? shape.item : setItem
    const items = value
      .map((item) => rest(elementOf(item, shape), item, itemType))
      .filter((item) => item !== undefined)
    return items.length === 0 && value.length > 0 ? null : items
  }
  const fields = Object.entries(trusted<JsonObject>(value))
  const left = fields
    .map(([name, field]) => [name, rest(`f:${name}`, field, childType(typed, name))] as const)
    .filter(([, field]) => field !== undefined)
  return left.length === 0 && fields.length > 0 ? null : Object.fromEntries(left)
}
