/** Test fixture: a KMS v2 plugin that derives each key from its ID and stores a salt in an annotation. */
import { type JsonObject, trusted } from '../../api/meta/json.ts'
import { grpcCodes } from '../../platform/grpc.ts'
import type { Listener } from '../../platform/network.ts'
import type { Platform } from '../../platform/platform.ts'
import { bytes, text } from '../../platform/protobuf/field.ts'
import { decodeMessage, encodeMessage } from '../../platform/protobuf/sparse.ts'
import { kmsMethods, kmsService } from './kms-messages.ts'

const annotation = encodeMessage(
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
        const method = trusted<keyof typeof kmsMethods>(call.path.slice(kmsService.length))
        const { request, response } = kmsMethods[method]
        call.onMessage = (message) => {
          if (this.isDown) call.finish({ code: grpcCodes.unavailable, message: 'the vault is sealed' })
          else call.reply(encodeMessage(response, this.#respond(method, decodeMessage(request, message))))
        }
      },
    })
  }

  #respond(method: keyof typeof kmsMethods, request: JsonObject): JsonObject {
    this.calls[method] += 1
    const { crypto } = this.#platform
    const keyId = String(request['keyId'] ?? this.keyId)
    const key = { cipher: 'aes-gcm', key: crypto.digest(keyId), authenticated: annotation } as const
    if (method === 'Status') return { version: 'v2', healthz: 'ok', keyId }
    if (method === 'Encrypt')
      return {
        keyId,
        annotations: [annotation],
        ciphertext: crypto.encrypt(key, trusted(request['plaintext'])),
      }
    const [authenticated] = trusted<[Uint8Array]>(request['annotations'])
    return { plaintext: crypto.decrypt({ ...key, authenticated }, trusted(request['ciphertext'])) }
  }
}
