/**
 * Validates OpenAPI string formats. As upstream, unknown formats are ignored.
 *
 * Source: kube-openapi pkg/validation/strfmt; apiextensions-apiserver pkg/apiserver/validation/formats.go.
 */
import { parseSchemaDuration } from '../cel/time.ts'
import { parseIpAddress, parseIpBlock } from '../meta/ip-address.ts'

const patterns: Readonly<Record<string, RegExp>> = {
  bsonobjectid: /^[0-9a-f]{24}$/i,
  uuid: /^[0-9a-f]{8}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{12}$/i,
  uuid3: /^[0-9a-f]{8}-?[0-9a-f]{4}-?3[0-9a-f]{3}-?[0-9a-f]{4}-?[0-9a-f]{12}$/i,
  uuid4: /^[0-9a-f]{8}-?[0-9a-f]{4}-?4[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$/i,
  uuid5: /^[0-9a-f]{8}-?[0-9a-f]{4}-?5[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$/i,
  mac: /^[0-9a-f]{2}([:-][0-9a-f]{2}){5}(([:-][0-9a-f]{2}){2}|([:-][0-9a-f]{2}){14})?$|^[0-9a-f]{4}(\.[0-9a-f]{4}){2}((\.[0-9a-f]{4})|(\.[0-9a-f]{4}){7})?$/i,
  ssn: /^\d{3}[- ]?\d{2}[- ]?\d{4}$/,
  hexcolor: /^#?([0-9a-f]{3}|[0-9a-f]{6})$/i,
  byte: /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{4})$/,
}

const hostLabel = /^[\p{L}\p{S}0-9]([\p{L}\p{S}0-9-]*[\p{L}\p{S}0-9])?$/u
const atom = /^[A-Za-z0-9!#$%&'*+/=?^_`{|}~\u0080-\uffff-]+(\.[A-Za-z0-9!#$%&'*+/=?^_`{|}~\u0080-\uffff-]+)*$/

function isHostname(text: string): boolean {
  const labels = text.split('.')
  const last = labels.at(-1) ?? ''
  const isTopLevel = labels.length === 1 || /^[\p{L}]{2,63}$/u.test(last)
  return (
    text.length <= 255 && isTopLevel && labels.every((label) => label.length <= 63 && hostLabel.test(label))
  )
}

/** `name@host`, or `Somebody <name@host>`. */
function isEmail(text: string): boolean {
  const address = /^[^<>]*<([^<>]+)>\s*$/.exec(text)?.[1] ?? text.trim()
  const at = address.lastIndexOf('@')
  const local = address.slice(0, at)
  const host = address.slice(at + 1)
  const isLocal = atom.test(local) || /^"([^"\\]|\\.)*"$/.test(local)
  return at > 0 && isLocal && (atom.test(host) || /^\[[^\]]+\]$/.test(host))
}

/** An absolute URI or absolute path, as allowed in an HTTP request line. */
function isRequestUri(text: string): boolean {
  const isText = !/\p{Cc}|^[^/]*\/\/[^/?]* /u.test(text)
  const hasEscapes = !/%(?![0-9a-f]{2})/i.test(text)
  return isText && hasEscapes && (text.startsWith('/') || /^[a-z][a-z0-9+.-]*:/i.test(text))
}

function isDate(text: string): boolean {
  if (!/^\d{4}-\d{2}-\d{2}$/.test(text)) return false
  const ms = Date.parse(`${text}T00:00:00Z`)
  return !Number.isNaN(ms) && new Date(ms).toISOString().startsWith(text)
}

function isDateTime(text: string): boolean {
  return (
    isDate(text.slice(0, 10)) &&
    /^t([01]\d|2[0-3])(:[0-5]\d){2}([.,]\d+)?(z|[+-]\d\d:\d\d)$/i.test(text.slice(10))
  )
}

function withoutLeadingZeros(address: string): string {
  return address.replace(/\b0+(?=\d)/g, '')
}

function digitsOf(text: string): readonly number[] {
  return Array.from(text.replace(/[\s-]/g, ''), (digit) =>
    digit === 'X' || digit === 'x' ? 10 : Number(digit),
  )
}

function isIsbn10(text: string): boolean {
  if (!/^(\d[\s-]?){9}[\dXx]$/.test(text)) return false
  return digitsOf(text).reduce((sum, digit, index) => sum + digit * (10 - index), 0) % 11 === 0
}

function isIsbn13(text: string): boolean {
  if (!/^(\d[\s-]?){12}\d$/.test(text)) return false
  return digitsOf(text).reduce((sum, digit, index) => sum + digit * (index % 2 === 0 ? 1 : 3), 0) % 10 === 0
}

/** Checks for a known issuer prefix and a valid Luhn checksum. */
function isCreditCard(text: string): boolean {
  const digits = text.replace(/\D/g, '')
  const issuers =
    /^(4\d{12}(\d{3})?|5[1-5]\d{14}|6(011|5\d\d)\d{12}|3[47]\d{13}|3(0[0-5]|[68]\d)\d{11}|(2131|1800|35\d{3})\d{11})$/
  if (!issuers.test(digits)) return false
  const sum = Array.from(digits)
    .reverse()
    .reduce((total, digit, index) => {
      const value = Number(digit) * (index % 2 === 0 ? 1 : 2)
      return total + (value > 9 ? value - 9 : value)
    }, 0)
  return sum % 10 === 0
}

function isRgbColor(text: string): boolean {
  const parts = /^rgb\(\s*(\d{1,3})\s*,\s*(\d{1,3})\s*,\s*(\d{1,3})\s*\)$/.exec(text)
  return parts !== null && parts.slice(1).every((part) => Number(part) <= 255)
}

const checks: Readonly<Record<string, (text: string) => boolean>> = {
  cidr: (text) => parseIpBlock(withoutLeadingZeros(text)) !== undefined,
  creditcard: isCreditCard,
  date: isDate,
  datetime: isDateTime,
  duration: (text) => parseSchemaDuration(text) !== undefined,
  email: isEmail,
  hostname: isHostname,
  ipv4: (text) => text.includes('.') && parseIpAddress(withoutLeadingZeros(text)) !== undefined,
  ipv6: (text) => text.includes(':') && parseIpAddress(text) !== undefined,
  isbn: (text) => isIsbn10(text) || isIsbn13(text),
  isbn10: isIsbn10,
  isbn13: isIsbn13,
  password: () => true,
  rgbcolor: isRgbColor,
  uri: isRequestUri,
}

/** An unknown format accepts any string. */
export function hasFormat(text: string, format: string): boolean {
  const name = format.replaceAll('-', '')
  if (Object.hasOwn(patterns, name)) return patterns[name]?.test(text) ?? true
  return Object.hasOwn(checks, name) ? (checks[name]?.(text) ?? true) : true
}

export function isKnownFormat(format: string): boolean {
  const name = format.replaceAll('-', '')
  return Object.hasOwn(patterns, name) || Object.hasOwn(checks, name)
}
