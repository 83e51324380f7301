/**
 * Parses etcd's `--auth-token` syntax: `simple`, or
 * `jwt,sign-method=RS256,pub-key=<file>,priv-key=<file>,ttl=5m`. Source: etcd server/auth/options.go.
 */
import { parseDuration } from '../../lib/platform/encoding/duration.ts'
import { type SignMethod, signMethods } from '../../lib/platform/crypto.ts'

export type TokenOptions =
  | { readonly type: 'simple' }
  | {
      readonly type: 'jwt'
      readonly method: SignMethod
      readonly publicKeyFile: string | undefined
      readonly privateKeyFile: string | undefined
      readonly ttlMs: number
    }

const known = ['sign-method', 'pub-key', 'priv-key', 'ttl']
const defaultTtlMs = 300_000

/** @throws Error that names the invalid part and the allowed values */
export function parseTokenOptions(text: string): TokenOptions {
  const [type, ...pairs] = text.split(',')
  if (type === 'simple' && pairs.length === 0) return { type }
  if (type !== 'jwt') throw refuse(text, `found ${type}; expected simple, or jwt with options`)
  const options = new Map<string, string>()
  for (const pair of pairs) {
    const at = pair.indexOf('=')
    const name = at < 0 ? pair : pair.slice(0, at)
    if (!known.includes(name) || at < 0)
      throw refuse(text, `found ${pair}; valid options are ${known.join(', ')}`)
    if (options.has(name)) throw refuse(text, `${name} is given twice`)
    options.set(name, pair.slice(at + 1))
  }
  const given = options.get('sign-method')
  const method = signMethods.find((each) => each === given)
  if (method === undefined)
    throw refuse(text, `sign-method is ${given ?? 'not given'}; expected one of ${signMethods.join(', ')}`)
  const publicKeyFile = options.get('pub-key')
  const privateKeyFile = options.get('priv-key')
  if (publicKeyFile === undefined && privateKeyFile === undefined)
    throw refuse(text, 'neither pub-key nor priv-key is given')
  if (method.startsWith('HS') && privateKeyFile === undefined)
    throw refuse(text, `${method} uses one secret to sign and verify: pass its file as priv-key`)
  const ttl = options.get('ttl')
  const ttlMs = ttl === undefined ? defaultTtlMs : parseDuration(ttl)
  if (ttlMs === undefined || ttlMs <= 0)
    throw refuse(text, `ttl is ${ttl}; expected a duration such as 5m or 1h30m`)
  return { type, method, publicKeyFile, privateKeyFile, ttlMs }
}

function refuse(text: string, found: string): Error {
  return new Error(`--auth-token ${text}: ${found}`)
}
