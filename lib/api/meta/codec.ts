/**
 * Decodes and encodes JSON, YAML and Kubernetes protobuf bodies, checking them against the schema.
 *
 * Unknown and duplicate fields are handled according to the request's `fieldValidation`. Failures are the
 * same Status errors that Kubernetes returns.
 *
 * Source: k8s.io/apimachinery pkg/runtime/serializer; apiserver pkg/endpoints/handlers.
 */
import { messageOf } from '../../platform/assert.ts'
import { decodeTextFile } from '../../platform/encoding/text-encoding.ts'
import type { CrdSchema } from '../apiextensions/json-schema.ts'
import { normalizeResource } from '../apiextensions/prune-and-default.ts'
import type { KubeObject } from '../kind.ts'
import { findDuplicateFields, isNestedDeeper, hasDuplicateFields } from './duplicate-fields.ts'
import { decodeFields, decodePart, FieldTypeError, FloatLiteral } from './field-decoding.ts'
import { mayContainFloat, parseJsonText, parseWith, readNumber, stringifyJson } from './json-text.ts'
import { deepClone, isObject, trusted } from './json.ts'
import { apiVersionOf, parseApiVersion } from './owner.ts'
import {
  ProtobufError,
  decodeApiMessage,
  encodeApiMessage,
  type ProtobufEnvelope,
  openEnvelope,
  sealEnvelope,
} from './protobuf.ts'
import type { Definition, GroupVersionKind } from './schema.ts'
import { definitionByGvk, schemaDefinitionOf, listMetaName, objectMetaName } from './schema.ts'
import { badRequest, notAcceptable, unsupportedMediaType } from './status.ts'
import { YamlError, formatYaml, parseYaml } from './yaml.ts'

export const jsonMediaType = 'application/json'
export const yamlMediaType = 'application/yaml'
export const protobufMediaType = 'application/vnd.kubernetes.protobuf'
/** The media types that `decode` and `encode` support. */
export const apiMediaTypes: readonly string[] = [jsonMediaType, yamlMediaType, protobufMediaType]

/** How to handle unknown and duplicate fields. */
export type FieldValidation = 'Ignore' | 'Warn' | 'Strict'

export interface Decoded {
  readonly object: KubeObject
  /** For `Warning: 299` headers; empty unless fieldValidation is Warn. */
  readonly warnings: readonly string[]
}

interface Parsed {
  readonly value: unknown
  /** Format-specific error messages for duplicate fields. */
  readonly duplicates: readonly string[]
  readonly hasFloats?: boolean
}

/** The media type without its parameters, in lower case. */
export function mediaTypeOf(contentType: string): string {
  return (contentType.split(';')[0] ?? '').trim().toLowerCase()
}

/** Deeper bodies are rejected because object traversals are recursive. Upstream's limit is 10,000. */
const nestingMax = 1000
const openingBrace = 0x7b
const utf8 = new TextDecoder()
const encoder = new TextEncoder()

/**
 * Parses untrusted JSON.
 * @throws SyntaxError if it is malformed or nested too deeply
 */
export function parseJson(bytes: Uint8Array): unknown {
  return parseJsonBytes(bytes, false).value
}

function parseJsonBytes(bytes: Uint8Array, wantsDuplicates: boolean): Parsed {
  if (isNestedDeeper(bytes, nestingMax)) throw new SyntaxError('exceeded max depth')
  const text = utf8.decode(bytes)
  const hasFloats = mayContainFloat(text)
  const value = hasFloats ? parseWith(text, readNumber) : parseJsonText(text)
  const duplicates =
    wantsDuplicates && hasDuplicateFields(bytes, value)
      ? findDuplicateFields(text).map(duplicateFieldText)
      : []
  return { value, duplicates, hasFloats }
}

function duplicateFieldText(path: string): string {
  return `duplicate field ${JSON.stringify(path)}`
}

