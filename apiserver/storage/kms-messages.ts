/**
 * KMS v2 protobuf messages for the plugin's gRPC service and the stored envelope.
 * Source: k8s.io/kms apis/v2/api.proto; k8s.io/apiserver
 * pkg/storage/value/encrypt/envelope/kmsv2/v2/api.proto.
 */
import {
  bytes,
  type ProtobufField,
  flag,
  repeated,
  text,
} from '../../lib/platform/encoding/protobuf/field.ts'
import type { MessageTable } from '../../lib/platform/encoding/protobuf/sparse.ts'

/** An opaque map, whose entries are passed back to the plugin without decoding. */
const entries = (number: number): ProtobufField<readonly Uint8Array[]> => repeated(bytes(number))

export const kmsService = '/v2.KeyManagementService/'

export const kmsMethods = {
  Status: { request: {}, response: { version: text(1), healthz: text(2), keyId: text(3) } },
  Encrypt: {
    request: { plaintext: bytes(1), uid: text(2) },
    response: { ciphertext: bytes(1), keyId: text(2), annotations: entries(3) },
  },
  Decrypt: {
    request: { ciphertext: bytes(1), uid: text(2), keyId: text(3), annotations: entries(4) },
    response: { plaintext: bytes(1) },
  },
} as const

/** `ciphertext` is the encrypted key derivation seed. In data from Kubernetes 1.27, it is the key itself. */
export const envelopeTable: MessageTable = {
  data: bytes(1),
  keyId: text(2),
  ciphertext: bytes(3),
  annotations: entries(4),
  isSeed: flag(5),
}
