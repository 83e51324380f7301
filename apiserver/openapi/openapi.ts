/**
 * Serves OpenAPI. Documents are built lazily and cached as bytes.
 *
 * v3 has an index and one document per group version. Hashes are computed from a document's inputs, so
 * serving the index builds no documents. A document is rebuilt only when its kinds change. Aggregated APIs
 * appear in the index but serve their own documents.
 *
 * v2 is a single document, in JSON or gnostic protobuf. It is assembled from fragments: one for all built-in
 * kinds, one per custom kind and one per aggregated API.
 */
import type { Features } from '../../lib/api/features.ts'
import { stringifyJson } from '../../lib/api/meta/json-text.ts'
import { listMetaName, objectMetaName } from '../../lib/api/meta/schema.ts'
import { notAcceptable } from '../../lib/api/meta/status.ts'
import type { Kind } from '../../lib/api/kind.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { concatBytes } from '../../lib/platform/async/read-all.ts'
import type { Aggregator } from '../aggregation/aggregator.ts'
import type { RemoteOpenApi } from '../aggregation/remote-api.ts'
import { type ServedVersion, servedGroups } from '../discovery/groups.ts'
import { versionInfoOf } from '../endpoints/version.ts'
import type { KindRegistry } from '../kind-registry.ts'
import { parseAccept } from '../pipeline/negotiation.ts'
import { customSchemas } from './custom-schemas.ts'
import type { Descriptions } from './descriptions.ts'
import { type DocumentV2, encodeDocument } from './protobuf-v2.ts'
import { openApiPathsOf, rootPath } from './paths.ts'
import { listDefinition, type SchemaDialect, schemasOf } from './schemas.ts'

const encoder = new TextEncoder()
const v3Prefix = '#/components/schemas/'
const v2Dialect = { refPrefix: '#/definitions/', version: 2 } as const
const protobufV2Type = 'application/com.github.proto-openapi.spec.v2@v1.0+protobuf'
/**
 * The requested type is not a valid media type, so the response uses this spelling, as kube-apiserver does.
 */
const protobufV2ResponseType = 'application/com.github.proto-openapi.spec.v2.v1.0+protobuf'
const protobufTypes = new Set([protobufV2Type, protobufV2ResponseType])
/** Definitions referenced by every custom resource. */
const metaDefinitions = [objectMetaName, listMetaName]
const jsonRanges = new Set(['application/json', 'application/*', '*/*'])

interface Part {
  readonly group: string
  readonly served: ServedVersion
  readonly path: string
  readonly hash: string
}

/** A piece of the v2 document. */
interface Fragment {
  /** The members of `paths` and `definitions`, without their braces. */
  readonly paths: string
  readonly definitions: string
  readonly protobuf: Uint8Array
  /** The keys of its paths and definitions. */
  readonly names: readonly string[]
}

interface Info {
  readonly title: string
  readonly version: string
}

interface Sources {
  readonly features: Features
  readonly kinds: KindRegistry
  readonly aggregator: Pick<Aggregator, 'discovered' | 'openApiV2'>
}

export class OpenApi {
  readonly #crypto: Pick<Crypto, 'digest'>
  readonly #info: Info
  readonly #kinds: KindRegistry
  readonly #aggregator: Sources['aggregator']
  readonly #dialect: SchemaDialect
  /** Keyed by path. The hash detects stale entries. */
  readonly #documents = new Map<string, { readonly hash: string; readonly body: Uint8Array }>()
  readonly #fragments = new WeakMap<Kind, Fragment>()
  #builtIn: Fragment | undefined
  #parts: readonly Part[] = []
  #version = 0

  constructor(
    crypto: Pick<Crypto, 'digest'>,
    { features, kinds, aggregator }: Sources,
    descriptions?: Descriptions,
  ) {
    this.#info = { title: 'Kubernetes', version: versionInfoOf(features).gitVersion }
    this.#dialect = { refPrefix: v3Prefix, version: 3, ...(descriptions ? { descriptions } : {}) }
    this.#kinds = kinds
    this.#aggregator = aggregator
    this.#crypto = crypto
  }