/** JSON.parse turns `1.0` into 1, so this check decodes a second copy that preserves such literals. */
function rejectFloatsAsIntegers(bytes: Uint8Array, expected: ExpectedKind): void {
  const read = (literal: string) => (/[.eE]/.test(literal) ? new FloatLiteral(literal) : readNumber(literal))
  decodeObject(parseWith(utf8.decode(bytes), read), expected)
}

/** Go's decoder reports unknown and duplicate fields in document order. */
function inDocumentOrder(bytes: Uint8Array, unknownFields: readonly string[]): readonly string[] {
  const unknown = new Set(unknownFields)
  return findDuplicateFields(utf8.decode(bytes), unknown).flatMap((path) =>
    unknown.has(path) ? unknownFieldTexts([path]) : duplicateFieldText(path),
  )
}

/** kubectl sends JSON as YAML, and the JSON parser is 30 times faster. Returns undefined for other YAML. */
function parseJsonInYaml(bytes: Uint8Array, wantsDuplicates: boolean): Parsed | undefined {
  if (bytes[0] !== openingBrace) return undefined
  try {
    return parseJsonBytes(bytes, wantsDuplicates)
  } catch {
    return undefined
  }
}

/** Whether a body is parsed as JSON regardless of its media type. */
export function isJson(bytes: Uint8Array): boolean {
  return parseJsonInYaml(bytes, false) !== undefined
}

function unrecognized(expected: GroupVersionKind, cause: string): Error {
  return badRequest(`the object provided is unrecognized (must be of type ${expected.kind}): ${cause}`)
}

