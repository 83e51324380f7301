/**
 * The JSONPath dialect of kubectl and printer columns: `.spec.replicas`,
 * `.status.conditions[?(@.type=="Ready")].status`, `.metadata.labels.app\.kubernetes\.io/name`.
 *
 * Supports fields, quoted fields, indexes, slices, wildcards, recursive descent (`..`) and filters with one
 * comparison. A missing field yields no results. Unlike in client-go, a value is found only once, however
 * many ways lead to it, so a step's work is bounded by the size of the object.
 *
 * Source: k8s.io/client-go util/jsonpath.
 */
import { isNumber } from './int64.ts'
import { deepEqual, isArray, isObject } from './json.ts'

/** Thrown for an invalid JSONPath. */
export class JsonPathError extends Error {
  constructor(text: string, problem: string) {
    super(`${problem} in JSONPath ${JSON.stringify(text)}`)
    this.name = 'JsonPathError'
  }
}

type Step = (value: unknown) => readonly unknown[]
export type JsonPath = (value: unknown) => readonly unknown[]

/** Limits a path with brackets or `..`. A plain chain of fields is cheap at any length. */
const lengthMax = 1024

/** Parses a path. Enclosing braces are optional. @throws JsonPathError */
export function parseJsonPath(text: string): JsonPath {
  if (text.length > lengthMax && /\[|\.\./.test(text))
    throw new JsonPathError(`${text.slice(0, 40)}…`, `more than ${lengthMax} characters`)
  const inner = /^\{(.*)\}$/s.exec(text.trim())?.[1] ?? text.trim()
  const steps = readSteps(inner, text)
  return (value) => steps.reduce<readonly unknown[]>(applyStep, [value])
}

function applyStep(values: readonly unknown[], step: Step | 'descend'): readonly unknown[] {
  const found = new Set<unknown>()
  const add = (value: unknown): void => {
    if (found.has(value)) return
    found.add(value)
    if (step === 'descend') valuesOf(value).forEach(add)
  }
  for (const value of step === 'descend' ? values : values.flatMap(step)) add(value)
  return [...found]
}

function readSteps(path: string, whole: string): readonly (Step | 'descend')[] {
  const steps: (Step | 'descend')[] = []
  let rest = path.replace(/^[$@]/, '')
  while (rest !== '') {
    const [step, length] = readStep(rest, whole)
    steps.push(step)
    rest = rest.slice(length)
  }
  return steps
}

function readStep(rest: string, whole: string): readonly [step: Step | 'descend', length: number] {
  if (rest.startsWith('....')) throw new JsonPathError(whole, 'invalid recursive descent')
  if (rest.startsWith('..')) return ['descend', rest[2] === '[' || rest[2] === undefined ? 2 : 1]
  if (rest.startsWith('[')) {
    const end = closingBracket(rest)
    if (end < 0) throw new JsonPathError(whole, 'unterminated array')
    return [readBrackets(rest.slice(1, end).trim(), whole), end + 1]
  }
  const name = /^\.?((?:\\.|[^.[\\])+)/s.exec(rest)
  if (name === null) {
    if (rest === '.') return [(value) => [value], 1]
    throw new JsonPathError(whole, `unexpected ${JSON.stringify(rest[0])}`)
  }
  const field = (name[1] ?? '').replace(/\\(.)/gs, '$1')
  return [field === '*' ? valuesOf : selectField(field), name[0].length]
}

/** Finds the bracket that closes the leading one, skipping quoted strings and nested brackets. */
function closingBracket(text: string): number {
  let depth = 0
  let quote = ''
  for (let at = 0; at < text.length; at += 1) {
    const letter = text[at] ?? ''
    if (quote !== '') {
      if (letter === '\\') at += 1
      else if (letter === quote) quote = ''
    } else if (letter === '"' || letter === "'") {
      quote = letter
    } else if (letter === '[') {
      depth += 1
    } else if (letter === ']') {
      depth -= 1
      if (depth === 0) return at
    }
  }
  return -1
}

const slice = /^(-?\d+)?\s*:\s*(-?\d+)?\s*(?::\s*(\d+))?$/
const quoted = /^(?:'((?:\\.|[^'\\])*)'|"((?:\\.|[^"\\])*)")$/s

