/**
 * Encrypts and decrypts stored values.
 *
 *     k8s:enc:<provider>:v1:<key name>:<nonce><ciphertext>
 *     k8s:enc:kms:v2:<plugin name>:<envelope>
 *
 * The format matches kube-apiserver's, including the use of the storage key as GCM's authenticated data. A
 * value that cannot be decrypted is passed through unchanged, so only requests that decode it fail (see
 * `refuseEncrypted`).
 * Source: k8s.io/apiserver pkg/storage/value (transformer.go, encrypt/aes/aes.go, encrypt/identity).
 */
import { kindCatalog } from '../../lib/api/catalog.ts'
import { internalError } from '../../lib/api/meta/status.ts'
import type { CipherKey, Crypto } from '../../lib/platform/crypto.ts'
import type { EncryptionRule, LocalKey, StorageKey } from './encryption-configuration.ts'
import { keyBytes, keyText } from './keys.ts'
import { Kms, type KmsPlatform } from './kms.ts'

interface Opened {
  readonly value: Uint8Array
  /** Whether a rewrite would use a different key. */
  readonly isStale: boolean
}

/** Encrypts and decrypts with a single key. */
interface Cipher {
  seal(storageKey: Uint8Array, value: Uint8Array): Promise<Uint8Array>
  /** Returns undefined if this key cannot decrypt the value. */
  open(storageKey: Uint8Array, value: Uint8Array): Promise<Opened | undefined>
}

export interface ValueTransformer {
  /** Returns the bytes to store at `key`. @throws ApiError 500 if a KMS plugin fails */
  toStorage(key: string, value: Uint8Array): Promise<Uint8Array>
  /** Returns the plaintext, or the input if no key decrypts it. @throws ApiError 500 if a KMS plugin fails */
  fromStorage(key: string, value: Uint8Array): Promise<Opened>
  /** The caller must run these plugin clients and check their health. */
  readonly plugins: readonly Kms[]
}

const encryptedPrefix = keyBytes('k8s:enc:')
const headBytesMax = 512
const identity: readonly StorageKey[] = [{ provider: 'identity' }]

const plainText: Cipher = {
  seal: async (_place, value) => value,
  open: async (_place, value) => (startsWith(value, encryptedPrefix) ? undefined : { value, isStale: false }),
}

/** Resources that match no rule are stored as plaintext. */
export function createTransformer(platform: KmsPlatform, rules: readonly EncryptionRule[]): ValueTransformer {
  const plugins: Kms[] = []
  const ciphers = new Map<StorageKey, Cipher>()
  for (const key of rules.flatMap(({ keys }) => keys)) {
    if (key.provider === 'kms') {
      const plugin = new Kms(platform, key)
      plugins.push(plugin)
      ciphers.set(key, prefixed(`k8s:enc:kms:v2:${key.name}:`, plugin))
    } else if (key.provider !== 'identity') {
      ciphers.set(key, prefixed(`k8s:enc:${key.provider}:v1:${key.name}:`, localCipher(platform.crypto, key)))
    }
  }
  const resources = storedResources()
  const ciphersFor = (storageKey: string): readonly Cipher[] => {
    const resource = resourceOf(resources, storageKey)
    return (resource === undefined ? identity : encryptionKeysOf(rules, resource)).map(
      (key) => ciphers.get(key) ?? plainText,
    )
  }
  return {
    plugins,
    toStorage: (key, value) => (ciphersFor(key)[0] ?? plainText).seal(keyBytes(key), value),
    fromStorage: async (key, value) => {
      for (const [index, cipher] of ciphersFor(key).entries()) {
        const opened = await cipher.open(keyBytes(key), value)
        if (opened) return { value: opened.value, isStale: opened.isStale || index > 0 }
      }
      return { value, isStale: false }
    },
  }
}

/** @throws ApiError 500 for a value that is still encrypted */
export function refuseEncrypted(key: string, value: Uint8Array): void {
  if (!startsWith(value, encryptedPrefix)) return
  const [, provider = 'an unknown provider', name = ''] =
    /^k8s:enc:([^:]*):[^:]*:([^:]*):/.exec(keyText(value.subarray(0, headBytesMax))) ?? []
  throw internalError(
    `${key} is encrypted in the store by ${provider} with key "${name}", and this API server cannot decrypt it: ` +
      'its --encryption-provider-config has no such key for this resource, or another secret under that name',
  )
}

/** Returns the keys of the first rule that matches a resource, such as `secrets` or `deployments.apps`. */
export function encryptionKeysOf(rules: readonly EncryptionRule[], resource: string): readonly StorageKey[] {
  const dot = resource.indexOf('.')
  const group = dot < 0 ? '' : resource.slice(dot + 1)
  const wildcards = [`*.${group}`, '*.*']
  const keys: StorageKey[] = []
  for (const rule of rules) {
    const isCovered = rule.resources.some((name) => wildcards.includes(name))
    if (isCovered && keys.length === 0) return rule.keys
    if (isCovered) break
    if (rule.resources.includes(resource)) keys.push(...rule.keys)
  }
  return keys.length > 0 ? keys : identity
}

/**
 * Maps built-in storage paths to resources, such as `services/specs` to `services`. If kinds share a path,
 * the first wins.
 */
function storedResources(): ReadonlyMap<string, string> {
  const resources = new Map<string, string>()
  const core = kindCatalog.filter(({ group }) => group === '')
  for (const { storagePath, group, resource } of [...core, ...kindCatalog])
    if (!resources.has(storagePath))
      resources.set(storagePath, group === '' ? resource : `${resource}.${group}`)
  return resources
}

/** Returns the resource of a storage key, or undefined if the key is not an API object. */
function resourceOf(resources: ReadonlyMap<string, string>, key: string): string | undefined {
  const [, , first = '', second = ''] = key.split('/', 4)
  const builtIn = resources.get(`${first}/${second}`) ?? resources.get(first)
  // Custom resources are stored under their group, which always contains a dot.
  return builtIn ?? (first.includes('.') ? `${second}.${first}` : undefined)
}

function prefixed(prefix: string, cipher: Cipher): Cipher {
  const head = keyBytes(prefix)
  return {
    seal: async (storageKey, value) => Buffer.concat([head, await cipher.seal(storageKey, value)]),
    open: async (storageKey, value) =>
      startsWith(value, head) ? await cipher.open(storageKey, value.subarray(head.length)) : undefined,
  }
}

function localCipher(crypto: Crypto, { provider, secret: key }: LocalKey): Cipher {
  const keyAt = (authenticated: Uint8Array): CipherKey =>
    provider === 'aesgcm'
      ? { cipher: 'aes-gcm', key, authenticated }
      : { cipher: provider === 'aescbc' ? 'aes-cbc' : 'secretbox', key }
  return {
    seal: async (storageKey, value) => crypto.encrypt(keyAt(storageKey), value),
    open: async (storageKey, message) => {
      const value = crypto.decrypt(keyAt(storageKey), message)
      return value && isObjectLike(value) ? { value, isStale: false } : undefined
    },
  }
}

/**
 * Checks for a JSON or `k8s\0` prefix. CBC is unauthenticated, so about one wrong key in 256 produces garbage
 * instead of a padding error.
 */
function isObjectLike(plain: Uint8Array): boolean {
  return plain[0] === 0x7b || (plain[0] === 0x6b && plain[3] === 0)
}

function startsWith(value: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, at) => value[at] === byte)
}
