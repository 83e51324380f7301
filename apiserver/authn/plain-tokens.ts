/**
 * Tokens that are what they are, without a signature: those of a file (`--token-auth-file`) and those by
 * which new nodes join (Secrets `bootstrap-token-<id>` in kube-system).
 *
 *     token,user,uid,"group1,group2"          a line of the file
 *     07401b.f395accd246ae52d                 a bootstrap token: its id and its secret
 *
 * Source: k8s.io/apiserver pkg/authentication/token/tokenfile, plugin/pkg/auth/authenticator/token/bootstrap.
 */
import { secrets } from '../../api/core/secret.ts'
import { fieldOf } from '../../api/meta/json.ts'
import type { KubeObject } from '../../api/kind.ts'
import { type Clock, parseTime } from '../../platform/clock.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { objectKey } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { TokenAuthenticator } from './authenticator.ts'
import type { User } from './user.ts'

/** A token that says nothing about audiences is for the API server. */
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

/** Each kind in turn; the first that knows the token decides. */
export function unionOf(authenticators: readonly TokenAuthenticator[]): TokenAuthenticator {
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

/** The tokens of a file. @throws Error naming the line that is wrong */
export function parseTokenFile(text: string): ReadonlyMap<string, User> {
  const users = new Map<string, User>()
  text.split(/\r\n?|\n/).forEach((line, index) => {
    if (line.trim() === '' || line.startsWith('#')) return
    const fields = fieldsOfLine(line)
    const [token = '', name = '', uid = '', groups = ''] = fields
    if (fields.length < 3 || token === '' || name === '')
      throw new Error(`token file, line ${index + 1}: expected token,user,uid[,"group1,group2"]`)
    if (users.has(token)) throw new Error(`token file, line ${index + 1}: the token is there twice`)
    users.set(token, { name, uid, groups: groups.split(',').filter(Boolean), extra: {} })
  })
  return users
}

/** Fields between commas; one in double quotes may have commas, and quotes that are doubled. */
function fieldsOfLine(line: string): readonly string[] {
  return [...line.matchAll(/(?:^|,)\s*(?:"((?:[^"]|"")*)"|([^,]*))/g)].map(([, quoted, bare = '']) =>
    quoted === undefined ? bare.trim() : quoted.replaceAll('""', '"'),
  )
}

/** Looks a token up by its digest, so that the time it takes tells nothing of the tokens that there are. */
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
 * The user of a bootstrap token: `system:bootstrap:<id>` in group `system:bootstrappers` and those of its
 * Secret.
 */
export function bootstrapTokens(parts: {
  readonly storage: ObjectStorage
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'digest'>
}): (token: string) => Promise<User | undefined> {
  return async (token) => {
    const [, id, secret] = bootstrapToken.exec(token) ?? []
    if (id === undefined || secret === undefined) return undefined
    const key = objectKey(secrets, bootstrapNamespace, `bootstrap-token-${id}`)
    const stored = await parts.storage.get(key)
    if (!stored) return undefined
    const object = stored.object()
    const digest = (text: string) => Buffer.from(parts.crypto.digest(text)).toString('base64')
    if (digest(textIn(object, 'token-secret')) !== digest(secret)) return undefined
    return bootstrapUser(object, id, parts.clock.wallMs())
  }
}

/** Whom the Secret of a bootstrap token lets in now. Pure. */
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
