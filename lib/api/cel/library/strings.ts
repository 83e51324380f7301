/**
 * Functions on strings. Positions count code points.
 *
 * Source: cel-go ext/strings.go, ext/formatting.go.
 */
import { CelError } from '../errors.ts'
import { globalFunction, memberFunction } from '../function-table.ts'
import type { Overload } from '../function-table.ts'
import { runtimeTypeName } from '../operations.ts'
import { Duration, Timestamp } from '../time.ts'
import { CelList, CelMap, mapKeyOf, Uint } from '../values.ts'
import type { CelValue } from '../values.ts'
import { intOf, listOf, textOf, traversalCost } from './arguments.ts'
import { doubleText, toText } from './standard.ts'

function checkedIndex(index: bigint, max: number): number {
  if (index < 0n || index > BigInt(max)) throw new CelError(`index out of range: ${index}`)
  return Number(index)
}

function isAt(runes: readonly string[], part: readonly string[], at: number): boolean {
  return part.every((rune, offset) => runes[at + offset] === rune)
}

function indexOf(text: string, part: string, offset: bigint): bigint {
  if (part === '') return offset
  const runes = Array.from(text)
  const wanted = Array.from(part)
  for (let at = checkedIndex(offset, runes.length - 1); at <= runes.length - wanted.length; at += 1) {
    if (isAt(runes, wanted, at)) return BigInt(at)
  }
  return -1n
}

function lastIndexOf(text: string, part: string, offset?: bigint): bigint {
  const runes = Array.from(text)
  const wanted = Array.from(part)
  if (part === '') return offset ?? BigInt(runes.length)
  if (offset === undefined && runes.length === 0) return -1n
  const from = checkedIndex(offset ?? BigInt(runes.length - 1), runes.length - 1)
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
  if (max < 0) return text.replaceAll(from, () => to)
  const parts = from === '' ? Array.from(text) : text.split(from)
  if (from === '') return parts.map((rune, index) => (index < max ? to + rune : rune)).join('')
  return parts.reduce((joined, part, index) => joined + (index <= max ? to : from) + part)
}

/** Go's SplitN: the last part holds the rest. */
function split(text: string, separator: string, max: number): readonly string[] {
  if (max === 0) return []
  const parts = separator === '' ? Array.from(text) : text.split(separator)
  if (max < 0 || parts.length <= max) return parts
  return [...parts.slice(0, max - 1), parts.slice(max - 1).join(separator)]
}

/** Quotes a string using CEL escapes. */
export function quote(text: string): string {
  return JSON.stringify(text)
    .replace(/\\u0007/g, '\\a')
    .replace(/\\u000b/g, '\\v')
}

function quotedText(value: CelValue): string {
  return typeof value === 'string' ? quote(value) : formattedText(value)
}

/** Implements `%s`. Lists and maps print as literals, and times inside them print as function calls. */
function formattedText(value: CelValue): string {
  if (value === null) return 'null'
  if (value instanceof CelList) return `[${Array.from(value, nestedText).join(', ')}]`
  if (!(value instanceof CelMap)) return toText(value)
  const entries = value.keys().map((key) => {
    return `${quotedText(key)}:${nestedText(value.get(mapKeyOf(key) ?? '') ?? null)}`
  })
  return `{${entries.sort().join(', ')}}`
}

function nestedText(value: CelValue): string {
  if (value instanceof Timestamp) return `timestamp(${quote(toText(value))})`
  if (value instanceof Duration) return `duration(${quote(toText(value))})`
  if (typeof value === 'number' && Number.isFinite(value)) return value.toFixed(6)
  return quotedText(value)
}

function inBase(value: CelValue, base: number, clause: string): string {
  const number = value instanceof Uint ? value.value : typeof value === 'boolean' ? BigInt(value) : value
  if (typeof number === 'bigint') return number.toString(base)
  if (base === 16 && (typeof number === 'string' || number instanceof Uint8Array)) {
    const bytes = typeof number === 'string' ? new TextEncoder().encode(number) : number
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
  }
  throw new CelError(`${clause} clause can only be used on integers, was given ${runtimeTypeName(value)}`)
}

