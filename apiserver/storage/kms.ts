/**
 * Envelope encryption with a KMS v2 plugin. The server generates a seed, has the plugin wrap it, and derives
 * a unique key from it for each value. The wrapped seed is stored with every value, so the plugin is called
 * once per seed rather than once per object.
 *
 * The plugin's status is polled. A new key ID rotates the seed and marks older values as stale. If the plugin
 * fails, writes continue for three minutes after its last healthy status, and reads continue for cached
 * seeds.
 * Source: KEP-3299; k8s.io/apiserver pkg/storage/value/encrypt/envelope/kmsv2,
 * encrypt/aes/aes_extended_nonce.go.
 */
import type { JsonObject } from '../../lib/api/meta/json.ts'
import { internalError } from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { deriveKey } from '../../lib/platform/cryptography/ciphers.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { GrpcChannel } from '../../lib/platform/grpc.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { decodeSparseMessage, encodeSparseMessage } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { uuid } from '../../lib/platform/random.ts'
import type { KmsPlugin } from './encryption-configuration.ts'
import { envelopeTable, kmsMethods, kmsService } from './kms-messages.ts'

const healthyPollMs = 60_000
const unhealthyPollMs = 2_000
/** How long a seed may encrypt after the plugin was last healthy. */
const seedLifetimeMs = 3 * 60_000
const seedBytes = 32
/** The size of HKDF's `info`. */
const infoBytes = 32
/** The size of the unwrapped seed cache. The oldest entry is evicted first. */
const seedsMax = 10_000
const messageBytesMax = 64 * 1024

export type KmsPlatform = Pick<Platform, 'clock' | 'crypto' | 'log' | 'network' | 'random'>

interface Seed {
  readonly secret: Uint8Array
  /** The envelope fields that the plugin needs to unwrap the seed. */
  readonly wrapped: JsonObject
  readonly expiresAtMs: number
}

export class Kms {
  readonly #platform: KmsPlatform
  readonly #plugin: KmsPlugin
  readonly #channel: GrpcChannel
  readonly #secrets = new Map<string, Promise<Uint8Array>>()
  #seed: Seed | undefined
  #firstPoll: Promise<void> | undefined
  #problem: string | undefined

