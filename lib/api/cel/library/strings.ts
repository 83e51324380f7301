/**
 * Functions on strings. Positions count code points.
 *
 * Source: cel-go ext/strings.go.
 */
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { sizeOf, traversal } from '../runtime-cost.ts'
import { CelList } from '../values.ts'
import { contentCost, intOf, listOf, textOf, traversalCost } from './arguments.ts'
import { celQuoted, formatTemplate } from './formatting.ts'

function checkedIndex(index: bigint, max: number): number {
  if (index < 0n || index > BigInt(max)) throw new CelError(`index out of range: ${index}`)
  return Number(index)
}

/** A search may start beyond the end, and then finds nothing. */
function checkedOffset(offset: bigint): number {
  if (offset < 0n) throw new CelError(`index out of range: ${offset}`)
  return Number(offset)
}

function isAt(runes: readonly string[], part: readonly string[], at: number): boolean {
  return part.every((rune, offset) => runes[at + offset] === rune)
}

function indexOf(text: string, part: string, offset: bigint): bigint {
  if (part === '') return offset
  const runes = Array.from(text)
  const wanted = Array.from(part)
  for (let at = checkedOffset(offset); at <= runes.length - wanted.length; at += 1) {
    if (isAt(runes, wanted, at)) return BigInt(at)
  }
  return -1n
}

function lastIndexOf(text: string, part: string, offset?: bigint): bigint {
  const runes = Array.from(text)
  const wanted = Array.from(part)
  if (part === '') return offset ?? BigInt(runes.length)
  if (offset === undefined && runes.length === 0) return -1n
  const from = checkedOffset(offset ?? BigInt(runes.length - 1))
  if (from >= runes.length) return -1n
  for (let at = Math.min(from, runes.length - wanted.length); at >= 0; at -= 1) {
    if (isAt(runes, wanted, at)) return BigInt(at)
  }
  return -1n
}

function substring(text: string, start: bigint, end?: bigint): string {
  const runes = Array.from(text)
  if (end !== undefined && start > end) {
    throw new CelError(`invalid substring range. start: ${start}, end: ${end}`)
  }
  const last = end === undefined ? runes.length : checkedIndex(end, runes.length)
  return runes.slice(checkedIndex(start, runes.length), last).join('')
}

function replace(text: string, from: string, to: string, max: number): string {
  const parts = from === '' ? ['', ...Array.from(text), ''] : text.split(from)
  return parts.reduce((joined, part, index) => joined + (max < 0 || index <= max ? to : from) + part)
}

/** Go's SplitN: the last part holds the rest. */
function split(text: string, separator: string, max: number): readonly string[] {
  if (max === 0) return []
  const parts = separator === '' ? Array.from(text) : text.split(separator)
  if (max < 0 || parts.length <= max) return parts
  return [...parts.slice(0, max - 1), parts.slice(max - 1).join(separator)]
}

function join(list: CelList, separator: string): string {
  return Array.from(list, textOf).join(separator)
}

const searchCost: CallCost = ([text]) => contentCost(text)
const joinCost: CallCost = (_, result) => (result === undefined ? 0 : traversal(2 * sizeOf(result)))

const search: readonly Overload[] = [
  memberFunction('charAt', {
    parameters: 'string, int',
    result: 'string',
    run: (text, index) => {
      const runes = Array.from(textOf(text))
      return runes[checkedIndex(intOf(index), runes.length)] ?? ''
    },
  }),
  memberFunction('indexOf', {
    parameters: 'string, string',
    result: 'int',
    run: (text, part) => indexOf(textOf(text), textOf(part), 0n),
    cost: searchCost,
  }),
  memberFunction('indexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => indexOf(textOf(text), textOf(part), intOf(offset)),
    cost: searchCost,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string',
    result: 'int',
    run: (text, part) => lastIndexOf(textOf(text), textOf(part)),
    cost: searchCost,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => lastIndexOf(textOf(text), textOf(part), intOf(offset)),
    cost: searchCost,
  }),
  memberFunction('substring', {
    parameters: 'string, int',
    result: 'string',
    run: (text, start) => substring(textOf(text), intOf(start)),
    cost: traversalCost(),
  }),
  memberFunction('substring', {
    parameters: 'string, int, int',
    result: 'string',
    run: (text, start, end) => substring(textOf(text), intOf(start), intOf(end)),
    cost: traversalCost(),
  }),
]

/** Unicode white space, which differs from JavaScript's `\s` by two characters. */
const outerSpace = /^\p{White_Space}+|(?<!\p{White_Space})\p{White_Space}+$/gu

const change: readonly Overload[] = [
  memberFunction('lowerAscii', {
    parameters: 'string',
    result: 'string',
    run: (text) => textOf(text).replace(/[A-Z]/g, (char) => char.toLowerCase()),
    cost: traversalCost(),
  }),
  memberFunction('upperAscii', {
    parameters: 'string',
    result: 'string',
    run: (text) => textOf(text).replace(/[a-z]/g, (char) => char.toUpperCase()),
    cost: traversalCost(),
  }),
  memberFunction('trim', {
    parameters: 'string',
    result: 'string',
    run: (text) => textOf(text).replace(outerSpace, ''),
    cost: traversalCost(),
  }),
  memberFunction('reverse', {
    parameters: 'string',
    result: 'string',
    run: (text) => Array.from(textOf(text)).reverse().join(''),
    isLegacy: true,
    cost: traversalCost(),
  }),
  memberFunction('replace', {
    parameters: 'string, string, string',
    result: 'string',
    run: (text, from, to) => replace(textOf(text), textOf(from), textOf(to), -1),
    cost: traversalCost(2),
  }),
  memberFunction('replace', {
    parameters: 'string, string, string, int',
    result: 'string',
    run: (text, from, to, max) => replace(textOf(text), textOf(from), textOf(to), Number(intOf(max))),
    cost: traversalCost(2),
  }),
]

export const stringLibrary: readonly Overload[] = [
  globalFunction('jsonpatch.escapeKey', {
    parameters: 'string',
    result: 'string',
    run: (key) => textOf(key).replaceAll('~', '~0').replaceAll('/', '~1'),
    cost: traversalCost(),
  }),
  ...search,
  ...change,
  memberFunction('split', {
    parameters: 'string, string',
    result: 'list(string)',
    run: (text, separator) => CelList.of(split(textOf(text), textOf(separator), -1)),
    cost: traversalCost(2),
  }),
  memberFunction('split', {
    parameters: 'string, string, int',
    result: 'list(string)',
    run: (text, separator, max) => CelList.of(split(textOf(text), textOf(separator), Number(intOf(max)))),
    cost: traversalCost(2),
  }),
  memberFunction('join', {
    parameters: 'list(string)',
    result: 'string',
    run: (list) => join(listOf(list), ''),
    cost: joinCost,
    work: traversalCost(),
  }),
  memberFunction('join', {
    parameters: 'list(string), string',
    result: 'string',
    run: (list, separator) => join(listOf(list), textOf(separator)),
    cost: joinCost,
    work: traversalCost(),
  }),
  memberFunction('format', {
    parameters: 'string, list(dyn)',
    result: 'string',
    run: (template, args) => formatTemplate(textOf(template), listOf(args)),
    cost: traversalCost(),
    work: ([, args]) => 10 * contentCost(args),
  }),
  globalFunction('strings.quote', {
    parameters: 'string',
    result: 'string',
    run: (text) => celQuoted(textOf(text)),
    cost: traversalCost(),
  }),
]
