/**
 * An object as it lies in the store and in the watch cache: bytes first. Most requests only move bytes, so
 * decoding and encoding happen when somebody needs them and at most once per revision.
 *
 * Invariant: stored JSON begins with `{"apiVersion":…,"kind":…,"metadata":{` and holds no
 * resourceVersion; the store's modRevision is the resourceVersion, spliced in behind that beginning.
 */
import type { KubeObject } from '../../api/kind.ts'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { escapeJson, trusted } from '../../api/meta/json.ts'
import type { Persisted } from '../../api/persisted.ts'
import type { KeyValue } from '../../store/client/store-client.ts'
import { keyText } from './keys.ts'
import { parseObject } from './parse.ts'
import { refuseEncrypted, type ValueTransformer } from './value-transformer.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const headBytesMax = 256
const canonicalHead = /^\{"apiVersion":"([^"\\]*)","kind":"([^"\\]*)","metadata":\{(?=")/

/** JSON bytes for the store, as Go writes them: canonical head, no resourceVersion. */
export function encodeForStore(object: KubeObject): Uint8Array {
  const { apiVersion, kind, metadata, ...rest } = object
  const { resourceVersion: _resourceVersion, selfLink: _selfLink, ...meta } = metadata
  return encoder.encode(escapeJson(stringifyJson({ apiVersion, kind, metadata: meta, ...rest })))
}

/** Objects as the store gave them, in the same order. `transformer`: how they may be encrypted there. */
export async function fromStore(
  kvs: readonly KeyValue[],
  transformer: ValueTransformer | undefined,
): Promise<readonly StoredObject[]> {
  const objects: StoredObject[] = []
  for (const kv of kvs) {
    const key = keyText(kv.key)
    const opened = transformer && (await transformer.fromStorage(key, kv.value))
    objects.push(new StoredObject(key, kv.modRevision, opened?.value ?? kv.value, opened?.isStale))
  }
  return objects
}

interface View {
  readonly kind: unknown
  readonly object: KubeObject
}

/** One revision of one object. Immutable; what `object()` gives is shared and must not be changed. */
export class StoredObject {
  readonly key: string
  /** The store's modRevision, or for a deletion the revision that deleted it. */
  readonly revision: number
  /**
   * In plain text; as it lies in the store where nobody can decrypt it, and then `object` and `json` throw.
   */
  readonly value: Uint8Array
  /** It would be encrypted in another way if it were written now. */
  readonly isStale: boolean
  #object: Persisted<KubeObject> | undefined
  #apiVersion: string | undefined
  #view: View | undefined
  #conversions: WeakMap<object, KubeObject> | undefined
  #message: { readonly kind: unknown; readonly bytes: Uint8Array } | undefined
  /** Where the resourceVersion is spliced in; 0 where the head is not canonical. */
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
   * The decoded object with its resourceVersion.
   * @throws SyntaxError on bytes that are no object; ApiError 500 on encrypted ones
   */
  object(): Persisted<KubeObject> {
    this.#object ??= withResourceVersion(this.#decode(), this.revision)
    return this.#object
  }

  /** The object as a kind serves it, made once for the kind that asked last. Shared, as `object()` is. */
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

  /** The version the bytes are in, without decoding them where the head is canonical. */
  get apiVersion(): string {
    this.#apiVersion ??= this.#head()?.[1] ?? this.object().apiVersion
    return this.#apiVersion
  }

  /** JSON with the resourceVersion, in pieces to be joined: the stored bytes are not copied. */
  json(): readonly Uint8Array[] {
    this.#headBytes ??= Buffer.byteLength(this.#head()?.[0] ?? '')
    const at = this.#headBytes
    if (at === 0) return [encoder.encode(stringifyJson(this.object()))]
    const version = Buffer.from(`"resourceVersion":"${this.revision}",`)
    return [this.value.subarray(0, at), version, this.value.subarray(at)]
  }

  /** The protobuf message, made once for the kind that asked last. What only `make` decoded is not kept. */
  message(kind: unknown, make: () => Uint8Array): Uint8Array {
    const known = this.#message
    if (known && known.kind === kind) return known.bytes
    const decoded = this.#object
    // A copy: a slice of Node's buffer pool would keep all of the pool alive.
    const bytes = new Uint8Array(make())
    this.#object = decoded
    this.#message = { kind, bytes }
    return bytes
  }

  /** Lets go of the derived forms; the next `object()` decodes again. */
  forget(): void {
    this.#object = undefined
    this.#view = undefined
    this.#message = undefined
  }

  /** The same state at a later revision: what a DELETED event carries. */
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

/** A copy of `object` that says at which revision it is. */
function withResourceVersion(object: KubeObject, revision: number): Persisted<KubeObject> {
  return trusted({ ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } })
}
