/** The keys that `--auth-token` names, read when the member starts. */
import type { Platform } from '../../platform/platform.ts'
import { messageOf } from '../../platform/assert.ts'
import { Jwt } from '../auth/jwt.ts'
import { parseTokenOptions } from '../auth/token-options.ts'

/** Undefined: simple tokens. @throws Error that names the option, the file and what is wrong */
export function openTokens(
  platform: Pick<Platform, 'clock' | 'crypto' | 'files'>,
  authToken: string | undefined,
): Jwt | undefined {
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
      throw new Error(`--auth-token: ${name} holds no key in PEM form: ${messageOf(error)}`, {
        cause: error,
      })
    }
  }
  const privateKey = read('priv-key', options.privateKeyFile)
  if (isHmac) {
    if (!privateKey) throw new Error(`--auth-token: the secret of ${method} in priv-key is empty`)
    return new Jwt(platform, { method, privateKey, publicKey: privateKey, ttlMs })
  }
  const ofPrivate = publicOf('priv-key', privateKey)
  const given = publicOf('pub-key', read('pub-key', options.publicKeyFile))
  if (given !== undefined && ofPrivate !== undefined && given !== ofPrivate) {
    throw new Error('--auth-token: pub-key and priv-key are not of one pair; give the two that are')
  }
  const publicKey = given ?? ofPrivate
  if (publicKey === undefined) throw new Error('--auth-token: neither pub-key nor priv-key is given')
  if (!platform.crypto.isKeyOf({ method, publicKey }))
    throw new Error(`--auth-token: ${method} does not sign with a key of this kind; give another sign-method`)
  return new Jwt(platform, { method, privateKey, publicKey, ttlMs })
}