function readBrackets(text: string, whole: string): Step {
  if (text === '*') return valuesOf
  if (text.startsWith('?(') && text.endsWith(')')) return readFilter(text.slice(2, -1).trim(), whole)
  const range = slice.exec(text)
  if (range !== null) return selectSlice(range)
  const parts = text.split(',').map((part) => readSelector(part.trim(), whole))
  return (value) => parts.flatMap((part) => part(value))
}

function readSelector(text: string, whole: string): Step {
  const name = quoted.exec(text)
  if (name !== null) return selectField((name[1] ?? name[2] ?? '').replace(/\\(.)/gs, '$1'))
  if (!/^-?\d+$/.test(text)) throw new JsonPathError(whole, `invalid array index ${text}`)
  return (value) => {
    const item = isArray(value) ? value.at(Number(text)) : undefined
    return item === undefined ? [] : [item]
  }
}

function selectField(name: string): Step {
  return (value) =>
    isObject(value) && Object.hasOwn(value, name) && value[name] !== undefined ? [value[name]] : []
}

function selectSlice([, from, to, step]: RegExpExecArray): Step {
  return (value) => {
    if (!isArray(value)) return []
    const part = value.slice(from === undefined ? 0 : Number(from), to === undefined ? undefined : Number(to))
    const width = Math.max(1, Number(step ?? 1))
    return part.filter((_, index) => index % width === 0)
  }
}

function valuesOf(value: unknown): readonly unknown[] {
  if (isArray(value)) return value
  return isObject(value) ? Object.values(value) : []
}

/** Parses a comparison (`@.type=="Ready"`) or an existence test (`@.ready`). */
function readFilter(text: string, whole: string): Step {
  // client-go ends a filter at its first closing parenthesis, so it cannot nest them either.
  if (/\[\s*\?\(/.test(text)) throw new JsonPathError(whole, 'nested filter')
  const comparison = /^(.+?)(==|!=|<=|>=|<|>)(.+)$/s.exec(text)
  if (comparison === null) {
    const path = parseJsonPath(text)
    return (value) => valuesOf(value).filter((item) => path(item).length > 0)
  }
  const [, left = '', operator = '', right = ''] = comparison
  const readLeft = readOperand(left.trim(), whole)
  const readRight = readOperand(right.trim(), whole)
  return (value) =>
    valuesOf(value).filter((item) => {
      const [a] = readLeft(item)
      const [b] = readRight(item)
      return a !== undefined && b !== undefined && compare(a, b, operator)
    })
}

function readOperand(text: string, whole: string): Step {
  if (/^[$@.]/.test(text)) return parseJsonPath(text)
  const name = quoted.exec(text)
  if (name !== null) return () => [(name[1] ?? name[2] ?? '').replace(/\\(.)/gs, '$1')]
  if (text === 'true' || text === 'false') return () => [text === 'true']
  if (text !== '' && !Number.isNaN(Number(text))) return () => [Number(text)]
  throw new JsonPathError(whole, `unrecognized value ${text}`)
}

function compare(a: unknown, b: unknown, operator: string): boolean {
  if (operator === '==') return deepEqual(a, b)
  if (operator === '!=') return !deepEqual(a, b)
  const order = orderOf(a, b)
  if (order === undefined) return false
  if (operator === '<') return order < 0
  if (operator === '>') return order > 0
  return operator === '<=' ? order <= 0 : order >= 0
}

function orderOf(a: unknown, b: unknown): number | undefined {
  if (isNumber(a) && isNumber(b)) return a - b
  return typeof a === 'string' && typeof b === 'string' ? (a === b ? 0 : a < b ? -1 : 1) : undefined
}
