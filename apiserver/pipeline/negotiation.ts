/**
 * Negotiates the response representation from the Accept header.
 *
 *     application/json;as=Table;v=v1;g=meta.k8s.io, application/json
 *
 * As in kube-apiserver, the first supported media range is used. Source:
 * k8s.io/apiserver/pkg/endpoints/handlers/negotiation.
 */
import { protobufMediaType } from '../../lib/api/meta/codec.ts'
import { notAcceptable } from '../../lib/api/meta/status.ts'
import { memoize } from '../../lib/platform/collections/memoize.ts'

export type MediaType = 'application/json' | 'application/yaml' | 'application/vnd.kubernetes.protobuf'
export type Transform = 'none' | 'Table' | 'PartialObjectMetadata' | 'PartialObjectMetadataList'

export interface Representation {
  readonly mediaType: MediaType
  readonly as: Transform
  /** The version of meta.k8s.io, `v1` or `v1beta1`, in which a Table or PartialObjectMetadata is returned. */
  readonly asVersion: string
}

/** One media range of an Accept header with its parameters, in the client's order of preference. */
export interface MediaRange {
  readonly type: string
  readonly parameters: ReadonlyMap<string, string>
}

const served: readonly MediaType[] = [
  'application/json',
  'application/yaml',
  'application/vnd.kubernetes.protobuf',
]
const transforms = new Set<string>(['Table', 'PartialObjectMetadata', 'PartialObjectMetadataList'])

/** @throws ApiError 406 if no accepted media type is supported */
export function negotiate(
  accept: string | undefined,
  options: { readonly transforms: boolean; readonly hasProtobuf?: boolean },
): Representation {
  for (const range of parseAccept(accept)) {
    const mediaType = matchType(range.type)
    if (!mediaType) continue
    const as = range.parameters.get('as') ?? ''
    // Tables and custom resources have no protobuf encoding. PartialObjectMetadata always has one.
    const lacksMessage = as === 'Table' || (as === '' && options.hasProtobuf === false)
    if (mediaType === protobufMediaType && lacksMessage) continue
    if (as === '') return { mediaType, as: 'none', asVersion: '' }
    const version = range.parameters.get('v') ?? ''
    const isMeta = range.parameters.get('g') === 'meta.k8s.io' && (version === 'v1' || version === 'v1beta1')
    if (!options.transforms || !isMeta || !isTransform(as)) continue
    return { mediaType, as, asVersion: version }
  }
  throw notAcceptable(served)
}

/** The media ranges of an Accept header, stably sorted by descending q. */
export function parseAccept(accept = ''): readonly MediaRange[] {
  return parseMemoized(accept)
}

const parseMemoized = memoize(parseRanges)

function parseRanges(accept: string): readonly MediaRange[] {
  if (accept.trim() === '') return [{ type: '*/*', parameters: new Map() }]
  const ranges = accept.split(',').map(parseRange)
  return ranges
    .map((range, at) => ({ range, at, q: Number(range.parameters.get('q') ?? '1') }))
    .sort((a, b) => b.q - a.q || a.at - b.at)
    .map((entry) => entry.range)
}

function parseRange(text: string): MediaRange {
  const [type = '', ...rest] = text.split(';').map((part) => part.trim())
  const parameters = new Map<string, string>()
  for (const parameter of rest) {
    const equals = parameter.indexOf('=')
    if (equals > 0) parameters.set(parameter.slice(0, equals), parameter.slice(equals + 1))
  }
  return { type: type.toLowerCase(), parameters }
}

function matchType(type: string): MediaType | undefined {
  if (type === '*/*' || type === 'application/*') return 'application/json'
  return served.find((candidate) => candidate === type)
}

function isTransform(text: string): text is Exclude<Transform, 'none'> {
  return transforms.has(text)
}
