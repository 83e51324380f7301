/**
 * Parses a URL as Go's net/url does. Unlike a browser, Go keeps the text: it does not resolve `..`, and it
 * does not rewrite the host.
 *
 * Source: RFC 3986; Go's net/url (Parse, ParseRequestURI, ParseQuery, EscapedPath).
 */
import { parseIpAddress } from '../../meta/ip-address.ts'
import { CelError } from '../errors.ts'

export interface UrlParts {
  readonly scheme: string
  /** What follows the scheme in a URL such as `mailto:a@example.com`. */
  readonly opaque: string
  readonly user: string
  /** With the port. */
  readonly host: string
  readonly escapedPath: string
  /** With the question mark. */
  readonly query: string
  readonly fragment: string
}

const quoted = (text: string): string => JSON.stringify(text)

/** Checks that the text is an absolute URL or path, as in a request line. @throws CelError */
export function checkRequestUrl(text: string): void {
  explained(text, () => parseReference(text, true))
}

/** @throws CelError */
export function parseUrlParts(text: string): UrlParts {
  const [reference, fragment = ''] = cut(text, '#')
  return explained(text, () => ({ ...parseReference(reference, false), fragment: decoded(fragment) }))
}

function explained<T>(text: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (error instanceof CelError) throw new CelError(`parse ${quoted(text)}: ${error.message}`)
    throw error
  }
}

/** Splits at the first separator. */
function cut(text: string, separator: string): readonly [string, string | undefined] {
  const at = text.indexOf(separator)
  return at === -1 ? [text, undefined] : [text.slice(0, at), text.slice(at + separator.length)]
}

function parseReference(text: string, isRequest: boolean): UrlParts {
  if (/[^ -~\u0080-\uffff]/.test(text)) throw new CelError('net/url: invalid control character in URL')
  if (text === '') throw new CelError('empty url')
  if (text.startsWith(':')) throw new CelError('missing protocol scheme')
  const scheme = /^([a-z][a-z\d+.-]*):/i.exec(text)?.[1]?.toLowerCase() ?? ''
  const [rest, query] = cut(scheme === '' ? text : text.slice(scheme.length + 1), '?')
  const parts = {
    scheme,
    opaque: '',
    user: '',
    host: '',
    escapedPath: '',
    query: query === undefined ? '' : `?${query}`,
    fragment: '',
  }
  if (text === '*') return { ...parts, escapedPath: '*' }
  if (!rest.startsWith('/')) {
    if (scheme === '') throw new CelError('invalid URI for request')
    return { ...parts, opaque: rest }
  }
  const hasAuthority = rest.startsWith('//') && (scheme !== '' || (!isRequest && !rest.startsWith('///')))
  if (!hasAuthority) return { ...parts, escapedPath: escapePath(rest) }
  const [authority, path] = cut(rest.slice(2), '/')
  const at = authority.lastIndexOf('@')
  const host = parseHost(authority.slice(at + 1))
  const user = authority.slice(0, at + 1)
  if (!/^[\w.:~!$&'()*+,;=%@-]*$/.test(user)) throw new CelError('net/url: invalid userinfo')
  return {
    ...parts,
    user: decoded(user),
    host,
    escapedPath: path === undefined ? '' : escapePath(`/${path}`),
  }
}

function checkPort(port: string): void {
  if (!/^(:\d*)?$/.test(port)) throw new CelError(`invalid port ${quoted(port)} after host`)
}

function parseHost(host: string): string {
  const open = host.lastIndexOf('[')
  if (open === -1) {
    if (host.includes(':')) checkPort(host.slice(host.lastIndexOf(':')))
    return decodedHost(host)
  }
  const close = host.lastIndexOf(']')
  if (close === -1) throw new CelError("missing ']' in host")
  const port = host.slice(close + 1)
  checkPort(port)
  const [address, zone] = cut(host.slice(open + 1, close), '%25')
  if (parseIpAddress(address)?.family !== 'IPv6' || zone === '') throw new CelError('invalid IP-literal')
  return `[${address}${zone === undefined ? '' : `%${decodedHost(zone)}`}]${port}`
}

/** A host may escape only bytes beyond ASCII, and the percent sign. */
function decodedHost(host: string): string {
  const escape = /%(?!25)[0-7][\da-f]/i.exec(host)?.[0]
  if (escape !== undefined) throw new CelError(`invalid URL escape ${quoted(escape)}`)
  const character = /[^\w.~!$&'()*+,;=:[\]<>"%\u0080-\uffff-]/.exec(host)?.[0]
  if (character !== undefined) throw new CelError(`invalid character ${quoted(character)} in host name`)
  return decoded(host)
}

const invalidEscape = /%(?![\da-f]{2}).{0,2}/is

function decodedBytes(text: string): Buffer {
  const invalid = invalidEscape.exec(text)?.[0]
  if (invalid !== undefined) throw new CelError(`invalid URL escape ${quoted(invalid)}`)
  const bytes = Buffer.from(text).toString('latin1')
  return Buffer.from(
    bytes.replace(/%(..)/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))),
    'latin1',
  )
}

function decoded(text: string): string {
  return decodedBytes(text).toString()
}

/** A path stays as it is written if that is a valid encoding. Otherwise all of it is encoded again. */
function escapePath(path: string): string {
  const bytes = decodedBytes(path)
  if (/^[\w.~!$&'()*+,;=:@[\]%/-]*$/.test(path)) return path
  const escape = (byte: string): string =>
    `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  return bytes.toString('latin1').replace(/[^\w.~$&+,/:;=@-]/g, escape)
}

/** Splits a host into its name, without brackets, and its port. */
export function splitHost(host: string): { readonly hostname: string; readonly port: string } {
  const port = /:(\d*)$/.exec(host)
  const name = port ? host.slice(0, port.index) : host
  return { hostname: name.replace(/^\[(.*)\]$/s, '$1'), port: port?.[1] ?? '' }
}

/** Leaves out the parameters that have a semicolon or an invalid escape. */
export function queryValues({ query }: UrlParts): ReadonlyMap<string, readonly string[]> {
  const values = new Map<string, string[]>()
  for (const parameter of query.slice(1).replaceAll('+', ' ').split('&')) {
    if (parameter === '' || parameter.includes(';') || invalidEscape.test(parameter)) continue
    const [name, value = ''] = cut(parameter, '=')
    const key = decoded(name)
    const list = values.get(key) ?? []
    list.push(decoded(value))
    values.set(key, list)
  }
  return values
}
