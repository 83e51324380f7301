/**
 * Encodes a list response. Items are encoded in time slices, between which other requests are served. A large
 * list is encoded as its client reads it. YAML is slow to produce, so it is converted from JSON in batches,
 * which the side server can do.
 */
import type { Kind, KubeObject } from '../../lib/api/kind.ts'
import {
  encode,
  jsonMediaType,
  protobufMediaType,
  protobufMessage,
  yamlMediaType,
} from '../../lib/api/meta/codec.ts'
import { parseJsonText, stringifyJson } from '../../lib/api/meta/json-text.ts'
import { escapeJson } from '../../lib/api/meta/json.ts'
import { envelopeEnd, listItemHeader, listStart } from '../../lib/api/meta/protobuf.ts'
import { notAcceptable } from '../../lib/api/meta/status.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { ByteSource, HttpResponse } from '../../lib/platform/network.ts'
import { concatBytes } from '../../lib/platform/async/read-all.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { fromStorage, jsonFromStorage } from '../registry/conversion.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { refuseEncrypted } from '../storage/value-transformer.ts'
import { parseIncludeObject, partialMetadata, tableOf, tableRowOf, type TableOptions } from '../table.ts'
import type { EncodeContext } from './encode.ts'
import { apiVersionOf } from '../../lib/api/meta/owner.ts'

export interface ListPayload {
  readonly objects: readonly StoredObject[]
  readonly resourceVersion: string
  readonly continueToken: string
  readonly remaining: number | undefined
}

/** A list without its items. */
interface ListHead {
  readonly kind: string
  readonly apiVersion: string
  readonly metadata: Readonly<Record<string, unknown>>
}

/** An encoding in which each item can be produced by itself. */
interface Format {
  /** Whether `start` needs the size of all items. */
  readonly isSized: boolean
  start(itemsBytes: number): Uint8Array
  readonly item: (stored: StoredObject) => readonly Uint8Array[]
  readonly end: Uint8Array
}

export type ToYaml = (json: Uint8Array) => Promise<Uint8Array>

/**
 * A list up to this stored size is sent as one buffer, which can be compressed. A page of a paginated list is
 * always below this size.
 */
const bufferedBytesMax = 32 * 1024 * 1024
const chunkBytes = 256 * 1024

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const comma = encoder.encode(',')
const brace = encoder.encode('{')

export async function listResponse(
  clock: Clock,
  context: EncodeContext,
  list: ListPayload,
  toYaml: ToYaml = async (json) => yamlOfJson(json),
): Promise<HttpResponse> {
  const headers = { 'content-type': context.representation.mediaType }
  if (context.representation.mediaType === yamlMediaType && list.objects.length > 0)
    return { status: 200, headers, body: yamlBody(new Slicer(clock), context, list, toYaml) }
  return { status: 200, headers, body: await listBody(clock, context, list) }
}

async function listBody(
  clock: Clock,
  context: EncodeContext,
  list: ListPayload,
): Promise<Uint8Array | ByteSource> {
  const { objects } = list
  const head = headOf(context.kind, list)
  const slicer = new Slicer(clock)
  const format = formatOf(context, head, objects[0])
  if (format === undefined) {
    const values = await slicer.map(objects, (stored) => fromStorage(context.kind, stored))
    return encode(listValue(context, head, values), context.representation.mediaType)
  }
  const item = (stored: StoredObject): readonly Uint8Array[] => {
    const chunks = format.item(stored)
    stored.forgetIfLarge()
    return chunks
  }
  if (sizeOf(objects.map(({ value }) => value)) > bufferedBytesMax)
    return await streamed(slicer, { ...format, item }, objects)
  const chunks: Uint8Array[] = []
  await slicer.map(objects, (stored) => chunks.push(...item(stored)))
  return concatBytes([format.start(sizeOf(chunks)), ...chunks, format.end])
}

/** @throws ApiError 500 if an object cannot be decrypted. That is checked before any bytes are sent. */
async function streamed(
  slicer: Slicer,
  format: Format,
  objects: readonly StoredObject[],
): Promise<ByteSource> {
  let itemsBytes = 0
  await slicer.map(objects, (stored) => {
    refuseEncrypted(stored.key, stored.value)
    if (format.isSized) itemsBytes += sizeOf(format.item(stored))
  })
  async function* generate(): AsyncGenerator<Uint8Array, undefined> {
    yield format.start(itemsBytes)
    for (const batch of batchesOf(objects))
      yield concatBytes((await slicer.map(batch, (stored) => format.item(stored))).flat())
    yield format.end
    return undefined
  }
  return sourceOf(generate())
}

export function yamlOfJson(json: Uint8Array): Uint8Array {
  return encode(parseJsonText(decoder.decode(json)), yamlMediaType)
}

/** @throws ApiError 500 if an object cannot be decrypted */
function yamlBody(slicer: Slicer, context: EncodeContext, list: ListPayload, toYaml: ToYaml): ByteSource {
  for (const { key, value } of list.objects) refuseEncrypted(key, value)
  const head = headOf(context.kind, list)
  const field = context.representation.as === 'Table' ? 'rows' : 'items'
  const empty = decoder.decode(encode({ ...listValue(context, head, []), [field]: [] }, yamlMediaType))
  const [before, after] = empty.split(`\n${field}: []\n`)
  async function* generate(): AsyncGenerator<Uint8Array, undefined> {
    yield encoder.encode(`${before}\n${field}:\n`)
    for (const batch of batchesOf(list.objects)) {
      const items = await slicer.map(batch, jsonFormat(context, head, batch[0]).item)
      for (const stored of batch) stored.forgetIfLarge()
      const yaml = await toYaml(
        concatBytes([encoder.encode(`{"${field}":[`), ...items.flat(), encoder.encode(']}')]),
      )
      yield yaml.subarray(`${field}:\n`.length)
    }
    if (after) yield encoder.encode(after)
    return undefined
  }
  return sourceOf(generate())
}

