/**
 * The representation of an object in the storage layer and watch cache. Most requests only copy bytes, so
 * decoding and encoding are lazy and cached.
 *
 * Invariant: stored JSON starts with the canonical head `{"apiVersion":…,"kind":…,"metadata":{` and has no
 * resourceVersion. On read, the key's modRevision is spliced in after the head.
 */
import type { KubeObject, Resource } from '../../lib/api/kind.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { escapeJson, trusted, withFields } from '../../lib/api/meta/json.ts'
import { isEnvelope } from '../../lib/api/meta/protobuf.ts'
import { withSpecAndStatus } from '../../lib/api/meta/spec-and-status.ts'
import type { Persisted } from '../../lib/api/persisted.ts'
import type { KeyValue } from '../../store/client/store-client.ts'
import { keyText } from './keys.ts'
import { parseObject } from './parse.ts'
import { refuseEncrypted, type ValueTransformer } from './value-transformer.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const headBytesMax = 256
const largeBytes = 64 * 1024
const canonicalHead = /^\{"apiVersion":"([^"\\]*)","kind":"([^"\\]*)","metadata":\{(?=")/

/** Encodes Go-compatible JSON with the canonical head and no resourceVersion. */
export function encodeForStore(object: KubeObject): Uint8Array {
  const { apiVersion, kind, metadata, ...rest } = object
  const meta = withFields(metadata, { resourceVersion: undefined, selfLink: undefined })
  return Buffer.from(escapeJson(stringifyJson({ apiVersion, kind, metadata: meta, ...rest })))
}

/**
 * Wraps store values in order, decrypting them if there is a transformer. Each value is copied, because it is
 * a slice of a received frame, and a cached slice would keep the frame's obsolete versions in memory.
 */
export async function fromStore(
  kvs: readonly KeyValue[],
  transformer: ValueTransformer | undefined,
): Promise<readonly StoredObject[]> {
  const objects: StoredObject[] = []
  for (const kv of kvs) {
    const key = keyText(kv.key)
    const opened = transformer && (await transformer.fromStorage(key, kv.value))
    const value = new Uint8Array(opened?.value ?? kv.value)
    objects.push(new StoredObject(key, kv.modRevision, value, opened?.isStale))
  }
  return objects
}

interface View {
  readonly kind: unknown
  readonly object: KubeObject
}

/** One immutable revision of an object. The result of `object()` is shared and must not be modified. */
export class StoredObject {
  readonly key: string
  /** The store's modRevision, or for a deletion the revision that deleted it. */
  readonly revision: number
  /** The plaintext. If decryption failed this is the ciphertext, and `object` and `json` throw. */
  readonly value: Uint8Array
  /** Whether a rewrite would use a different encryption key or provider. */
  readonly isStale: boolean
  #object: Persisted<KubeObject> | undefined
  #apiVersion: string | undefined
  #view: View | undefined
  #conversions: WeakMap<object, KubeObject> | undefined
  #message: { readonly kind: unknown; readonly bytes: Uint8Array } | undefined
  /** The offset at which to splice in the resourceVersion, or 0 if the head is not canonical. */
  #headBytes: number | undefined

  constructor(key: string, revision: number, value: Uint8Array, isStale = false) {
    this.key = key
    this.revision = revision
    this.value = value
    this.isStale = isStale
  }

  get resourceVersion(): string {
    return String(this.revision)
  }

  /**
   * Returns the decoded object, including its resourceVersion.
   * @throws SyntaxError if the value is malformed; ApiError 500 if it could not be decrypted
   */
  object(): Persisted<KubeObject> {
    this.#object ??= withResourceVersion(withSpecAndStatus(this.#decode()), this.revision)
    return this.#object
  }

  /** False only if the object has no such field at any depth. This costs far less than decoding it. */
  mayHaveField(name: string): boolean {
    if (this.#object || isEnvelope(this.value)) return true
    const { buffer, byteOffset, length } = this.value
    return Buffer.from(buffer, byteOffset, length).includes(`${name}"`)
  }

  /** `object()`, typed as the kind that the key belongs to. The version is not converted. */
  objectOf<T>(_kind: Pick<Resource<T>, '__type'>): Persisted<T> & KubeObject {
    return trusted(this.object())
  }

  /** Caches the converted object for the most recently requested kind. The result must not be modified. */
  view(kind: unknown, make: () => KubeObject): KubeObject {
    const known = this.#view
    if (known && known.kind === kind) return known.object
    const object = make()
    this.#view = { kind, object }
    return object
  }

  /**
   * The results of conversion webhooks, by kind. Unlike a view they cannot be recomputed on demand, so they
   * survive `forget` and reads in other versions while a request is still using them.
   */
  get conversions(): WeakMap<object, KubeObject> {
    this.#conversions ??= new WeakMap()
    return this.#conversions
  }

  /** The stored apiVersion. Avoids decoding if the head is canonical. */
  get apiVersion(): string {
    this.#apiVersion ??= this.#head()?.[1] ?? this.object().apiVersion
    return this.#apiVersion
  }

  /** Returns the JSON, including the resourceVersion, as chunks that share the stored bytes. */
  json(): readonly Uint8Array[] {
    this.#headBytes ??= Buffer.byteLength(this.#head()?.[0] ?? '')
    const at = this.#headBytes
    if (at === 0) return [encoder.encode(stringifyJson(this.object()))]
    const version = Buffer.from(`"resourceVersion":"${this.revision}",`)
    return [this.value.subarray(0, at), version, this.value.subarray(at)]
  }

  /**
   * Caches the protobuf encoding for the most recently requested kind. An object that was decoded only for
   * this purpose is not retained.
   */
  message(kind: unknown, make: () => Uint8Array): Uint8Array {
    const known = this.#message
    if (known && known.kind === kind) return known.bytes
    const decoded = this.#object
    // Copy the bytes, since a slice would keep Node's whole buffer pool alive.
    const bytes = new Uint8Array(make())
    this.#object = decoded
    this.#message = { kind, bytes }
    return bytes
  }

  /** Drops the cached forms. The next `object()` call decodes again. */
  forget(): void {
    this.#object = undefined
    this.#view = undefined
    this.#message = undefined
  }

  /**
   * Drops the cached forms of a large object. Call this after a scan, which would otherwise leave a decoded
   * copy of every large object in the cache.
   */
  forgetIfLarge(): void {
    if (this.value.length > largeBytes) this.forget()
  }

  /** Returns the same value at a later revision, for a DELETED event. */
  at(revision: number): StoredObject {
    return new StoredObject(this.key, revision, this.value)
  }

  #decode(): KubeObject {
    refuseEncrypted(this.key, this.value)
    return parseObject(this.value)
  }

  #head(): RegExpExecArray | null {
    return canonicalHead.exec(decoder.decode(this.value.subarray(0, headBytesMax)))
  }
}

function withResourceVersion(object: KubeObject, revision: number): Persisted<KubeObject> {
  return trusted({
    ...object,
    metadata: withFields(object.metadata ?? {}, { resourceVersion: String(revision) }),
  })
}