  constructor(platform: KmsPlatform, plugin: KmsPlugin) {
    this.#platform = platform
    this.#plugin = plugin
    this.#channel = platform.network.grpcChannel({
      address: { host: plugin.socketPath, port: 0 },
      connectTimeoutMs: plugin.timeoutMs,
      messageBytesMax,
    })
  }

  /** Polls the plugin until the signal aborts, then closes the connection. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#channel.close(), { once: true })
    for (;;) {
      const isHealthy = (await this.problem()) === undefined
      await sleep(this.#platform.clock, isHealthy ? healthyPollMs : unhealthyPollMs, signal)
      await this.#poll()
    }
  }

  /** Returns the error from the latest poll, if any. Waits for the first poll. */
  async problem(): Promise<string | undefined> {
    this.#firstPoll ??= this.#poll()
    await this.#firstPoll
    return this.#problem
  }

  /** Encrypts a value into an envelope. @throws ApiError 500 if the plugin has no recent healthy status */
  async seal(authenticated: Uint8Array, value: Uint8Array): Promise<Uint8Array> {
    const { clock, crypto } = this.#platform
    const problem = await this.problem()
    const seed = this.#seed
    if (!seed || clock.monotonicMs() > seed.expiresAtMs)
      throw internalError(
        `nothing was written, because it cannot be encrypted: ${problem ?? this.#describe('its status is overdue')}`,
      )
    const info = crypto.randomBytes(infoBytes)
    const message = crypto.encrypt(
      { cipher: 'aes-gcm', key: deriveKey(seed.secret, info), authenticated },
      value,
    )
    return encodeSparseMessage(envelopeTable, { ...seed.wrapped, data: Buffer.concat([info, message]) })
  }

  /**
   * Decrypts an envelope. Returns undefined if it is corrupt.
   * @throws ApiError 500 if the plugin fails to unwrap the seed
   */
  async open(
    authenticated: Uint8Array,
    envelope: Uint8Array,
  ): Promise<{ readonly value: Uint8Array; readonly isStale: boolean } | undefined> {
    const { data, ...wrapped } = parseEnvelope(envelope)
    if (!(data instanceof Uint8Array)) return undefined
    await this.problem()
    const secret = await this.#secretOf(wrapped)
    const isSeed = wrapped['isSeed'] === true
    const key = isSeed ? deriveKey(secret, data.subarray(0, infoBytes)) : secret
    const value = this.#platform.crypto.decrypt(
      { cipher: 'aes-gcm', key, authenticated },
      data.subarray(isSeed ? infoBytes : 0),
    )
    return value && { value, isStale: !isSeed || wrapped['keyId'] !== this.#seed?.wrapped['keyId'] }
  }

  async #poll(): Promise<void> {
    const { clock, log } = this.#platform
    try {
      const { version, healthz, keyId } = await this.#call('Status', {})
      if (version !== 'v2' && version !== 'v2beta1')
        throw new Error(`its version is ${JSON.stringify(version)}, not v2`)
      if (healthz !== 'ok') throw new Error(`its health is ${JSON.stringify(healthz)}`)
      if (typeof keyId !== 'string') throw new Error('its status has no key ID')
      const seed = this.#seed?.wrapped['keyId'] === keyId ? this.#seed : await this.#generateSeed(keyId)
      this.#seed = { ...seed, expiresAtMs: clock.monotonicMs() + seedLifetimeMs }
      this.#problem = undefined
    } catch (error) {
      const problem = this.#describe(messageOf(error))
      if (problem !== this.#problem) log.warn('a KMS plugin is not healthy', { problem })
      this.#problem = problem
    }
  }

  async #generateSeed(keyId: string): Promise<Omit<Seed, 'expiresAtMs'>> {
    const secret = this.#platform.crypto.randomBytes(seedBytes)
    const encrypted = await this.#call('Encrypt', { plaintext: secret })
    if (encrypted['keyId'] !== keyId || encrypted['ciphertext'] === undefined)
      throw new Error(`it did not encrypt with key ${keyId}, which its status reports`)
    const wrapped = { ...encrypted, isSeed: true }
    this.#secrets.set(idOf(wrapped), Promise.resolve(secret))
    return { secret, wrapped }
  }

  /** Concurrent reads of the same seed share one call. Failures are not cached. */
  #secretOf(wrapped: JsonObject): Promise<Uint8Array> {
    const id = idOf(wrapped)
    const known = this.#secrets.get(id)
    if (known) return known
    const secret = this.#unwrap(wrapped).catch((error: unknown) => {
      this.#secrets.delete(id)
      throw internalError(`a stored object cannot be decrypted: ${this.#describe(messageOf(error))}`)
    })
    const [oldest = ''] = this.#secrets.keys()
    if (this.#secrets.size >= seedsMax) this.#secrets.delete(oldest)
    this.#secrets.set(id, secret)
    return secret
  }

  async #unwrap(wrapped: JsonObject): Promise<Uint8Array> {
    const { plaintext } = await this.#call('Decrypt', wrapped)
    if (!(plaintext instanceof Uint8Array)) throw new Error('its response has no plaintext')
    return plaintext
  }

  async #call(method: keyof typeof kmsMethods, fields: JsonObject): Promise<JsonObject> {
    const { request, response } = kmsMethods[method]
    const message = encodeSparseMessage(request, { ...fields, uid: uuid(this.#platform.random) })
    return decodeSparseMessage(
      response,
      await this.#channel.unary(kmsService + method, message, { timeoutMs: this.#plugin.timeoutMs }),
    )
  }

  #describe(problem: string): string {
    return `KMS plugin ${this.#plugin.name} at ${this.#plugin.socketPath}: ${problem}`
  }
}

function idOf(wrapped: JsonObject): string {
  return Buffer.from(encodeSparseMessage(envelopeTable, wrapped)).toString('base64')
}

/** Returns an empty object if the envelope is malformed. */
function parseEnvelope(bytes: Uint8Array): JsonObject {
  try {
    return decodeSparseMessage(envelopeTable, bytes)
  } catch {
    return {}
  }
}