  /** Returns undefined if the path is not an OpenAPI endpoint. @throws ApiError 406 */
  async serve(
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<HttpResponse | undefined> {
    if (path === '/openapi/v2') return this.#v2(headers, await this.#aggregator.openApiV2(signal))
    if (path === '/openapi/v3' || path === '/openapi/v3/') return this.#index()
    if (!path.startsWith('/openapi/v3/')) return undefined
    const wanted = path.slice('/openapi/v3'.length)
    const part = this.#all().find((candidate) => candidate.path === wanted)
    return part && this.#v3(part, headers)
  }

  #all(): readonly Part[] {
    if (this.#version === this.#kinds.version) return this.#parts
    this.#version = this.#kinds.version
    this.#parts = servedGroups(this.#kinds.all()).flatMap(({ group, versions }) =>
      versions.map((served) => {
        const names = served.kinds.map(nameOf).join(',')
        const hash = this.#digest(`${this.#info.version} ${group}/${served.version} ${names}`)
        return { group, served, path: rootPath(group, served.version), hash }
      }),
    )
    for (const key of this.#documents.keys())
      if (key.startsWith('/apis/') && !this.#parts.some(({ path }) => path === key))
        this.#documents.delete(key)
    return this.#parts
  }

  #digest(text: string): string {
    return Buffer.from(this.#crypto.digest(text)).toString('hex').toUpperCase()
  }

  #index(): HttpResponse {
    const paths = Object.fromEntries(
      this.#all().map(({ path, hash }) => [
        path.slice(1),
        { serverRelativeURL: `/openapi/v3${path}?hash=${hash}` },
      ]),
    )
    for (const { api } of this.#aggregator.discovered().filter(({ resources }) => resources)) {
      const path = rootPath(api.group, api.version)
      paths[path.slice(1)] = { serverRelativeURL: `/openapi/v3${path}` }
    }
    return json(encoder.encode(JSON.stringify({ paths })), {})
  }

  #v3(part: Part, headers: Readonly<Record<string, string>>): HttpResponse {
    requireJson(headers)
    const etag = `"${part.hash}"`
    if (headers['if-none-match'] === etag) return { status: 304, headers: { etag } }
    const body = this.#document(part.path, part.hash, () =>
      encoder.encode(
        stringifyJson({
          openapi: '3.0.0',
          info: this.#info,
          paths: openApiPathsOf(part.served.kinds, this.#dialect),
          components: { schemas: definitionsOf(part.served.kinds, this.#dialect) },
        }),
      ),
    )
    return json(body, { etag, 'cache-control': 'public, immutable', vary: 'Accept' })
  }

  #v2(headers: Readonly<Record<string, string>>, remotes: readonly RemoteOpenApi[]): HttpResponse {
    const range = parseAccept(headers['accept']).find(
      ({ type }) => jsonRanges.has(type) || protobufTypes.has(type),
    )
    if (!range) throw notAcceptable(['application/json', protobufV2Type])
    const isProtobuf = protobufTypes.has(range.type)
    const hashes = [...this.#all().map((part) => part.hash), JSON.stringify(remotes)]
    const hash = this.#digest(hashes.join(isProtobuf ? ' ' : ','))
    const etag = `"${hash}"`
    if (headers['if-none-match'] === etag) return { status: 304, headers: { etag, vary: 'Accept' } }
    if (isProtobuf) {
      // The fragments can be concatenated, because protobuf decoders merge repeated occurrences of a field.
      const body = this.#document('/openapi/v2 protobuf', hash, () =>
        concatBytes(this.#allFragments(remotes).map(({ protobuf }) => protobuf)),
      )
      return { status: 200, headers: { etag, vary: 'Accept', 'content-type': protobufV2ResponseType }, body }
    }
    const body = this.#document('/openapi/v2', hash, () => this.#jsonV2(remotes))
    return json(body, { etag, vary: 'Accept' })
  }

  #jsonV2(remotes: readonly RemoteOpenApi[]): Uint8Array {
    const fragments = this.#allFragments(remotes)
    const paths = fragments.flatMap((fragment) => fragment.paths || []).join(',')
    const definitions = fragments.flatMap((fragment) => fragment.definitions || []).join(',')
    const head = JSON.stringify({ swagger: '2.0', info: this.#info }).slice(0, -1)
    return encoder.encode(`${head},"paths":{${paths}},"definitions":{${definitions}}}`)
  }

  /** Returns the v2 fragments. On a name collision, the earlier fragment wins. */
  #allFragments(remotes: readonly RemoteOpenApi[]): readonly Fragment[] {
    const kinds = this.#kinds.all()
    this.#builtIn ??= fragmentOf(
      kinds.filter(({ schema }) => schema === undefined),
      { ...this.#dialect, ...v2Dialect },
      this.#info,
    )
    const custom = kinds.filter(({ schema }) => schema !== undefined)
    const fragments = [this.#builtIn, ...custom.map((kind) => this.#fragment(kind))]
    for (const { paths, definitions } of remotes) {
      const taken = new Set(fragments.flatMap(({ names }) => names))
      fragments.push(
        encodeFragment({ paths: without(paths, taken), definitions: without(definitions, taken) }),
      )
    }
    return fragments
  }

  #fragment(kind: Kind): Fragment {
    const known = this.#fragments.get(kind)
    if (known) return known
    const fragment = fragmentOf([kind], v2Dialect)
    this.#fragments.set(kind, fragment)
    return fragment
  }

  #document(key: string, hash: string, make: () => Uint8Array): Uint8Array {
    const known = this.#documents.get(key)
    if (known?.hash === hash) return known.body
    const body = make()
    this.#documents.set(key, { hash, body })
    return body
  }
}

