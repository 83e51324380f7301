/**
 * Frames watch events. JSON events are newline-delimited. A protobuf event is a `metav1.WatchEvent` with a
 * four-byte length prefix, and its object uses the standard Kubernetes envelope.
 * Source: k8s.io/apiserver pkg/endpoints/handlers/watch.go.
 */
import type { Kind } from '../../lib/api/kind.ts'
import { encode, jsonMediaType, protobufMediaType } from '../../lib/api/meta/codec.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { bytes, text } from '../../lib/platform/encoding/protobuf/field.ts'
import { encodeSparseMessage, type MessageTable, one } from '../../lib/platform/encoding/protobuf/sparse.ts'
import { concatBytes } from '../../lib/platform/async/read-all.ts'
import type { Representation } from '../pipeline/negotiation.ts'
import { fromStorage, jsonFromStorage } from '../registry/conversion.ts'
import type { StoredObject } from '../storage/stored-object.ts'

export interface WatchFraming {
  readonly contentType: string
  ofValue(type: string, value: unknown): Uint8Array
  ofStored(type: string, kind: Kind, stored: StoredObject): Uint8Array
}

const encoder = new TextEncoder()
const lineEnd = encoder.encode('}\n')
const eventTable: MessageTable = {
  type: text(1),
  object: one(2, { raw: bytes(1) }),
}

const json: WatchFraming = {
  contentType: jsonMediaType,
  ofValue: (type, object) => encoder.encode(`${stringifyJson({ type, object })}\n`),
  ofStored: (type, kind, stored) =>
    concatBytes([encoder.encode(`{"type":"${type}","object":`), ...jsonFromStorage(kind, stored), lineEnd]),
}

const protobuf: WatchFraming = {
  contentType: `${protobufMediaType};stream=watch`,
  ofValue: protobufFrame,
  ofStored: (type, kind, stored) => protobufFrame(type, fromStorage(kind, stored)),
}

/** A client that requests YAML gets JSON, which is valid YAML. */
export function framingOf({ mediaType }: Representation): WatchFraming {
  return mediaType === protobufMediaType ? protobuf : json
}

function protobufFrame(type: string, value: unknown): Uint8Array {
  const event = encodeSparseMessage(eventTable, { type, object: { raw: encode(value, protobufMediaType) } })
  const length = Buffer.alloc(4)
  length.writeUInt32BE(event.length)
  return concatBytes([length, event])
}
