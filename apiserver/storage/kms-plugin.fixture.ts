/** Test fixture: a KMS v2 plugin that derives each key from its ID and stores a salt in an annotation. */
import { defined } from '../../lib/platform/assert.ts'
import { grpcCodes } from '../../lib/platform/grpc.ts'
import type { Listener } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { bytes, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { decodeSparseMessage, encodeSparseMessage } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { kmsMethods, kmsService } from './kms-messages.ts'

const annotation = encodeSparseMessage(
  { key: text(1), value: bytes(2) },
  { key: 'salt.kms.example.com', value: Uint8Array.of(0xff, 0) },
)

export class TestKmsPlugin {
  keyId = 'first'
  isDown = false
  readonly calls = { Status: 0, Encrypt: 0, Decrypt: 0 }
  readonly #platform: Platform

  constructor(platform: Platform) {
    this.#platform = platform
  }

  listen(socketPath: string): Promise<Listener> {
    return this.#platform.network.listenClients({
      address: { host: socketPath, port: 0 },
      tls: undefined,
      frameBytesMax: 0,
      messageBytesMax: 4096,
      onFrames: (connection) => connection.close(),
      http: { request: async () => ({ status: 404, headers: {} }) },
      grpc: (call) => {
        call.onMessage = (message) => {
          if (this.isDown) call.finish({ code: grpcCodes.unavailable, message: 'the vault is sealed' })
          else call.reply(this.#respond(call.path.slice(kmsService.length), message))
        }
      },
    })
  }

  #respond(method: string, message: Uint8Array): Uint8Array {
    const { crypto } = this.#platform
    const { Status, Encrypt, Decrypt } = kmsMethods
    const keyOf = (id: string, authenticated: Uint8Array | undefined) =>
      ({
        cipher: 'aes-gcm',
        key: crypto.digest(id),
        authenticated: defined(authenticated, 'the salt'),
      }) as const
    if (method === 'Status') {
      this.calls.Status += 1
      return encodeSparseMessage(Status.response, { version: 'v2', healthz: 'ok', keyId: this.keyId })
    }
    if (method === 'Encrypt') {
      this.calls.Encrypt += 1
      const { plaintext } = decodeSparseMessage(Encrypt.request, message)
      const ciphertext = crypto.encrypt(keyOf(this.keyId, annotation), defined(plaintext, 'the plaintext'))
      return encodeSparseMessage(Encrypt.response, {
        keyId: this.keyId,
        annotations: [annotation],
        ciphertext,
      })
    }
    this.calls.Decrypt += 1
    const { keyId = this.keyId, annotations, ciphertext } = decodeSparseMessage(Decrypt.request, message)
    const plaintext = crypto.decrypt(keyOf(keyId, annotations?.[0]), defined(ciphertext, 'the ciphertext'))
    return encodeSparseMessage(Decrypt.response, { plaintext })
  }
}
