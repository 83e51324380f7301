/**
 * Encodes a list response. Items are encoded in time slices, between which other requests are served. YAML is
 * encoded in one step, on the side server.
 */
import type { Kind, KubeObject } from '../../api/kind.ts'
import { encode, jsonMediaType, protobufMediaType, protobufMessage } from '../../api/meta/codec.ts'
import { stringifyJson } from '../../api/meta/json-text.ts'
import { escapeJson } from '../../api/meta/json.ts'
import { sealEnvelope } from '../../api/meta/protobuf.ts'
import { notAcceptable } from '../../api/meta/status.ts'
import type { Clock } from '../../platform/clock.ts'
import type { HttpResponse } from '../../platform/network.ts'
import { concatBytes } from '../../platform/read-all.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { fromStorage, jsonFromStorage } from '../registry/conversion.ts'
import { apiVersionOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { parseIncludeObject, partialMetadata, tableOf, rowOf, type TableOptions } from '../table.ts'
import type { EncodeContext } from './encode.ts'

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

const encoder = new TextEncoder()
const comma = encoder.encode(',')

export async function listResponse(
  clock: Clock,
  context: EncodeContext,
  list: ListPayload,
): Promise<HttpResponse> {
  const headers = { 'content-type': context.representation.mediaType }
  return { status: 200, headers, body: await listBody(clock, context, list) }
}

async function listBody(clock: Clock, context: EncodeContext, list: ListPayload): Promise<Uint8Array> {
  const { kind } = context
  const { as, mediaType } = context.representation
  const head = headOf(kind, list)
  if (as === 'none' && mediaType === jsonMediaType)
    return jsonList(
      head,
      await new Slicer(clock).map(list.objects, (stored) => jsonFromStorage(kind, stored)),
    )
  if (as === 'none' && mediaType === protobufMediaType) {
    const items = await new Slicer(clock).map(list.objects, (stored) =>
      stored.message(kind, () => protobufMessage(fromStorage(kind, stored))),
    )
    return sealEnvelope({ ...head, raw: protobufMessage(head) }, items)
  }
  if (mediaType === jsonMediaType) return await transformedJson(clock, context, head, list)
  const objects = await new Slicer(clock).map(list.objects, (stored) => fromStorage(kind, stored))
  if (as === 'PartialObjectMetadataList' && mediaType === protobufMediaType) {
    const { asVersion } = context.representation
    const partial = { ...head, kind: as, apiVersion: `meta.k8s.io/${asVersion}` }
    const items = await new Slicer(clock).map(objects, (object) =>
      protobufMessage(partialMetadata(object, asVersion)),
    )
    return sealEnvelope({ ...partial, raw: protobufMessage(partial) }, items)
  }
  return encode(listValue(context, head, objects), mediaType)
}

/** A Table or a PartialObjectMetadataList in JSON. */
async function transformedJson(
  clock: Clock,
  context: EncodeContext,
  head: ListHead,
  list: ListPayload,
): Promise<Uint8Array> {
  const { kind, representation } = context
  const table = representation.as === 'Table' ? tableOptions(context) : undefined
  const field = table ? 'rows' : 'items'
  const envelope = { ...listValue(context, head, []), [field]: undefined }
  const items = await new Slicer(clock).map(list.objects, (stored) => {
    const object = fromStorage(kind, stored)
    const item = table ? rowOf(kind, object, table) : partialMetadata(object, representation.asVersion)
    return [Buffer.from(escapeJson(stringifyJson(item)))]
  })
  return jsonList(envelope, items, field)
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

function jsonList(head: object, items: readonly (readonly Uint8Array[])[], field = 'items'): Uint8Array {
  const chunks: Uint8Array[] = [encoder.encode(`${JSON.stringify(head).slice(0, -1)},"${field}":[`)]
  for (const item of items) {
    if (chunks.length > 1) chunks.push(comma)
    chunks.push(...item)
  }
  chunks.push(encoder.encode(']}\n'))
  return concatBytes(chunks)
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
