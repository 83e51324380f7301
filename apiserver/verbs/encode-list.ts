/**
 * A list as a response body. In plain JSON and in protobuf it is joined from the bytes of its items, in
 * slices between which other requests are served. Every other representation is encoded as one value.
 */
import type { Kind, KubeObject } from '../../api/kind.ts'
import { encode, jsonMediaType, protobufMediaType, protobufMessage } from '../../api/meta/codec.ts'
import { sealEnvelope } from '../../api/meta/protobuf.ts'
import { notAcceptable } from '../../api/meta/status.ts'
import type { Clock } from '../../platform/clock.ts'
import type { HttpResponse } from '../../platform/network.ts'
import { concatBytes } from '../../platform/read-all.ts'
import type { Representation } from '../pipeline/negotiation.ts'
import { Slicer } from '../pipeline/slicer.ts'
import { fromStorage, jsonFromStorage } from '../registry/conversion.ts'
import { apiVersionOf } from '../storage/keys.ts'
import type { StoredObject } from '../storage/stored-object.ts'
import { parseIncludeObject, partialMetadata, tableOf } from '../table.ts'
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

/** How many of the list's stored bytes are encoded without a pause, at most. */
export function bytesAtOnce({ as, mediaType }: Representation, { objects }: ListPayload): number {
  const isSliced = as === 'none' && mediaType === protobufMediaType
  return objects.reduce(
    (bytes, { value }) => (isSliced ? Math.max(bytes, value.length) : bytes + value.length),
    0,
  )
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
  const objects = list.objects.map((stored) => fromStorage(kind, stored))
  return encode(listValue(context, head, objects), mediaType)
}

function headOf(kind: Kind, { resourceVersion, continueToken, remaining }: ListPayload): ListHead {
  const metadata = {
    resourceVersion,
    ...(continueToken === '' ? {} : { continue: continueToken }),
    ...(remaining === undefined ? {} : { remainingItemCount: remaining }),
  }
  return { kind: kind.listKind, apiVersion: apiVersionOf(kind), metadata }
}

function jsonList(head: ListHead, items: readonly (readonly Uint8Array[])[]): Uint8Array {
  const chunks: Uint8Array[] = [encoder.encode(`${JSON.stringify(head).slice(0, -1)},"items":[`)]
  for (const item of items) {
    if (chunks.length > 1) chunks.push(comma)
    chunks.push(...item)
  }
  chunks.push(encoder.encode(']}\n'))
  return concatBytes(chunks)
}

function listValue(context: EncodeContext, head: ListHead, objects: readonly KubeObject[]): unknown {
  const { metadata } = head
  const { kind, representation } = context
  switch (representation.as) {
    case 'Table':
      return tableOf(kind, objects, metadata, {
        version: representation.asVersion,
        includeObject: parseIncludeObject(context.query.get('includeObject')),
        nowMs: context.nowMs,
        withDefinitions: true,
      })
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
