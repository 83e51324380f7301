/** Decodes stored values. The leading bytes distinguish JSON from kube-apiserver's protobuf envelope. */
import { decode, protobufMediaType } from '../../lib/api/meta/codec.ts'
import { parseJsonText } from '../../lib/api/meta/json-text.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { parseApiVersion } from '../../lib/api/meta/owner.ts'
import { isEnvelope, openEnvelope } from '../../lib/api/meta/protobuf.ts'
import type { KubeObject } from '../../lib/api/kind.ts'

const decoder = new TextDecoder()

/** @throws SyntaxError if the value is not an object; ApiError if its protobuf type is unknown */
export function parseObject(value: Uint8Array): KubeObject {
  if (isEnvelope(value)) {
    const { apiVersion, kind } = openEnvelope(value)
    return decode(value, protobufMediaType, { ...parseApiVersion(apiVersion), kind }).object
  }
  return trusted<KubeObject>(parseJsonText(decoder.decode(value)))
}
