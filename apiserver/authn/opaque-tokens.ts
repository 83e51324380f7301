/**
 * Authenticates opaque tokens: static tokens from `--token-auth-file`, and bootstrap tokens from the
 * `bootstrap-token-<id>` Secrets in kube-system.
 *
 *     token,user,uid,"group1,group2"          a line of the token file
 *     07401b.f395accd246ae52d                 a bootstrap token: <id>.<secret>
 *
 * Source: k8s.io/apiserver pkg/authentication/token/tokenfile, plugin/pkg/auth/authenticator/token/bootstrap.
 */
import { secrets } from '../../lib/api/core/secret.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { type Clock, parseTime } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { storageKeyOf } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { TokenAuthenticator } from './authenticator.ts'
import type { User } from './user.ts'

/** Makes tokens that carry no audience valid only for the API server's audiences. */
export function forApiServer(
  apiAudiences: readonly string[],
  userOf: (token: string) => Promise<User | undefined>,
): TokenAuthenticator {
  return {
    async authenticate(token, audiences) {
      const shared = apiAudiences.filter((one) => audiences.length === 0 || audiences.includes(one))
      const user = shared.length === 0 ? undefined : await userOf(token)
      return user && { user, audiences: shared }
    },
  }
}

/** Tries each authenticator in order and returns the first success. */
export function unionAuthenticator(authenticators: readonly TokenAuthenticator[]): TokenAuthenticator {
  return {
    async authenticate(token, audiences) {
      for (const authenticator of authenticators) {
        const verdict = await authenticator.authenticate(token, audiences)
        if (verdict) return verdict
      }
      return undefined
    },
  }
}

/** @throws Error naming the invalid line */
export function parseTokenFile(text: string): ReadonlyMap<string, User> {
  const users = new Map<string, User>()
  text.split(/\r\n?|\n/).forEach((line, index) => {
    if (line.trim() === '' || line.startsWith('#')) return
    const fields = fieldsOfLine(line)
    const [token = '', name = '', uid = '', groups = ''] = fields
    if (fields.length < 3 || token === '' || name === '')
      throw new Error(`token file, line ${index + 1}: expected token,user,uid[,"group1,group2"]`)
    if (users.has(token)) throw new Error(`token file, line ${index + 1}: the token is duplicated`)
    users.set(token, { name, uid, groups: groups.split(',').filter(Boolean), extra: {} })
  })
  return users
}

/** Splits a CSV line. A quoted field can contain commas and doubled quotes. */
function fieldsOfLine(line: string): readonly string[] {
  return [...line.matchAll(/(?:^|,)\s*(?:"((?:[^"]|"")*)"|([^,]*))/g)].map(([, quoted, bare = '']) =>
    quoted === undefined ? bare.trim() : quoted.replaceAll('""', '"'),
  )
}

/** Looks tokens up by digest to prevent timing attacks. */
export function fileTokens(
  crypto: Pick<Crypto, 'digest'>,
  users: ReadonlyMap<string, User>,
): (token: string) => Promise<User | undefined> {
  const digest = (token: string) => Buffer.from(crypto.digest(token)).toString('base64')
  const known = new Map([...users].map(([token, user]) => [digest(token), user]))
  return async (token) => known.get(digest(token))
}

const bootstrapToken = /^([a-z0-9]{6})\.([a-z0-9]{16})$/
const bootstrapGroup = /^system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]$/
const bootstrapNamespace = 'kube-system'
const bootstrapType = 'bootstrap.kubernetes.io/token'

/**
 * Authenticates a bootstrap token as `system:bootstrap:<id>`, in `system:bootstrappers` and the extra groups
 * listed in its Secret.
 */
export function bootstrapTokens(parts: {
  readonly storage: ObjectStorage
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'digest'>
}): (token: string) => Promise<User | undefined> {
  return async (token) => {
    const [, id, secret] = bootstrapToken.exec(token) ?? []
    if (id === undefined || secret === undefined) return undefined
    const key = storageKeyOf(secrets, bootstrapNamespace, `bootstrap-token-${id}`)
    const stored = await parts.storage.get(key)
    if (!stored) return undefined
    const object = stored.object()
    const digest = (text: string) => Buffer.from(parts.crypto.digest(text)).toString('base64')
    if (digest(textIn(object, 'token-secret')) !== digest(secret)) return undefined
    return bootstrapUser(object, id, parts.clock.wallMs())
  }
}

/** Returns the token's user, or undefined if the Secret does not currently allow authentication. */
export function bootstrapUser(secret: KubeObject, id: string, nowMs: number): User | undefined {
  const expiration = textIn(secret, 'expiration')
  const groups = textIn(secret, 'auth-extra-groups')
    .split(',')
    .filter((group) => group !== '')
  const isGood =
    secret['type'] === bootstrapType &&
    secret.metadata.deletionTimestamp === undefined &&
    textIn(secret, 'token-id') === id &&
    textIn(secret, 'usage-bootstrap-authentication') === 'true' &&
    (expiration === '' || (parseTime(expiration) ?? 0) > nowMs) &&
    groups.every((group) => bootstrapGroup.test(group))
  if (!isGood) return undefined
  return { name: `system:bootstrap:${id}`, uid: '', groups: ['system:bootstrappers', ...groups], extra: {} }
}

function textIn(secret: KubeObject, field: string): string {
  return Buffer.from(String(fieldOf(secret['data'], field) ?? ''), 'base64').toString('utf8')
}
