/**
 * YAML as kubectl and the API server read it: version 1.1 (`yes` is true, 0644 is octal), timestamps left as
 * text, duplicate keys reported rather than refused.
 *
 * Source: sigs.k8s.io/yaml on go-yaml v2.
 */
import { Lexer, LineCounter, isMap, isPair, isScalar, parseDocument, stringify, visit } from 'yaml'
import type { Document, ParsedNode } from 'yaml'

/** A text that is no YAML. */
export class YamlError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'YamlError'
  }
}

export interface ParsedYaml {
  readonly value: unknown
  /** `line 7: key "image" already set in map` */
  readonly duplicates: readonly string[]
}

/** Aliases may repeat a part of a document about so often. */
export const aliasesMax = 100
const tooDeep = 'error converting YAML to JSON: yaml: exceeded max depth'
const timestampTag = 'tag:yaml.org,2002:timestamp'

function findDuplicates(document: Document<ParsedNode>, lines: LineCounter): string[] {
  const found: string[] = []
  visit(document, {
    Map(_key, map) {
      const seen = new Set<unknown>()
      for (const pair of map.items) {
        if (!isPair(pair) || !isScalar(pair.key)) continue
        const key = pair.key.value
        const line = lines.linePos(pair.key.range?.[0] ?? 0).line
        if (seen.has(key)) found.push(`line ${line}: key ${JSON.stringify(key)} already set in map`)
        seen.add(key)
      }
    },
  })
  return found
}

/** Whether brackets, or the signs of lists in one line, seem to stand that deep. Some of them may be text. */
function mayNestDeeper(text: string, max: number): boolean {
  let depth = 0
  let signs = 0
  for (let at = 0; at < text.length; at += 1) {
    const character = text[at]
    if (character === '[' || character === '{') depth += 1
    else if (character === ']' || character === '}') depth = Math.max(0, depth - 1)
    else if (character === '-' || character === '?') signs += 1
    else if (character === '\n') signs = 0
    if (depth + signs > max) return true
  }
  return false
}

/** Whether they do: the parser calls itself for each level, the lexer does not. */
function isNestedDeeper(text: string, max: number): boolean {
  if (!mayNestDeeper(text, max)) return false
  let depth = 0
  let signs = 0
  for (const token of new Lexer().lex(text)) {
    if (token === '[' || token === '{') depth += 1
    else if (token === ']' || token === '}') depth -= 1
    else if (token === '-' || token === '?') signs += 1
    else if (token.startsWith('\n')) signs = 0
    if (depth + signs > max) return true
  }
  return false
}

function isValueDeeper(value: unknown, max: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return max === 0 || Object.values(value).some((child) => isValueDeeper(child, max - 1))
}

/**
 * Reads one YAML document.
 * @throws YamlError, also when collections stand more than `nestingMax` deep in one another
 */
export function parseYaml(text: string, nestingMax: number): ParsedYaml {
  if (isNestedDeeper(text, nestingMax)) throw new YamlError(tooDeep)
  const lines = new LineCounter()
  const document = parseDocument(text, {
    version: '1.1',
    uniqueKeys: false,
    lineCounter: lines,
    prettyErrors: false,
    customTags: (tags) => tags.filter((tag) => typeof tag === 'string' || tag.tag !== timestampTag),
  })
  const problem = document.errors[0]
  if (problem !== undefined) {
    const line = lines.linePos(problem.pos[0]).line
    throw new YamlError(`error converting YAML to JSON: yaml: line ${line}: ${problem.message}`)
  }
  try {
    const value: unknown = document.toJS({ maxAliasCount: aliasesMax })
    if (isValueDeeper(value, nestingMax)) throw new YamlError(tooDeep)
    const duplicates = isMap(document.contents) ? findDuplicates(document, lines) : []
    return { value, duplicates }
  } catch (error) {
    if (error instanceof YamlError) throw error
    throw new YamlError(`error converting YAML to JSON: yaml: ${error instanceof Error ? error.message : ''}`)
  }
}

/** A value as YAML with sorted keys, as kubectl prints it. */
export function formatYaml(value: unknown): string {
  return stringify(value, {
    version: '1.1',
    sortMapEntries: true,
    lineWidth: 0,
    aliasDuplicateObjects: false,
  })
}
