/**
 * Functions on strings. Positions count code points.
 *
 * Source: cel-go ext/strings.go.
 */
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { CallCost, Overload } from '../function-table.ts'
import { celSizeOf, traversal } from '../runtime-cost.ts'
import { CelList } from '../values.ts'
import { contentCost, intArgument, listArgument, textArgument, traversalCost } from './arguments.ts'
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
  return Array.from(list, textArgument).join(separator)
}

const searchCost: CallCost = ([text]) => contentCost(text)
const joinCost: CallCost = (_, result) => (result === undefined ? 0 : traversal(2 * celSizeOf(result)))

const search: readonly Overload[] = [
  memberFunction('charAt', {
    parameters: 'string, int',
    result: 'string',
    run: (text, index) => {
      const runes = Array.from(textArgument(text))
      return runes[checkedIndex(intArgument(index), runes.length)] ?? ''
    },
  }),
  memberFunction('indexOf', {
    parameters: 'string, string',
    result: 'int',
    run: (text, part) => indexOf(textArgument(text), textArgument(part), 0n),
    cost: searchCost,
  }),
  memberFunction('indexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => indexOf(textArgument(text), textArgument(part), intArgument(offset)),
    cost: searchCost,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string',
    result: 'int',
    run: (text, part) => lastIndexOf(textArgument(text), textArgument(part)),
    cost: searchCost,
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => lastIndexOf(textArgument(text), textArgument(part), intArgument(offset)),
    cost: searchCost,
  }),
  memberFunction('substring', {
    parameters: 'string, int',
    result: 'string',
    run: (text, start) => substring(textArgument(text), intArgument(start)),
    cost: traversalCost(),
  }),
  memberFunction('substring', {
    parameters: 'string, int, int',
    result: 'string',
    run: (text, start, end) => substring(textArgument(text), intArgument(start), intArgument(end)),
    cost: traversalCost(),
  }),
]

/** Unicode white space, which differs from JavaScript's `\s` by two characters. */
const outerSpace = /^\p{White_Space}+|(?<!\p{White_Space})\p{White_Space}+$/gu

const change: readonly Overload[] = [
  memberFunction('lowerAscii', {
    parameters: 'string',
    result: 'string',
    run: (text) => textArgument(text).replace(/[A-Z]/g, (char) => char.toLowerCase()),
    cost: traversalCost(),
  }),
  memberFunction('upperAscii', {
    parameters: 'string',
    result: 'string',
    run: (text) => textArgument(text).replace(/[a-z]/g, (char) => char.toUpperCase()),
    cost: traversalCost(),
  }),
  memberFunction('trim', {
    parameters: 'string',
    result: 'string',
    run: (text) => textArgument(text).replace(outerSpace, ''),
    cost: traversalCost(),
  }),
  memberFunction('reverse', {
    parameters: 'string',
    result: 'string',
    run: (text) => Array.from(textArgument(text)).reverse().join(''),
    isLegacy: true,
    cost: traversalCost(),
  }),
  memberFunction('replace', {
    parameters: 'string, string, string',
    result: 'string',
    run: (text, from, to) => replace(textArgument(text), textArgument(from), textArgument(to), -1),
    cost: traversalCost(2),
  }),
  memberFunction('replace', {
    parameters: 'string, string, string, int',
    result: 'string',
    run: (text, from, to, max) =>
      replace(textArgument(text), textArgument(from), textArgument(to), Number(intArgument(max))),
    cost: traversalCost(2),
  }),
]

export const stringLibrary: readonly Overload[] = [
  globalFunction('jsonpatch.escapeKey', {
    parameters: 'string',
    result: 'string',
    run: (key) => textArgument(key).replaceAll('~', '~0').replaceAll('/', '~1'),
    cost: traversalCost(),
  }),
  ...search,
  ...change,
  memberFunction('split', {
    parameters: 'string, string',
    result: 'list(string)',
    run: (text, separator) => CelList.of(split(textArgument(text), textArgument(separator), -1)),
    cost: traversalCost(2),
  }),
  memberFunction('split', {
    parameters: 'string, string, int',
    result: 'list(string)',
    run: (text, separator, max) =>
      CelList.of(split(textArgument(text), textArgument(separator), Number(intArgument(max)))),
    cost: traversalCost(2),
  }),
  memberFunction('join', {
    parameters: 'list(string)',
    result: 'string',
    run: (list) => join(listArgument(list), ''),
    cost: joinCost,
    work: traversalCost(),
  }),
  memberFunction('join', {
    parameters: 'list(string), string',
    result: 'string',
    run: (list, separator) => join(listArgument(list), textArgument(separator)),
    cost: joinCost,
    work: traversalCost(),
  }),
  memberFunction('format', {
    parameters: 'string, list(dyn)',
    result: 'string',
    run: (template, args) => formatTemplate(textArgument(template), listArgument(args)),
    cost: traversalCost(),
    work: ([, args]) => 10 * contentCost(args),
  }),
  globalFunction('strings.quote', {
    parameters: 'string',
    result: 'string',
    run: (text) => celQuoted(textArgument(text)),
    cost: traversalCost(),
  }),
]
