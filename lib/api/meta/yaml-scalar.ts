/**
 * The types of YAML scalars as Kubernetes resolves them. This is neither YAML 1.1 nor 1.2: `yes` is true and
 * `0644` and `0o644` are octal, but `22:30` and timestamps are strings.
 *
 * Source: sigs.k8s.io/yaml on go-yaml v2 (resolve.go).
 */
import { int64Min, isInteger, isNumber, jsonInteger } from './int64.ts'
import { readNumber } from './json-text.ts'

const spellings: readonly (readonly [unknown, string])[] = [
  [true, 'y Y yes Yes YES true True TRUE on On ON'],
  [false, 'n N no No NO false False FALSE off Off OFF'],
  [null, ' ~ null Null NULL'],
  [Number.NaN, '.nan .NaN .NAN'],
  [Infinity, '.inf .Inf .INF +.inf +.Inf +.INF'],
  [-Infinity, '-.inf -.Inf -.INF'],
]
const keywords = new Map(spellings.flatMap(([value, words]) => words.split(' ').map((word) => [word, value])))
const integer = /^([+-]?)(0x[\da-f]{1,64}|0o?[0-7]{1,64}|0b[01]{1,64}|0|[1-9]\d{0,19})$/i
const float = /^[+-]?(\.\d+|\d+(\.\d*)?)(e[+-]?\d+)?$/i

/** The value of an unquoted scalar without a tag. */
export function resolvePlain(text: string): unknown {
  if (keywords.has(text)) return keywords.get(text)
  if (!/^[\d.+-]/.test(text)) return text
  const literal = text.replace(text.startsWith('.') ? /(?<=\d)_(?=\d)/g : /_/g, '')
  const [, sign, digits] = integer.exec(literal) ?? []
  if (digits !== undefined) {
    const value = BigInt(digits.replace(/^0(?=\d)/, '0o')) * (sign === '-' ? -1n : 1n)
    if (value >= int64Min && value < 2n ** 64n) return jsonInteger(value)
  }
  return float.test(literal) && Number.isFinite(Number(literal)) ? readNumber(literal) : text
}

const tagChecks = new Map<string, (value: unknown) => boolean>([
  ['!!bool', (value) => typeof value === 'boolean'],
  ['!!float', isNumber],
  ['!!int', isInteger],
  ['!!null', (value) => value === null],
])

/** The value of a scalar with an explicit tag. @throws Error if the text does not fit the tag */
export function resolveTagged(text: string, fullTag: string): unknown {
  const tag = fullTag.replace('tag:yaml.org,2002:', '!!')
  if (tag === '!!binary') {
    const base64 = text.replaceAll('\n', '')
    if (base64.length % 4 !== 0 || !/^[A-Za-z\d+/]*={0,2}$/.test(base64))
      throw new Error('!!binary value contains invalid base64 data')
    return Buffer.from(base64, 'base64').toString('utf8')
  }
  const fits = tagChecks.get(tag)
  if (fits === undefined) return text
  const value = resolvePlain(text)
  if (!fits(value)) throw new Error(`cannot decode \`${text}\` as a ${tag}`)
  return value
}
