/** Test fixture: an external signer of ServiceAccount tokens, whose keys a test rotates. */
import { grpcCodes } from '../../lib/platform/grpc.ts'
import { signJwt } from '../../lib/platform/cryptography/jwt.ts'
import type { Listener } from '../../lib/platform/network.ts'
import { createTokenKey } from '../../lib/platform/node/token-key.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { decodeSparseMessage, encodeSparseMessage } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { signerMethods, signerService } from './external-signer.ts'

export class TestSigner {
  /** The first one signs. */
  readonly keys: { id: string; privateKey: string; der: Uint8Array; isExcluded?: boolean }[] = []
  isDown = false
  fetchCount = 0
  readonly #platform: Platform

  constructor(platform: Platform) {
    this.#platform = platform
  }

  async rotate(id: string): Promise<void> {
    const { privateKey, publicKey } = await createTokenKey()
    this.keys.unshift({ id, privateKey, der: Buffer.from(publicKey.replace(/-----.*-----/g, ''), 'base64') })
  }

  listen(socketPath: string): Promise<Listener> {
    return this.#platform.network.listenClients({
      address: { host: socketPath, port: 0 },
      tls: undefined,
      frameBytesMax: 0,
      messageBytesMax: 65_536,
      onFrames: (connection) => connection.close(),
      http: { request: async () => ({ status: 404, headers: {} }) },
      grpc: (call) => {
        call.onMessage = (message) => {
          if (this.isDown) call.finish({ code: grpcCodes.unavailable, message: 'the vault is sealed' })
          else call.reply(this.#respond(call.path.slice(signerService.length), message))
        }
      },
    })
  }

  #respond(method: string, message: Uint8Array): Uint8Array {
    const { Sign, FetchKeys, Metadata } = signerMethods
    if (method === 'Metadata') return encodeSparseMessage(Metadata.response, { lifetimeSecondsMax: 7200 })
    if (method === 'FetchKeys') {
      this.fetchCount += 1
      return encodeSparseMessage(FetchKeys.response, { keys: this.keys, refreshSeconds: 1 })
    }
    const claims = JSON.parse(
      Buffer.from(decodeSparseMessage(Sign.request, message).claims ?? '', 'base64url').toString(),
    )
    const { id: keyId = '', privateKey = '' } = this.keys[0] ?? {}
    const [header, , signature] = signJwt(
      this.#platform.crypto,
      { method: 'RS256', privateKey, keyId },
      claims,
    ).split('.')
    return encodeSparseMessage(Sign.response, { header, signature })
  }
}
