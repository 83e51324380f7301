/**
 * The CEL lexer.
 *
 * Source: cel-spec langdef.md (syntax); cel-go parser/unescape.go.
 */
import type { LiteralValue } from './expression.ts'
import { Uint } from './values.ts'

export interface Token {
  readonly kind: 'name' | 'literal' | 'symbol' | 'end'
  /** The source text, or `<EOF>` for the last token. */
  readonly text: string
  readonly position: number
  /** Set for literals. */
  readonly value?: LiteralValue
}

/** A syntax error at a position in the source. */
export class SyntaxIssue extends Error {
  readonly position: number
  constructor(message: string, position: number) {
    super(message)
    this.position = position
  }
}

const blank = /(?:[\t\n\f\r ]+|\/\/[^\n]*)+/y
const name = /[_a-zA-Z][_a-zA-Z0-9]*/y
const number = /0[xX][0-9a-fA-F]+[uU]?|(?:\d+\.\d+|\.\d+|\d+)(?:[eE][+-]?\d+)?[uU]?/y
const symbol = /==|!=|<=|>=|&&|\|\||[-+*/%<>!?:.,()[\]{}]/y
const quoteStart = /([rR][bB]?|[bB][rR]?)?("""|'''|"|')/y

function match(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at
  return pattern.exec(text)
}

const words: ReadonlyMap<string, LiteralValue> = new Map<string, LiteralValue>([
  ['true', true],
  ['false', false],
  ['null', null],
])

const intMax = 9_223_372_036_854_775_807n
const uintMax = 18_446_744_073_709_551_615n

/** Accepts 2^63, which is valid only after a minus sign. The parser checks that. */
function numberValue(text: string, position: number): LiteralValue {
  const isUnsigned = /[uU]$/.test(text)
  const digits = isUnsigned ? text.slice(0, -1) : text
  if (!/^(0[xX][0-9a-fA-F]+|\d+)$/.test(digits)) {
    if (isUnsigned) throw new SyntaxIssue(`Syntax error: extraneous input 'u' expecting <EOF>`, position)
    return Number(digits)
  }
  const value = BigInt(digits)
  if (isUnsigned && value > uintMax) throw new SyntaxIssue('invalid uint literal', position)
  if (!isUnsigned && value > intMax + 1n) throw new SyntaxIssue('invalid int literal', position)
  return isUnsigned ? new Uint(value) : value
}

const plainEscapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '?': '?',
  '"': '"',
  "'": "'",
  '`': '`',
}
const escape =
  /\\(?:([abfnrtv\\?"'`])|[xX]([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-3][0-7]{2}))/y

interface Quoted {
  readonly body: string
  readonly isBytes: boolean
  readonly isRaw: boolean
  readonly position: number
}

/** Resolves escapes. In a bytes literal, an escape is one byte and other characters are encoded as UTF-8. */
function unescaped({ body, isBytes, isRaw, position }: Quoted): LiteralValue {
  const bytes: number[] = []
  let text = ''
  const add = (plain: string): void => {
    if (isBytes) bytes.push(...new TextEncoder().encode(plain))
    else text += plain
  }
  for (let at = 0; at < body.length;) {
    if (isRaw || body[at] !== '\\') {
      const plain = String.fromCodePoint(body.codePointAt(at) ?? 0)
      add(plain)
      at += plain.length
      continue
    }
    const found = match(escape, body, at)
    const code = Number.parseInt(found?.[2] ?? found?.[3] ?? found?.[4] ?? '', 16)
    const isUnicode = found?.[3] !== undefined || found?.[4] !== undefined
    const isWrong = isUnicode && (isBytes || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
    if (found === null || isWrong) {
      throw new SyntaxIssue('Syntax error: unable to unescape string', position)
    }
    const value = found[5] === undefined ? code : Number.parseInt(found[5], 8)
    if (found[1] !== undefined) add(plainEscapes[found[1]] ?? '')
    else if (isBytes) bytes.push(value)
    else text += String.fromCodePoint(value)
    at += found[0].length
  }
  return isBytes ? Uint8Array.from(bytes) : text
}

function quotedToken(
  text: string,
  position: number,
  [start, prefix = '', quote = '']: RegExpExecArray,
): Token {
  const isRaw = /r/i.test(prefix)
  const isLong = quote.length === 3
  let end = position + start.length
  while (!text.startsWith(quote, end)) {
    if (end >= text.length || (!isLong && /[\r\n]/.test(text[end] ?? ''))) {
      const rest = text.slice(position, end)
      throw new SyntaxIssue(`Syntax error: token recognition error at: '${rest}'`, position)
    }
    end += text[end] === '\\' && !isRaw ? 2 : 1
  }
  const body = text.slice(position + start.length, end)
  const value = unescaped({ body, isBytes: /b/i.test(prefix), isRaw, position })
  return { kind: 'literal', text: text.slice(position, end + quote.length), position, value }
}

function tokenAt(text: string, position: number): Token {
  const quoted = match(quoteStart, text, position)
  if (quoted !== null) return quotedToken(text, position, quoted)
  const word = match(name, text, position)?.[0]
  if (word !== undefined) {
    const value = words.get(word)
    if (value !== undefined) return { kind: 'literal', text: word, position, value }
    return { kind: word === 'in' ? 'symbol' : 'name', text: word, position }
  }
  const digits = match(number, text, position)?.[0]
  if (digits !== undefined) {
    return { kind: 'literal', text: digits, position, value: numberValue(digits, position) }
  }
  const sign = match(symbol, text, position)?.[0]
  if (sign !== undefined) return { kind: 'symbol', text: sign, position }
  const char = String.fromCodePoint(text.codePointAt(position) ?? 0)
  throw new SyntaxIssue(`Syntax error: token recognition error at: '${char}'`, position)
}

/** Returns all tokens, ending with EOF. @throws SyntaxIssue */
export function tokensOf(text: string): readonly Token[] {
  const tokens: Token[] = []
  let at = match(blank, text, 0)?.[0].length ?? 0
  while (at < text.length) {
    const token = tokenAt(text, at)
    tokens.push(token)
    at += token.text.length
    at += match(blank, text, at)?.[0].length ?? 0
  }
  tokens.push({ kind: 'end', text: '<EOF>', position: text.length })
  return tokens
}
