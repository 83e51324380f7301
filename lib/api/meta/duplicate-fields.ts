/**
 * Finds duplicate keys in JSON objects, which JSON.parse silently overwrites. The input must be valid JSON.
 * Runs in linear time.
 *
 * Source: sigs.k8s.io/json strict decoding, for the path format.
 */
import { isArray, isObject } from './json.ts'

interface Frame {
  readonly isObject: boolean
  readonly path: string
  readonly keys: Set<string>
  index: number
  key: string
  expectsKey: boolean
}

const text = /"(?:[^"\\]|\\.)*"|[{}[\],]/g

function childPath(frame: Frame | undefined): string {
  if (frame === undefined) return ''
  if (!frame.isObject) return `${frame.path}[${frame.index}]`
  return frame.path === '' ? frame.key : `${frame.path}.${frame.key}`
}

/** The maximum number of fields reported, as in upstream's decoder. */
export const fieldProblemsMax = 100

function readKey(frame: Frame, token: string, found: Set<string>, also?: ReadonlySet<string>): void {
  const key: unknown = JSON.parse(token)
  frame.key = String(key)
  frame.expectsKey = false
  if (!frame.keys.has(frame.key) && !also?.has(childPath(frame))) frame.keys.add(frame.key)
  else if (found.size < fieldProblemsMax) found.add(childPath(frame))
}

/** The first hundred paths that occur more than once or are in `also`, in document order. */
export function findDuplicateFields(json: string, also?: ReadonlySet<string>): readonly string[] {
  const found = new Set<string>()
  const frames: Frame[] = []
  for (const [token] of json.matchAll(text)) {
    const frame = frames.at(-1)
    if (token === '{' || token === '[') {
      const isObject = token === '{'
      const path = childPath(frame)
      frames.push({ isObject, path, keys: new Set(), index: 0, key: '', expectsKey: isObject })
    } else if (token === '}' || token === ']') {
      frames.pop()
    } else if (frame === undefined) {
      continue
    } else if (token === ',') {
      if (frame.isObject) frame.expectsKey = true
      else frame.index += 1
    } else if (frame.isObject && frame.expectsKey) {
      readKey(frame, token, found, also)
    }
  }
  return [...found]
}

const quote = 0x22
const colon = 0x3a
const backslash = 0x5c
const openBracket = 0x5b
const closeBracket = 0x5d
const openBrace = 0x7b
const closeBrace = 0x7d

/** Whether UTF-8 JSON is nested deeper than `max`. Runs in linear time without recursion. */
export function isNestedDeeper(json: Uint8Array, max: number): boolean {
  // Each level costs at least an opening and a closing bracket.
  if (json.length < 2 * max) return false
  let depth = 0
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at] ?? 0
    if (byte === quote) {
      for (at += 1; at < json.length && json[at] !== quote; at += 1) if (json[at] === backslash) at += 1
    } else if (byte === openBracket || byte === openBrace) {
      depth += 1
      if (depth > max) return true
    } else if (byte === closeBracket || byte === closeBrace) {
      depth -= 1
    }
  }
  return false
}

/**
 * A cheap precheck for `findDuplicateFields`: compares the number of keys in the source and the parsed value.
 */
export function hasDuplicateFields(json: Uint8Array, parsed: unknown): boolean {
  let fields = 0
  for (let at = 0; at < json.length; at += 1) {
    if (json[at] === colon) fields += 1
    else if (json[at] === quote)
      for (at += 1; at < json.length && json[at] !== quote; at += 1) if (json[at] === backslash) at += 1
  }
  return fields !== countFields(parsed)
}

function countFields(value: unknown): number {
  let count = 0
  if (isArray(value)) for (const item of value) count += countFields(item)
  else if (isObject(value)) for (const key in value) count += 1 + countFields(value[key])
  return count
}
