/**
 * Reads the records of a file of EDN (https://github.com/edn-format/edn) or JSON, each with its line.
 *
 * A checker must not guess. The `edn-data` package accepts unbalanced brackets and truncated files, and both
 * it and `JSON.parse` round 64-bit integers, which would make different values equal.
 *
 * Keywords, symbols and characters become strings, and lists become arrays. A map becomes an object if all
 * its keys are strings. Tags are dropped, so a record such as `#jepsen.history.Op{…}` is a map.
 */

export type Syntax = 'edn' | 'json'

const depthMax = 100
const closers: Readonly<Record<string, string>> = { '[': ']', '(': ')', '{': '}' }
const patterns = {
  edn: { blank: /[\s,]*/y, word: /\\?[^\s,;"()[\]{}\\]+|\\\S/y },
  json: { blank: /[\s,:]*/y, word: /[^\s,:"[\]{}]+/y },
}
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

/** Its methods throw a RangeError that begins with the line. */
export class EdnReader {
  readonly #text: string
  readonly #syntax: Syntax
  #at = 0
  #line: number
  /** The first line break that `#line` does not count yet, or -1. */
  #breakAt: number

  constructor(text: string, syntax: Syntax, firstLine = 1) {
    this.#text = text
    this.#syntax = syntax
    this.#line = firstLine
    this.#breakAt = text.indexOf('\n')
  }

  /** The values at the top level, or those in one list that is the whole file. */
  *records(): Generator<readonly [record: unknown, line: number]> {
    const first = this.#peek(0)
    const closer = first === '{' ? '' : (closers[first] ?? '')
    this.#at += closer.length
    while (this.#peek(0) !== closer) {
      const [start, line] = [this.#at, this.#lineOf(this.#at)]
      const record = this.#value(0)
      // This reader takes commas and colons for blanks.
      if (this.#syntax === 'json') this.#parseJson(this.#text.slice(start, this.#at), start)
      yield [record, line]
    }
    this.#at += closer.length
    if (this.#peek(0) !== '') throw this.#error('there is more after the end of the list')
  }

  #value(depth: number): unknown {
    const char = this.#peek(depth)
    const start = this.#at
    if (char === '"') return this.#string()
    if (char === '{') return this.#map(this.#items(depth), start)
    if (char === '[' || char === '(') return this.#items(depth)
    const word = this.#match(patterns[this.#syntax].word)
    if (word === '') throw this.#error(char === '' ? 'the file ends too early' : `unexpected ${char}`)
    if (char === ':') return word.slice(1)
    if (/^[-+]?\d/.test(word)) return this.#number(word)
    if (this.#syntax === 'json') return this.#parseJson(word, start)
    if (constants.has(word)) return constants.get(word)
    if (word === '#' && this.#text[this.#at] === '{') return new Set(this.#items(depth))
    return char === '#' ? this.#value(depth + 1) : word
  }

  #items(depth: number): unknown[] {
    const start = this.#at++
    const opener = this.#text.charAt(start)
    const items: unknown[] = []
    for (let next = this.#peek(depth); next !== closers[opener]; next = this.#peek(depth)) {
      if (next === '' || ')]}'.includes(next)) throw this.#error(`this ${opener} is not closed`, start)
      items.push(this.#value(depth + 1))
    }
    this.#at += 1
    return items
  }

  #map(items: readonly unknown[], start: number): unknown {
    if (items.length % 2 === 1) throw this.#error('a map has a key without a value', start)
    const map = new Map<unknown, unknown>()
    for (let at = 0; at < items.length; at += 2) map.set(items[at], items[at + 1])
    if (map.size * 2 < items.length) throw this.#error('a map has a key twice', start)
    return items.every((item, at) => at % 2 === 1 || typeof item === 'string') ? Object.fromEntries(map) : map
  }

  #string(): unknown {
    const start = this.#at++
    for (; this.#text[this.#at] !== '"'; this.#at += this.#text[this.#at] === '\\' ? 2 : 1)
      if (this.#at >= this.#text.length || (this.#syntax === 'json' && this.#text[this.#at] === '\n'))
        throw this.#error('a string is not closed', start)
    // Unlike JSON, EDN allows control characters in a string.
    const escape = (char: string): string => JSON.stringify(char).slice(1, -1)
    return this.#parseJson(this.#text.slice(start, ++this.#at).replace(/\p{Cc}/gu, escape), start)
  }

  /** An integer is a bigint only if a number cannot hold it. A ratio stays text. */
  #number(word: string): unknown {
    const digits = word.replace(/[NM]$/, '')
    const number = Number(digits)
    if (Number.isSafeInteger(number)) return number
    if (Number.isFinite(number)) return /^[-+]?\d+$/.test(digits) ? BigInt(digits) : number
    if (/^[-+]?\d+\/\d+$/.test(word)) return word
    throw this.#error(`${word.slice(0, 40)} is not a number`)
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
      this.#match(patterns[this.#syntax].blank)
      const char = this.#text.charAt(this.#at)
      if (this.#syntax === 'json') return char
      if (char === ';') this.#match(/.*/y)
      else if (char === '#' && this.#match(/#_/y)) this.#value(depth + 1)
      else return char
    }
  }

  #match(pattern: RegExp): string {
    const start = this.#at
    pattern.lastIndex = start
    if (pattern.test(this.#text)) this.#at = pattern.lastIndex
    return this.#text.slice(start, this.#at)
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