const precisionMax = 99

/** Like `toFixed`, but an exact tie rounds to the even digit, as in Go. */
function fixedPoint(value: number, precision: number): string {
  const isTie = Math.abs(value * 2 ** (precision + 1)) % 2 === 1
  const truncated = value.toFixed(precision + 1).replace(/\.?5$/, '')
  return isTie && /[02468]$/.test(truncated) ? truncated : value.toFixed(precision)
}

function clause(letter: string, precision: number, value: CelValue): string {
  switch (letter) {
    case 's':
      return formattedText(value)
    case 'd':
      return typeof value === 'number' ? doubleText(value) : inBase(value, 10, 'decimal')
    case 'x':
      return inBase(value, 16, 'hex')
    case 'X':
      return inBase(value, 16, 'hex').toUpperCase()
    case 'o':
      return inBase(value, 8, 'octal')
    case 'b':
      return inBase(value, 2, 'binary')
    default:
  }
  if (typeof value !== 'number' && typeof value !== 'bigint') {
    throw new CelError(`fixed-point clause can only be used on doubles, was given ${runtimeTypeName(value)}`)
  }
  const number = Number(value)
  if (!Number.isFinite(number)) return number > 0 ? 'Infinity' : number < 0 ? '-Infinity' : 'NaN'
  if (precision > precisionMax) throw new CelError(`precision ${precision} exceeds ${precisionMax}`)
  if (letter === 'f') return fixedPoint(number, precision)
  return number.toExponential(precision).replace(/e([+-])(\d)$/, 'e$10$2')
}

function format(template: string, args: CelList): string {
  let next = 0
  return template.replace(
    /%(?:%|(?:\.(\d+))?([a-zA-Z])|)/g,
    (whole, precision: string | undefined, letter) => {
      if (whole === '%%') return '%'
      if (typeof letter !== 'string' || !'sdxXobfe'.includes(letter)) {
        throw new CelError(
          `could not parse formatting clause: unrecognized formatting clause ${quote(whole.slice(1))}`,
        )
      }
      const value = args.at(next)
      if (value === undefined) throw new CelError(`index ${next} out of range`)
      next += 1
      return clause(letter, Math.min(Number(precision ?? 6), 100), value)
    },
  )
}

function join(list: CelList, separator: string): string {
  return Array.from(list, textOf).join(separator)
}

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
    run: (text, part) => (text === '' && part !== '' ? -1n : indexOf(textOf(text), textOf(part), 0n)),
    cost: traversalCost(),
  }),
  memberFunction('indexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => indexOf(textOf(text), textOf(part), intOf(offset)),
    cost: traversalCost(),
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string',
    result: 'int',
    run: (text, part) => lastIndexOf(textOf(text), textOf(part)),
    cost: traversalCost(),
  }),
  memberFunction('lastIndexOf', {
    parameters: 'string, string, int',
    result: 'int',
    run: (text, part, offset) => lastIndexOf(textOf(text), textOf(part), intOf(offset)),
    cost: traversalCost(),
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
    cost: (_, result) => traversalCost(2)([result]),
  }),
  memberFunction('join', {
    parameters: 'list(string), string',
    result: 'string',
    run: (list, separator) => join(listOf(list), textOf(separator)),
    cost: (_, result) => traversalCost(2)([result]),
  }),
  memberFunction('format', {
    parameters: 'string, list(dyn)',
    result: 'string',
    run: (template, args) => format(textOf(template), listOf(args)),
    cost: (_, result) => traversalCost()([result]),
  }),
  globalFunction('strings.quote', {
    parameters: 'string',
    result: 'string',
    run: (text) => quote(textOf(text)),
  }),
]
