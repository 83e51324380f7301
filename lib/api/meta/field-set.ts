/**
 * Sets of field paths for managed fields, stored as a trie with edges such as `f:name`, `k:{"name":"web"}`,
 * `v:"value"` and `i:0`.
 *
 * Sets are immutable and share structure. Every node below the root is a member (its path is in the set), has
 * children, or both.
 *
 * Source: sigs.k8s.io/structured-merge-diff fieldpath (serialize.go, set.go).
 */
import { parseJsonText, stringifyJson } from './json-text.ts'
import type { JsonObject } from './json.ts'
import { isObject } from './json.ts'

export interface FieldSet {
  readonly isMember: boolean
  readonly children: ReadonlyMap<string, FieldSet>
}

export const emptySet: FieldSet = { isMember: false, children: new Map() }
/** The set that contains only the empty path. */
export const leafSet: FieldSet = { isMember: true, children: new Map() }

export function isEmptySet(set: FieldSet): boolean {
  return !set.isMember && set.children.size === 0
}

/** Subtrees that only one side has are shared or dropped without being visited. */
function combine(a: FieldSet, b: FieldSet, isMember: (inA: boolean, inB: boolean) => boolean): FieldSet {
  const children = new Map<string, FieldSet>()
  for (const [key, ofA] of a.children) {
    const ofB = b.children.get(key)
    if (ofB === undefined && !isMember(true, false)) continue
    const child = ofB === undefined ? ofA : combine(ofA, ofB, isMember)
    if (!isEmptySet(child)) children.set(key, child)
  }
  if (isMember(false, true))
    for (const [key, ofB] of b.children) if (!a.children.has(key) && !isEmptySet(ofB)) children.set(key, ofB)
  return { isMember: isMember(a.isMember, b.isMember), children }
}

export function unionSets(a: FieldSet, b: FieldSet): FieldSet {
  if (isEmptySet(b)) return a
  if (isEmptySet(a)) return b
  return combine(a, b, (inA, inB) => inA || inB)
}

export function intersectSets(a: FieldSet, b: FieldSet): FieldSet {
  if (isEmptySet(a) || isEmptySet(b)) return emptySet
  return combine(a, b, (inA, inB) => inA && inB)
}

/** Paths in `a` and not in `b`. */
export function subtractSets(a: FieldSet, b: FieldSet): FieldSet {
  if (isEmptySet(a) || isEmptySet(b)) return a
  return combine(a, b, (inA, inB) => inA && !inB)
}

/** Removes the paths in `b` and all their descendants from `a`. */
export function subtractTrees(a: FieldSet, b: FieldSet): FieldSet {
  if (b.isMember) return emptySet
  const children = new Map<string, FieldSet>()
  for (const [key, child] of a.children) {
    const other = b.children.get(key)
    const rest = other === undefined ? child : subtractTrees(child, other)
    if (!isEmptySet(rest)) children.set(key, rest)
  }
  return { isMember: a.isMember, children }
}

export function equalSets(a: FieldSet, b: FieldSet): boolean {
  if (a === b) return true
  if (a.isMember !== b.isMember || a.children.size !== b.children.size) return false
  for (const [key, child] of a.children) {
    const other = b.children.get(key)
    if (other === undefined || !equalSets(child, other)) return false
  }
  return true
}

function withPath(set: FieldSet, path: readonly string[]): FieldSet {
  const [first, ...rest] = path
  if (first === undefined) return set.isMember ? set : { ...set, isMember: true }
  const child = withPath(set.children.get(first) ?? emptySet, rest)
  return { ...set, children: new Map([...set.children, [first, child]]) }
}

export function setOfPaths(paths: readonly (readonly string[])[]): FieldSet {
  return paths.reduce(withPath, emptySet)
}

/** Lists all paths in key order, parents before children. */
export function fieldSetPaths(set: FieldSet, prefix: readonly string[] = []): readonly (readonly string[])[] {
  const own = set.isMember ? [prefix] : []
  const keys = [...set.children.keys()].sort()
  return [
    ...own,
    ...keys.flatMap((key) => fieldSetPaths(set.children.get(key) ?? emptySet, [...prefix, key])),
  ]
}

/** Parses the `fieldsV1` format. */
export function parseFieldSet(fields: unknown): FieldSet {
  return parseNode(fields, false)
}

function parseNode(fields: unknown, isLeafMember: boolean): FieldSet {
  const keys = isObject(fields) ? Object.keys(fields) : []
  if (!isObject(fields) || keys.length === 0) return isLeafMember ? leafSet : emptySet
  const children = new Map<string, FieldSet>()
  let hasDot = false
  for (const key of keys) {
    if (key === '.') hasDot = true
    else children.set(key, parseNode(fields[key], true))
  }
  return { isMember: hasDot || (isLeafMember && children.size === 0), children }
}

/** Serializes to `fieldsV1`. Leaves are `{}`, and `.` marks a member that has children. */
export function formatFieldSet(set: FieldSet): JsonObject {
  const fields: Record<string, JsonObject> = {}
  if (set.children.size === 0) return fields
  if (set.isMember) fields['.'] = {}
  for (const key of [...set.children.keys()].sort()) {
    fields[key] = formatFieldSet(set.children.get(key) ?? emptySet)
  }
  return fields
}

/** Formats a path for conflict messages: `.spec.containers[name="web"].image`. */
export function formatPath(path: readonly string[]): string {
  return path
    .map((element) => {
      const text = element.slice(2)
      if (element.startsWith('f:')) return `.${text}`
      if (element.startsWith('v:')) return `[=${text}]`
      if (element.startsWith('i:')) return `[${text}]`
      const key: unknown = parseJsonText(text)
      const parts = Object.entries(isObject(key) ? key : {}).map(
        ([name, value]) => `${name}=${stringifyJson(value)}`,
      )
      return `[${parts.join(',')}]`
    })
    .join('')
}
