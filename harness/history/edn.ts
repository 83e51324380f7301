/**
 * Reads the records of a file of EDN (https://github.com/edn-format/edn) or JSON, each with its line.
 *
 * A checker must not guess. The `edn-data` package accepts unbalanced brackets and truncated files, and both
 * that package and `JSON.parse` round long numbers, which would make different values equal.
 *
 * Keywords, symbols and characters become strings, and lists become arrays. A map becomes an object if all
 * its keys are strings. Tags are dropped, so a record such as `#jepsen.history.Op{…}` is a map.
 */
import { parseEdnNumber, untagged } from './edn-scalars.ts'

export type Syntax = 'edn' | 'json'

const depthMax = 100
const closers: Readonly<Record<string, string>> = { '[': ']', '(': ')', '{': '}' }
const blank = 1
const delimiter = 2
/** Blanks and delimiters, by character code. Any other character is part of a word. */
const characterKinds = { edn: kindsOf(',', ';"()[]{}\\'), json: kindsOf('', ',:"[]{}') }
/** A cache by hash. Names and keywords recur in every record, and sharing them saves time and memory. */
const recentStrings = Array.from({ length: 1024 }, () => '')
const constants = new Map<string, unknown>(
  Object.entries({
    nil: null,
    true: true,
    false: false,
    '##Inf': Infinity,
    '##-Inf': -Infinity,
    '##NaN': NaN,
  }),
)

/** Reads EDN. On invalid input, the methods throw a RangeError that begins with the line number. */
export class EdnReader {
  readonly #text: string
  readonly #syntax: Syntax
  readonly #kinds: Uint8Array
  #at = 0
  /** Set while a collection is read in which `:a` and `"a"` must stay different. */
  #keepsColons = false
  #line: number
  /** The first line break that `#line` does not count yet, or -1. */
  #breakAt: number

  constructor(text: string, syntax: Syntax, firstLine = 1) {
    this.#text = text
    this.#syntax = syntax
    this.#kinds = characterKinds[syntax]
    this.#line = firstLine
    this.#breakAt = text.indexOf('\n')
  }

