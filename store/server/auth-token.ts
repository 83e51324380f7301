/** Loads the keys named in `--auth-token` at startup. */
import type { Platform } from '../../lib/platform/platform.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { JwtTokens } from '../auth/jwt.ts'
import { parseTokenOptions } from '../auth/token-options.ts'

/** Returns undefined for simple tokens. @throws Error that names the option, the file and the problem */
export function openTokens(
  platform: Pick<Platform, 'clock' | 'crypto' | 'files'>,
  authToken: string | undefined,
): JwtTokens | undefined {
  const options = parseTokenOptions(authToken ?? 'simple')
  if (options.type === 'simple') return undefined
  const { method, ttlMs } = options
  const isHmac = method.startsWith('HS')
  const read = (name: string, file: string | undefined): string | undefined => {
    try {
      if (file === undefined) return undefined
      return isHmac
        ? Buffer.from(platform.files.readBytes(file)).toString('base64')
        : platform.files.readText(file)
    } catch (error) {
      throw new Error(`--auth-token: cannot read ${name} ${file}: ${messageOf(error)}`, { cause: error })
    }
  }
  const publicOf = (name: string, pem: string | undefined): string | undefined => {
    try {
      return pem === undefined ? undefined : platform.crypto.publicKeyOf(pem)
    } catch (error) {
      throw new Error(`--auth-token: ${name} does not contain a PEM key: ${messageOf(error)}`, {
        cause: error,
      })
    }
  }
  const privateKey = read('priv-key', options.privateKeyFile)
  if (isHmac) {
    if (!privateKey) throw new Error(`--auth-token: the secret of ${method} in priv-key is empty`)
    return new JwtTokens(platform, { method, privateKey, publicKey: privateKey, ttlMs })
  }
  const ofPrivate = publicOf('priv-key', privateKey)
  const given = publicOf('pub-key', read('pub-key', options.publicKeyFile))
  if (given !== undefined && ofPrivate !== undefined && given !== ofPrivate) {
    throw new Error('--auth-token: pub-key and priv-key are not a matching key pair')
  }
  const publicKey = given ?? ofPrivate
  if (publicKey === undefined) throw new Error('--auth-token: neither pub-key nor priv-key is given')
  if (!platform.crypto.isKeyOf({ method, publicKey }))
    throw new Error(`--auth-token: ${method} does not sign with this key type; use another sign-method`)
  return new JwtTokens(platform, { method, privateKey, publicKey, ttlMs })
}
