/**
 * The YAML parser for request bodies, manifests and configuration files. It produces the same JSON value as
 * Kubernetes. Duplicate keys are returned to the caller instead of causing an error.
 *
 * Source: sigs.k8s.io/yaml on go-yaml v2 (decode.go).
 */
import {
  Document,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  Scalar,
  visit,
  type YAMLMap,
} from 'yaml'
import { Int64 } from './int64.ts'
import { deepClone, isArray, isObject, setField } from './json.ts'
import { resolvePlain, resolveTagged } from './yaml-scalar.ts'
import { syntaxTrees } from './yaml-syntax.ts'

/** The text is not valid YAML, or has no JSON equivalent. */
export class YamlError extends Error {
  constructor(message: string) {
    super(`error converting YAML to JSON: yaml: ${message}`)
    this.name = 'YamlError'
  }
}

export interface ParsedYaml {
  readonly value: unknown
  /** `line 7: key "image" already set in map` */
  readonly duplicates: readonly string[]
}

/** Aliases may expand the input by this factor, up to `aliasedSizeMax`. */
export const aliasesMax = 100
const aliasedSizeMax = 3 * 1024 * 1024
/** The expansion allowed even for very short inputs. */
const aliasedSizeMin = 64 * 1024

/**
 * Parses a single document, ignoring empty documents around it.
 * @throws YamlError for invalid input or a second document, which Kubernetes would silently drop
 */
export function parseYaml(text: string, nestingMax: number): ParsedYaml {
  const [first, second] = parseYamlDocuments(text, nestingMax)
  if (second) throw new YamlError('expected one document, found several separated by "---"')
  return first ?? { value: null, duplicates: [] }
}

/** Reads every non-empty document. @throws YamlError */
export function* parseYamlDocuments(text: string, nestingMax: number): Generator<ParsedYaml> {
  const lines = new LineCounter()
  const sizeMax = text.length + Math.min(aliasedSizeMax, Math.max(aliasedSizeMin, text.length * aliasesMax))
  try {
    for (const { contents } of syntaxTrees(text, lines, nestingMax)) {
      const converter = new Converter(lines, sizeMax)
      const value = converter.convert(contents)
      if (isValueDeeper(value, nestingMax)) throw new Error('exceeded max depth')
      if (value !== null) yield { value, duplicates: converter.duplicates }
    }
  } catch (error) {
    throw error instanceof Error ? new YamlError(error.message) : error
  }
}

function isValueDeeper(value: unknown, max: number): boolean {
  if (!isObject(value) && !isArray(value)) return false
  return max === 0 || Object.values(value).some((child) => isValueDeeper(child, max - 1))
}

/** Converts one document. Aliases are copied, because decoding changes the result in place. */
class Converter {
  readonly duplicates: string[] = []
  readonly #lines: LineCounter
  readonly #sizeMax: number
  readonly #anchors = new Map<string, { readonly value: unknown; readonly size: number }>()
  /** Nodes plus characters produced so far. */
  #size = 0

  constructor(lines: LineCounter, sizeMax: number) {
    this.#lines = lines
    this.#sizeMax = sizeMax
  }

  convert(node: unknown): unknown {
    if (!isNode(node)) return null
    if (isAlias(node)) {
      const anchor = this.#anchors.get(node.source)
      if (!anchor) throw new Error(`${this.#lineOf(node)}: unknown anchor '${node.source}' referenced`)
      this.#size += anchor.size
      if (this.#size > this.#sizeMax) throw new Error('document contains excessive aliasing')
      return deepClone(anchor.value)
    }
    const sizeBefore = this.#size
    this.#size += 1
    const value = isMap(node)
      ? this.#map(node)
      : isSeq(node)
        ? node.items.map((item) => this.convert(item))
        : this.#scalar(node)
    if (node.anchor) this.#anchors.set(node.anchor, { value, size: this.#size - sizeBefore })
    return value
  }

  #scalar(node: Scalar): unknown {
    const { source = '', tag, type } = node
    this.#size += source.length
    const value = tag ? resolveTagged(source, tag) : type === Scalar.PLAIN ? resolvePlain(source) : source
    if (typeof value === 'number' && !Number.isFinite(value))
      throw new Error(`${this.#lineOf(node)}: JSON cannot represent ${source}`)
    return value
  }

  #map({ items }: YAMLMap): unknown {
    const result: Record<string, unknown> = {}
    const seen = new Set<string>()
    for (const pair of items) {
      const key = this.convert(pair.key)
      const value = this.convert(pair.value)
      if (key === null || isObject(key) || isArray(key))
        throw new Error(`${this.#lineOf(pair.key)}: a key must be a string, a number or a boolean`)
      if (key === '<<' && isScalar(pair.key) && pair.key.type === Scalar.PLAIN) {
        merge(result, value)
        continue
      }
      const name = String(key)
      if (seen.has(name))
        this.duplicates.push(`${this.#lineOf(pair.key)}: key ${JSON.stringify(key)} already set in map`)
      seen.add(name)
      setField(result, name, value)
    }
    return result
  }

  #lineOf(node: unknown): string {
    return `line ${this.#lines.linePos((isNode(node) && node.range?.[0]) || 0).line}`
  }
}

/** As in Go, a merge overwrites the keys above it. Of several merged maps, the first wins. */
function merge(target: Record<string, unknown>, sources: unknown): void {
  for (const source of isArray(sources) ? sources.toReversed() : [sources]) {
    if (!isObject(source)) throw new Error('map merge requires map or sequence of maps as the value')
    for (const [key, value] of Object.entries(source)) setField(target, key, value)
  }
}

/** A value as YAML with sorted keys, as kubectl prints it. */
export function formatYaml(value: unknown): string {
  const options = { version: '1.1', sortMapEntries: true, aliasDuplicateObjects: false } as const
  const document = new Document(unboxed(value), options)
  visit(document, {
    Scalar(_key, node) {
      if (typeof node.value === 'string' && resolvePlain(node.value) !== node.value)
        node.type = Scalar.QUOTE_DOUBLE
    },
  })
  return document.toString({ lineWidth: 0 })
}

function unboxed(value: unknown): unknown {
  if (value instanceof Int64) return value.exact
  if (isArray(value)) return value.map(unboxed)
  if (!isObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, unboxed(field)]))
}