  /** The values at the top level, or those in one list that is the whole file. */
  *records(): Generator<readonly [record: unknown, line: number]> {
    const first = this.#peek(0)
    const closer = first === '{' ? '' : (closers[first] ?? '')
    this.#at += closer.length
    while (this.#peek(0) !== closer) {
      const line = this.#lineOf(this.#at)
      yield [this.#value(0), line]
      if (this.#peek(0) === ',') this.#at += 1
    }
    this.#at += closer.length
    if (this.#peek(0) !== '') throw this.#error('there is more after the end of the list')
  }

  #value(depth: number): unknown {
    const char = this.#peek(depth)
    const start = this.#at
    if (char === '"') return this.#string()
    if (char === '{') return this.#map(depth)
    const isJson = this.#syntax === 'json'
    // The copy has no spare capacity, which would be most of the memory of a short list.
    if (char === '[' || (char === '(' && !isJson)) return this.#items(depth).slice()
    this.#skipWord()
    if (this.#at === start) throw this.#error(char === '' ? 'the file ends too early' : `unexpected ${char}`)
    if (char === ':') return this.#slice(this.#keepsColons ? start : start + 1, this.#at)
    const integer = this.#shortInteger(start)
    if (integer >= 0) return integer
    const word = this.#slice(start, this.#at)
    const literal = isJson && this.#parseJson(word, start)
    if (/^[-+]?\d/.test(word)) return this.#number(word)
    if (isJson) return literal
    if (constants.has(word)) return constants.get(word)
    if (word === '#' && this.#text[this.#at] === '{') return this.#set(depth)
    return char === '#' ? untagged(word, this.#value(depth + 1)) : word
  }

  #items(depth: number): unknown[] {
    const start = this.#at++
    const opener = this.#text.charAt(start)
    const closer = closers[opener]
    const items: unknown[] = []
    for (let next = this.#peek(depth); next !== closer; next = this.#peek(depth)) {
      if (next === '' || next === ')' || next === ']' || next === '}')
        throw this.#error(`this ${opener} is not closed`, start)
      if (this.#syntax === 'json') this.#separator(opener === '{', items.length, depth)
      items.push(this.#value(depth + 1))
    }
    this.#at += 1
    return items
  }

  /** Checks what JSON requires before the item with the index `count`. */
  #separator(isMap: boolean, count: number, depth: number): void {
    const isValue = isMap && count % 2 === 1
    const hasSeparator = count === 0 || this.#text[this.#at++] === (isValue ? ':' : ',')
    if (!hasSeparator || (isMap && !isValue && this.#peek(depth) !== '"'))
      throw this.#error(
        `this is not valid JSON: ${this.#text.slice(this.#at - 1, this.#at + 40).split('\n')[0]}`,
        this.#at - 1,
      )
  }

  #map(depth: number): unknown {
    const start = this.#at
    const items = this.#items(depth)
    if (items.length % 2 === 1) throw this.#error('a map has a key without a value', start)
    const fields: Record<string, unknown> = {}
    let at = 0
    for (let name = items[0]; typeof name === 'string' && !(name in fields); name = items[(at += 2)])
      fields[name] = items[at + 1]
    if (at === items.length) return fields
    const map = new Map<unknown, unknown>()
    for (at = 0; at < items.length; at += 2) map.set(items[at], items[at + 1])
    if (map.size * 2 === items.length)
      return [...map.keys()].every((key) => typeof key === 'string') ? Object.fromEntries(map) : map
    if (this.#keepsColons) throw this.#error('a map has a key twice', start)
    return this.#withColons(start, () => this.#map(depth))
  }

  #set(depth: number): Set<unknown> {
    const start = this.#at
    const items = this.#items(depth)
    const set = new Set(items)
    return set.size === items.length || this.#keepsColons
      ? set
      : this.#withColons(start, () => this.#set(depth))
  }

  #withColons<T>(start: number, readAgain: () => T): T {
    this.#at = start
    this.#keepsColons = true
    const collection = readAgain()
    this.#keepsColons = false
    return collection
  }

  #string(): unknown {
    const text = this.#text
    const start = this.#at++
    let hasEscapes = false
    for (let char = text[this.#at]; char !== '"'; char = text[this.#at]) {
      if (char === undefined || (char === '\n' && this.#syntax === 'json'))
        throw this.#error('a string is not closed', start)
      hasEscapes ||= char === '\\'
      this.#at += char === '\\' ? 2 : 1
    }
    this.#at += 1
    if (!hasEscapes) return this.#slice(start + 1, this.#at - 1)
    // Unlike JSON, EDN allows control characters in a string.
    const escape = (char: string): string => JSON.stringify(char).slice(1, -1)
    return this.#parseJson(text.slice(start, this.#at).replace(/\p{Cc}/gu, escape), start)
  }

  #number(word: string): unknown {
    const number = parseEdnNumber(word)
    if (number === undefined) throw this.#error(`${word.slice(0, 40)} is not a number`)
    return number
  }

  /** A backslash begins a character, which may be a delimiter. */
  #skipWord(): void {
    const start = this.#at
    let at = this.#text[start] === '\\' ? start + 2 : start
    while (at < this.#text.length && this.#kinds[this.#text.charCodeAt(at)] === 0) at += 1
    this.#at = Math.min(at, this.#text.length)
  }

  /** The word from `start` if it has at most 15 digits and nothing else, or else -1. */
  #shortInteger(start: number): number {
    let integer = this.#at - start > 15 ? -1 : 0
    for (let at = start; at < this.#at && integer >= 0; at += 1) {
      const digit = this.#text.charCodeAt(at) - 48
      integer = digit >= 0 && digit <= 9 ? 10 * integer + digit : -1
    }
    return integer
  }

  #slice(start: number, end: number): string {
    if (end - start > 12) return this.#text.slice(start, end)
    let hash = 0
    for (let at = start; at < end; at += 1) hash = (31 * hash + this.#text.charCodeAt(at)) & 1023
    const known = recentStrings[hash]
    if (known?.length === end - start && this.#text.startsWith(known, start)) return known
    return (recentStrings[hash] = this.#text.slice(start, end))
  }

  #parseJson(text: string, start: number): unknown {
    try {
      return JSON.parse(text)
    } catch {
      throw this.#error(`this is not valid ${this.#syntax.toUpperCase()}: ${text.slice(0, 80)}`, start)
    }
  }

  /** Skips blanks, comments and discarded values. @returns the next character, or '' at the end */
  #peek(depth: number): string {
    if (depth > depthMax) throw this.#error(`values nest more than ${depthMax} deep`)
    for (;;) {
      const text = this.#text
      while (this.#at < text.length && this.#kinds[text.charCodeAt(this.#at)] === blank) this.#at += 1
      const char = text.charAt(this.#at)
      if (this.#syntax === 'json') return char
      if (char === ';') {
        while (!'\r\n'.includes(text.charAt(this.#at))) this.#at += 1
      } else if (char === '#' && text[this.#at + 1] === '_') {
        this.#at += 2
        this.#value(depth + 1)
      } else {
        return char
      }
    }
  }

  /** The offsets of successive calls must not decrease. */
  #lineOf(offset: number): number {
    for (; this.#breakAt >= 0 && this.#breakAt < offset; this.#line += 1)
      this.#breakAt = this.#text.indexOf('\n', this.#breakAt + 1)
    return this.#line
  }

  #error(message: string, offset = this.#at): RangeError {
    return new RangeError(`line ${this.#lineOf(offset)}: ${message}`)
  }
}

function kindsOf(blanks: string, delimiters: string): Uint8Array {
  const kinds = new Uint8Array(2 ** 16)
  for (const char of ` \t\n\v\f\r\u00a0\u2028\u2029\ufeff${blanks}`) kinds[char.charCodeAt(0)] = blank
  for (const char of delimiters) kinds[char.charCodeAt(0)] = delimiter
  return kinds
}