/** Identifies a kind and its schema for hashing. */
function nameOf(kind: Kind): string {
  return `${kind.resource}:${kind.verbs.join('+')}${kind.schemaRevision ?? ''}`
}

function fragmentOf(kinds: readonly Kind[], dialect: SchemaDialect, info?: Info): Fragment {
  const paths = openApiPathsOf(kinds, dialect)
  const definitions = info ? definitionsOf(kinds, dialect) : ownDefinitions(kinds, dialect)
  return encodeFragment({ ...(info ? { info } : {}), paths, definitions })
}

function without<T>(members: Readonly<Record<string, T>>, names: ReadonlySet<string>): Record<string, T> {
  return Object.fromEntries(Object.entries(members).filter(([name]) => !names.has(name)))
}

function encodeFragment(document: DocumentV2): Fragment {
  const { paths, definitions } = document
  return {
    names: [...Object.keys(paths), ...Object.keys(definitions)],
    paths: JSON.stringify(paths).slice(1, -1),
    definitions: stringifyJson(definitions).slice(1, -1),
    protobuf: encodeDocument(document),
  }
}

/** Returns the definitions of custom kinds, without the built-in types that they reference. */
function ownDefinitions(kinds: readonly Kind[], dialect: SchemaDialect) {
  return Object.fromEntries(kinds.flatMap((kind) => Object.entries(customSchemas(kind, dialect))))
}

/** Returns the definitions of the kinds and of all types that they reference. */
function definitionsOf(kinds: readonly Kind[], dialect: SchemaDialect) {
  const custom = kinds.filter(({ schema }) => schema !== undefined)
  const roots = kinds
    .filter(({ schema }) => schema === undefined)
    .flatMap((kind) => {
      const list = listDefinition(kind)
      return list === undefined ? [kind.definition] : [kind.definition, list]
    })
  const shared = custom.length > 0 ? metaDefinitions : []
  return { ...schemasOf([...roots, ...shared], dialect), ...ownDefinitions(custom, dialect) }
}

function requireJson(headers: Readonly<Record<string, string>>): void {
  if (!parseAccept(headers['accept']).some((range) => jsonRanges.has(range.type)))
    throw notAcceptable(['application/json'])
}

function json(body: Uint8Array, headers: HttpResponse['headers']): HttpResponse {
  return { status: 200, headers: { ...headers, 'content-type': 'application/json' }, body }
}