function parseText(
  bytes: Uint8Array,
  mediaType: string,
  expected: GroupVersionKind,
  wantsDuplicates: boolean,
): Parsed {
  try {
    if (mediaType === jsonMediaType) return parseJsonBytes(bytes, wantsDuplicates)
    return parseJsonInYaml(bytes, wantsDuplicates) ?? parseYaml(decodeTextFile(bytes), nestingMax)
  } catch (error) {
    if (error instanceof YamlError) throw unrecognized(expected, error.message)
    throw unrecognized(expected, `couldn't get version/kind; json parse error: ${messageOf(error)}`)
  }
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

/** The body's apiVersion and kind, defaulting to the expected ones. */
function gvkOf(body: { readonly [field: string]: unknown }, expected: GroupVersionKind): GroupVersionKind {
  const apiVersion = textOf(body['apiVersion'])
  const kind = textOf(body['kind']) || expected.kind
  return apiVersion === '' ? { ...expected, kind } : { kind, ...parseApiVersion(apiVersion) }
}

function checkGvk(actual: GroupVersionKind, expected: GroupVersionKind): void {
  if (expected.kind === 'DeleteOptions' && actual.kind === 'DeleteOptions') return
  if (actual.group !== expected.group || actual.version !== expected.version) {
    throw badRequest(
      `the API version in the data (${apiVersionOf(actual)}) does not match the expected API version (${apiVersionOf(expected)})`,
    )
  }
  if (actual.kind !== expected.kind)
    throw cannotBeHandled(actual, expected, `no kind "${expected.kind}" is in the body`)
}

function cannotBeHandled(actual: GroupVersionKind, expected: GroupVersionKind, cause: string): Error {
  return badRequest(
    `${actual.kind} in version ${JSON.stringify(actual.version)} cannot be handled as a ${expected.kind}: ${cause}`,
  )
}

function decodeProtobuf(bytes: Uint8Array, expected: GroupVersionKind): KubeObject {
  try {
    const envelope = openEnvelope(bytes)
    const actual = gvkOf({ apiVersion: envelope.apiVersion, kind: envelope.kind }, expected)
    checkGvk(actual, expected)
    const definition = definitionByGvk(actual)
    if (definition === undefined) {
      throw unrecognized(expected, `no protobuf message is known for ${apiVersionOf(actual)} ${actual.kind}`)
    }
    const fields = decodeApiMessage(envelope.raw, definition)
    return trusted<KubeObject>({
      apiVersion: apiVersionOf(actual),
      kind: actual.kind,
      ...withMetadata(fields, definition),
    })
  } catch (error) {
    if (error instanceof ProtobufError) throw unrecognized(expected, error.message)
    throw error
  }
}

function withMetadata(fields: Record<string, unknown>, definition: Definition): Record<string, unknown> {
  if (fields['metadata'] === undefined && definition.fields.has('metadata')) fields['metadata'] = {}
  return fields
}

/** Decodes a kind that is not in the schema table (a custom resource). Only metadata is checked. */
function decodeUntyped(body: Record<string, unknown>): readonly string[] {
  const metadata = body['metadata']
  if (metadata === undefined || metadata === null) {
    body['metadata'] = {}
    return []
  }
  if (!isObject(metadata))
    throw new FieldTypeError(
      'json: cannot unmarshal string into Go struct field .metadata of type v1.ObjectMeta',
    )
  const name = body['items'] === undefined ? objectMetaName : listMetaName
  return decodePart(metadata, schemaDefinitionOf(name), 'metadata')
}

/** The expected type of a body, including the schema for a custom resource. */
export interface ExpectedKind extends GroupVersionKind {
  readonly schema?: CrdSchema | undefined
  /** The object that the body updates; see `DecodeOptions`. */
  readonly previous?: unknown
}

interface FieldsResult {
  readonly object: KubeObject
  readonly unknownFields: readonly string[]
}

/** Prunes and defaults a custom resource. */
function normalizeCustomResource(body: KubeObject, schema: CrdSchema, unknownOfMetadata: readonly string[]) {
  const unknownFields: string[] = []
  const object = normalizeResource(body, schema, { unknownFields })
  return { object, unknownFields: [...unknownOfMetadata, ...unknownFields.sort()] }
}

function decodeObject(value: unknown, expected: ExpectedKind): FieldsResult {
  if (!isObject(value)) {
    throw unrecognized(expected, "couldn't get version/kind; json parse error: the body is not an object")
  }
  const actual = gvkOf(value, expected)
  checkGvk(actual, expected)
  const body: Record<string, unknown> = value
  const definition = definitionByGvk(actual)
  try {
    const unknownFields =
      definition === undefined
        ? decodeUntyped(body)
        : decodeFields(body, definition, { previous: expected.previous })
    if (definition !== undefined) withMetadata(body, definition)
    body['apiVersion'] = apiVersionOf(actual)
    body['kind'] = actual.kind
    const object = trusted<KubeObject>(body)
    if (expected.schema !== undefined) return normalizeCustomResource(object, expected.schema, unknownFields)
    return { object, unknownFields }
  } catch (error) {
    if (error instanceof FieldTypeError)
      throw Object.assign(cannotBeHandled(actual, expected, error.message), { cause: error })
    throw error
  }
}

/**
 * Like `decode`, but works in place on parsed JSON, such as a patch result or stored object.
 * @throws ApiError 400
 */
export function decodeValue(
  value: unknown,
  expected: ExpectedKind,
  fieldValidation: FieldValidation = 'Ignore',
): Decoded {
  const { object, unknownFields } = decodeObject(value, expected)
  return applyFieldValidation(object, expected, unknownFieldTexts(unknownFields), fieldValidation)
}

function unknownFieldTexts(paths: readonly string[]): readonly string[] {
  return paths.map((path) => `unknown field ${JSON.stringify(path)}`)
}

function applyFieldValidation(
  object: KubeObject,
  expected: GroupVersionKind,
  problems: readonly string[],
  fieldValidation: FieldValidation,
): Decoded {
  if (fieldValidation === 'Ignore' || problems.length === 0) return { object, warnings: [] }
  if (fieldValidation === 'Warn') return { object, warnings: problems }
  throw cannotBeHandled(
    { ...expected, kind: object.kind },
    expected,
    `strict decoding error: ${problems.join(', ')}`,
  )
}

/**
 * Decodes a request body.
 *
 * `expected` is the kind implied by the URL. A body without a kind defaults to it, and a body of another kind
 * is rejected. For custom resources, only the metadata is type-checked here.
 * @throws ApiError 415 for an unsupported media type; 400 for malformed input, wrong types, or unknown or
 * duplicate fields under Strict validation
 */
export function decode(
  bytes: Uint8Array,
  contentType: string,
  expected: ExpectedKind,
  fieldValidation: FieldValidation = 'Ignore',
): Decoded {
  const mediaType = mediaTypeOf(contentType) || jsonMediaType
  if (mediaType === protobufMediaType) return { object: decodeProtobuf(bytes, expected), warnings: [] }
  if (mediaType !== jsonMediaType && mediaType !== yamlMediaType) throw unsupportedMediaType(apiMediaTypes)
  const parsed = parseText(bytes, mediaType, expected, fieldValidation !== 'Ignore')
  const { object, unknownFields } = decodeObject(parsed.value, expected)
  const isTypedJson = mediaType === jsonMediaType && definitionByGvk(expected) !== undefined
  if (isTypedJson && parsed.hasFloats) rejectFloatsAsIntegers(bytes, expected)
  const problems =
    isTypedJson && parsed.duplicates.length > 0
      ? inDocumentOrder(bytes, unknownFields)
      : [...parsed.duplicates, ...unknownFieldTexts(unknownFields)]
  return applyFieldValidation(object, expected, problems, fieldValidation)
}

/**
 * Decodes a server-side apply configuration without normalizing it. It must specify apiVersion and kind.
 * Unknown fields are rejected regardless of `fieldValidation`.
 * @throws ApiError 400
 */
export function decodeIntent(
  bytes: Uint8Array,
  { schema, ...expected }: ExpectedKind,
  fieldValidation: FieldValidation,
): Decoded {
  const { value, duplicates } = parseText(bytes, yamlMediaType, expected, fieldValidation !== 'Ignore')
  if (!isObject(value) || !value['apiVersion'] || !value['kind'])
    throw badRequest(
      `an apply patch must name its type: add apiVersion: ${apiVersionOf(expected)} and kind: ${expected.kind}`,
    )
  const { object, unknownFields: found } = decodeObject(deepClone(value), expected)
  const unknownFields = [...found]
  if (schema)
    normalizeResource(object, schema, { unknownFields, withoutDefaults: true, skipsPreserved: true })
  if (unknownFields.length === 0)
    return applyFieldValidation(
      trusted({ ...value, metadata: value['metadata'] ?? {} }),
      expected,
      duplicates,
      fieldValidation,
    )
  const { apiVersion, kind, metadata } = object
  const subject = `${metadata.namespace ?? ''}/${metadata.name ?? ''}; ${apiVersion}, Kind=${kind}`
  const problems = unknownFields.sort().map((path) => `.${path}: field not declared in schema`)
  const list = problems.length === 1 ? problems.join('') : `errors:\n  ${problems.join('\n  ')}`
  throw badRequest(`failed to create typed patch object (${subject}): ${list}`)
}

function envelopeOf(value: unknown): Omit<ProtobufEnvelope, 'contentType'> {
  const body = isObject(value) ? value : {}
  const apiVersion = textOf(body['apiVersion'])
  const kind = textOf(body['kind'])
  const definition = definitionByGvk({ kind, ...parseApiVersion(apiVersion) })
  if (definition === undefined) throw notAcceptable([jsonMediaType, yamlMediaType])
  return { apiVersion, kind, raw: encodeApiMessage(body, definition) }
}

/** Encodes an object as protobuf, without the envelope. @throws ApiError 406 if the kind has no message */
export function protobufMessage(value: unknown): Uint8Array {
  return envelopeOf(value).raw
}

/** @throws ApiError 406 for an unsupported media type, or a kind that has no protobuf message */
export function encode(value: unknown, mediaType: string): Uint8Array {
  switch (mediaTypeOf(mediaType)) {
    case jsonMediaType:
      return encoder.encode(`${stringifyJson(value)}\n`)
    case yamlMediaType:
      return encoder.encode(formatYaml(value))
    case protobufMediaType:
      return sealEnvelope(envelopeOf(value))
    default:
      throw notAcceptable(apiMediaTypes)
  }
}