function* batchesOf(objects: readonly StoredObject[]): Generator<readonly StoredObject[]> {
  for (let from = 0, to = 0; from < objects.length; from = to) {
    for (let bytes = 0; bytes < chunkBytes && to < objects.length; to += 1)
      bytes += objects[to]?.value.length ?? 0
    yield objects.slice(from, to)
  }
}

function sourceOf(chunks: AsyncGenerator<Uint8Array, undefined>): ByteSource {
  return {
    read: async () => (await chunks.next()).value,
    cancel: () => {
      void chunks.return(undefined)
    },
  }
}

function sizeOf(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, { length }) => sum + length, 0)
}

function formatOf(
  context: EncodeContext,
  head: ListHead,
  first: StoredObject | undefined,
): Format | undefined {
  const { kind } = context
  const { as, asVersion, mediaType } = context.representation
  if (mediaType === jsonMediaType) return jsonFormat(context, head, first)
  if (mediaType !== protobufMediaType || (as !== 'none' && as !== 'PartialObjectMetadataList'))
    return undefined
  const own = as === 'none' ? head : { ...head, kind: as, apiVersion: `meta.k8s.io/${asVersion}` }
  return {
    isSized: true,
    start: (itemsBytes) => listStart({ ...own, raw: protobufMessage(own) }, itemsBytes),
    item: (stored) => {
      const message =
        as === 'none'
          ? stored.message(kind, () => protobufMessage(fromStorage(kind, stored)))
          : protobufMessage(partialMetadata(fromStorage(kind, stored), asVersion))
      return [listItemHeader(message.length), message]
    },
    end: envelopeEnd,
  }
}

function jsonFormat(context: EncodeContext, head: ListHead, first: StoredObject | undefined): Format {
  const { kind, representation } = context
  const table = representation.as === 'Table' ? tableOptions(context) : undefined
  const field = table ? 'rows' : 'items'
  const envelope = JSON.stringify({ ...listValue(context, head, []), [field]: undefined })
  const typeHead = Buffer.from(`{"apiVersion":"${head.apiVersion}","kind":"${kind.kind}",`)
  const bytesOf = (stored: StoredObject): readonly Uint8Array[] => {
    if (representation.as === 'none')
      return context.omitsItemTypes ? withoutType(kind, stored, typeHead) : jsonFromStorage(kind, stored)
    const object = fromStorage(kind, stored)
    const item = table ? tableRowOf(kind, object, table) : partialMetadata(object, representation.asVersion)
    return [Buffer.from(escapeJson(stringifyJson(item)))]
  }
  return {
    isSized: false,
    start: () => encoder.encode(`${envelope.slice(0, -1)},"${field}":[`),
    item: (stored) => (stored === first ? bytesOf(stored) : [comma, ...bytesOf(stored)]),
    end: encoder.encode(']}\n'),
  }
}

/**
 * Returns an object's JSON without `apiVersion` and `kind`. It avoids decoding if the stored bytes start with
 * `typeHead`, as all objects that Skedia has written do.
 */
function withoutType(kind: Kind, stored: StoredObject, typeHead: Buffer): readonly Uint8Array[] {
  const [first, ...rest] = jsonFromStorage(kind, stored)
  if (first && typeHead.equals(first.subarray(0, typeHead.length)))
    return [brace, first.subarray(typeHead.length), ...rest]
  const { apiVersion: _apiVersion, kind: _kind, ...fields } = fromStorage(kind, stored)
  return [Buffer.from(escapeJson(stringifyJson(fields)))]
}

function tableOptions({ representation, query, nowMs }: EncodeContext): TableOptions {
  const includeObject = parseIncludeObject(query.get('includeObject'))
  return { version: representation.asVersion, includeObject, nowMs, withDefinitions: true }
}

function headOf(kind: Kind, { resourceVersion, continueToken, remaining }: ListPayload): ListHead {
  const metadata = {
    resourceVersion,
    ...(continueToken === '' ? {} : { continue: continueToken }),
    ...(remaining === undefined ? {} : { remainingItemCount: remaining }),
  }
  return { kind: kind.listKind, apiVersion: apiVersionOf(kind), metadata }
}

function listValue(context: EncodeContext, head: ListHead, objects: readonly KubeObject[]): object {
  const { metadata } = head
  const { kind, representation } = context
  switch (representation.as) {
    case 'Table':
      return tableOf(kind, objects, metadata, tableOptions(context))
    case 'PartialObjectMetadataList':
      return {
        kind: 'PartialObjectMetadataList',
        apiVersion: `meta.k8s.io/${representation.asVersion}`,
        metadata,
        items: objects.map((object) => partialMetadata(object, representation.asVersion)),
      }
    case 'PartialObjectMetadata':
      throw notAcceptable(['application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io'])
    case 'none':
      return { ...head, items: objects }
  }
}
