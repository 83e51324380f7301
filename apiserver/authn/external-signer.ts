/**
 * Delegates the signing of ServiceAccount tokens to a service on a Unix socket, so that the apiserver never
 * holds the key (KEP-740). Source: k8s.io/externaljwt apis/v1/api.proto.
 */
import { internalError } from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { GrpcChannel } from '../../lib/platform/grpc.ts'
import { accountTokenMethods, type JwtClaims, parseJwt } from '../../lib/platform/cryptography/jwt.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { bytes, flag, int, text } from '../../lib/platform/encoding/protobuf/field.ts'
import {
  decodeSparseMessage,
  encodeSparseMessage,
  type MessageOf,
  many,
} from '../../lib/platform/encoding/protobuf/sparse.ts'
import type { TokenSigner, VerificationKey } from './token-signer.ts'

export const signerService = '/v1.ExternalJWTSigner/'

export const signerMethods = {
  Sign: { request: { claims: text(1) }, response: { header: text(1), signature: text(2) } },
  FetchKeys: {
    request: {},
    response: { keys: many(1, { id: text(1), der: bytes(2), isExcluded: flag(3) }), refreshSeconds: int(3) },
  },
  Metadata: { request: {}, response: { lifetimeSecondsMax: int(1) } },
} as const

type Method = keyof typeof signerMethods

const timeoutMs = 10_000
/**
 * The minimum interval between fetches of the keys. An unknown key id causes a fetch, and anyone can send a
 * token with such an id.
 */
const refetchMsMin = 1_000
const lifetimeSecondsMin = 600

export class ExternalSigner implements TokenSigner {
  readonly #platform: Pick<Platform, 'clock' | 'log' | 'network'>
  readonly #socketPath: string
  readonly #channel: GrpcChannel
  #keys: readonly VerificationKey[] = []
  #fetching: Promise<void> | undefined
  #fetchedMs = -Infinity
  #refreshMs = 0
  #lifetimeSecondsMax: number | undefined

  constructor(platform: Pick<Platform, 'clock' | 'log' | 'network'>, socketPath: string) {
    this.#platform = platform
    this.#socketPath = socketPath
    this.#channel = platform.network.grpcChannel({
      address: { host: socketPath, port: 0 },
      connectTimeoutMs: timeoutMs,
      messageBytesMax: 1 << 20,
    })
  }

  /** Fetches the keys as often as the signer asks, and closes the connection when `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener('abort', () => this.#channel.close(), { once: true })
    for (;;) {
      await (this.#fetching ??= this.#fetch())
      await sleep(this.#platform.clock, Math.max(this.#refreshMs, refetchMsMin), signal)
    }
  }

  async sign(claims: JwtClaims): Promise<string> {
    const payload = Buffer.from(JSON.stringify(claims)).toString('base64url')
    const { header, signature } = await this.#call('Sign', { claims: payload })
    const token = `${header ?? ''}.${payload}.${signature ?? ''}`
    const jwt = parseJwt(token)
    if (!jwt || !accountTokenMethods.includes(jwt.method)) throw this.#error('its token is malformed')
    // The signer has begun to use a new key, so bypass the rate limit and fetch the keys now.
    if (!this.#keys.some(({ id }) => id === jwt.keyId)) this.#fetchedMs = -Infinity
    const key = (await this.keys(jwt.keyId)).find(({ id }) => id === jwt.keyId)
    if (!key?.isListed) throw this.#error(`it signed with the key "${jwt.keyId}", which it does not publish`)
    return token
  }

  /**
   * Returns the cached keys, after a fetch if `wantedId` is not among them. While the signer is down, the
   * cached keys stay in use.
   */
  async keys(wantedId?: string): Promise<readonly VerificationKey[]> {
    if (this.#keys.some(({ id }) => !wantedId || id === wantedId)) return this.#keys
    if (this.#platform.clock.monotonicMs() - this.#fetchedMs >= refetchMsMin) this.#fetching ??= this.#fetch()
    await this.#fetching
    return this.#keys
  }

  async lifetimeSecondsMax(): Promise<number> {
    const seconds = this.#lifetimeSecondsMax ?? (await this.#call('Metadata', {})).lifetimeSecondsMax ?? 0
    if (seconds < lifetimeSecondsMin)
      throw this.#error(`its tokens last ${seconds} s, which is under ten minutes`)
    this.#lifetimeSecondsMax = seconds
    return seconds
  }

  async #fetch(): Promise<void> {
    const { clock, log } = this.#platform
    try {
      const { keys = [], refreshSeconds = 0 } = await this.#call('FetchKeys', {})
      if (keys.length === 0) throw this.#error('it has no keys')
      this.#keys = keys.map(({ id = '', der = [], isExcluded }) => ({
        id,
        publicKey: pemOf(Buffer.from(der)),
        isListed: !isExcluded,
      }))
      this.#refreshMs = 1000 * refreshSeconds
    } catch (error) {
      this.#refreshMs = 0
      log.warn('cannot fetch the keys of ServiceAccount tokens', { error: messageOf(error) })
    }
    this.#fetchedMs = clock.monotonicMs()
    this.#fetching = undefined
  }

  async #call<M extends Method>(
    method: M,
    fields: object,
  ): Promise<MessageOf<(typeof signerMethods)[M]['response']>> {
    const { request, response } = signerMethods[method]
    try {
      const reply = await this.#channel.unary(signerService + method, encodeSparseMessage(request, fields), {
        timeoutMs,
      })
      return decodeSparseMessage<(typeof signerMethods)[M]['response']>(response, reply)
    } catch (error) {
      throw this.#error(messageOf(error))
    }
  }

  #error(problem: string): Error {
    return internalError(`the token signer at ${this.#socketPath} failed: ${problem}`)
  }
}

function pemOf(der: Buffer): string {
  return `-----BEGIN PUBLIC KEY-----\n${der.toString('base64').replace(/.{1,64}/g, '$&\n')}-----END PUBLIC KEY-----\n`
}
