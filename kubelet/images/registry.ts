/**
 * The pulling half of the OCI distribution protocol: manifests, lists of them, blobs, mirrors, tokens.
 *
 * A registry is asked over https, a loopback one over http. Mirrors of a registry are tried first, in
 * order; the error of the last one asked is told, with every place that was tried.
 * Source: OCI distribution-spec "Pull"; Docker token authentication.
 */
import { messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import { sleep, withDeadline } from '../../platform/clock.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Files } from '../../platform/files.ts'
import type { HttpClient, HttpClientResponse, Network } from '../../platform/network.ts'
import { ImageError, type RegistryCredentials } from './image-service.ts'
import { digestOf, type LayerArchive } from './blob.ts'
import { downloadLayer } from './layer-download.ts'
import { joined } from './layers.ts'
import { type Descriptor, mediaTypes, parseManifest, pickPlatform } from './manifest.ts'
import type { ImageReference } from './reference.ts'

export interface RegistryOptions {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly files: Files
  readonly network: Network
  /** `amd64`, as images name it. */
  readonly architecture: string
  /** Registry → places to ask instead, `https://mirror.example[:port]`; `*` stands for every registry. */
  readonly mirrors: Readonly<Record<string, readonly string[]>>
  /** PEM of authorities that are trusted beside the machine's. */
  readonly certificateAuthority: string | undefined
}

export interface FetchedImage {
  readonly manifestDigest: string
  readonly config: Uint8Array
  readonly layers: readonly LayerArchive[]
}

export interface FetchOptions {
  readonly credentials?: RegistryCredentials | undefined
  readonly signal: AbortSignal
  readonly hasLayer: (digest: string) => boolean
  /** Where a layer's archive is kept until it is unpacked; what is there already is not fetched again. */
  readonly archivePath: (digest: string) => string
}

export interface Registry {
  /** @throws ImageError, NetworkError */
  fetch(reference: ImageReference, options: FetchOptions): Promise<FetchedImage>
}

/** Names of images that only ever come by `skedia image load` or at set-up. */
export const localRegistry = 'skedia.local'
const documentBytesMax = 4 * 1024 * 1024
const requestTimeoutMs = 30_000
const layersAtOnce = 3
const redirectsMax = 5
const busyTriesMax = 6
const busyWaitMs = 1000
const busyWaitMaxMs = 60_000

const machineAuthorities = '/etc/ssl/certs/ca-certificates.crt'

/** A puller. Opens no connection before `fetch`. */
export function createRegistry(options: RegistryOptions): Registry {
  return {
    fetch: async (reference, fetchOptions) => {
      const places = placesOf(reference, options.mirrors)
      const failures: string[] = []
      for (const place of places) {
        const session = new Session(options, place, reference, fetchOptions)
        try {
          return await session.fetch()
        } catch (error) {
          if (fetchOptions.signal.aborted) throw error
          failures.push(`${place}: ${messageOf(error)}`)
          if (error instanceof ImageError && error.reason !== 'ErrImagePull') throw error
        } finally {
          session.close()
        }
      }
      throw new ImageError('ErrImagePull', failureText(reference, failures))
    },
  }
}

function failureText(reference: ImageReference, failures: readonly string[]): string {
  if (reference.registry === localRegistry && failures.length === 0) {
    return `it is not on this node, and ${localRegistry} is no registry: bring it with "skedia image load <archive>"`
  }
  return `${failures.join('; ')}; check the name, bring it with "skedia image load <archive>" or "skedia image import <name>", or name a mirror`
}

/** Base addresses to ask, the registry itself last. */
export function placesOf(reference: ImageReference, mirrors: RegistryOptions['mirrors']): readonly string[] {
  const { registry } = reference
  const asked = [...(mirrors[registry] ?? []), ...(mirrors['*'] ?? [])]
  const tried = asked.map((place) => place.replace(/\/$/, ''))
  if (registry === localRegistry) return tried
  if (registry === 'docker.io') return [...tried, 'https://registry-1.docker.io']
  return [...tried, `${isLoopback(registry) ? 'http' : 'https'}://${registry}`]
}

function isLoopback(registry: string): boolean {
  const host = registry.replace(/:\d+$/, '')
  return host === 'localhost' || host.endsWith('.localhost') || host.startsWith('127.') || host === '[::1]'
}

/** One image from one place. */
class Session {
  readonly #options: RegistryOptions
  readonly #place: string
  readonly #reference: ImageReference
  readonly #fetch: FetchOptions
  readonly #client: HttpClient
  #authorization: string | undefined

  constructor(options: RegistryOptions, place: string, reference: ImageReference, fetch: FetchOptions) {
    this.#options = options
    this.#place = place
    this.#reference = reference
    this.#fetch = fetch
    const usual = options.files.exists(machineAuthorities)
      ? options.files.readText(machineAuthorities)
      : undefined
    const authorities = [options.certificateAuthority, usual].filter((text) => text !== undefined)
    const tls = authorities.length === 0 ? undefined : { certificateAuthority: authorities.join('\n') }
    this.#client = options.network.httpClient({ tls, connectTimeoutMs: 10_000 })
  }

  close(): void {
    this.#client.close()
  }

  async fetch(): Promise<FetchedImage> {
    let { bytes, digest } = await this.#manifest(this.#reference.digest ?? this.#reference.tag ?? 'latest')
    let manifest = parseManifest(bytes)
    if (manifest.kind === 'index') {
      const { architecture } = this.#options
      const entry = pickPlatform(manifest.manifests, architecture)
      if (entry === undefined) {
        const found = manifest.manifests
          .map((one) => `${one.platform?.os}/${one.platform?.architecture}`)
          .join(', ')
        throw new ImageError(
          'ErrImagePull',
          `no match for platform linux/${architecture} in manifest: it has ${found}`,
        )
      }
      const listDigest = digest
      ;({ bytes } = await this.#manifest(entry.digest))
      digest = listDigest
      manifest = parseManifest(bytes)
    }
    if (manifest.kind === 'index')
      throw new ImageError('ErrImagePull', 'an image index inside an image index is not supported')
    const config = await this.#document(`blobs/${manifest.config.digest}`, manifest.config.digest)
    return { manifestDigest: digest, config, layers: await this.#layers(manifest.layers) }
  }

  async #manifest(tagOrDigest: string): Promise<{ bytes: Uint8Array; digest: string }> {
    const accept = [
      mediaTypes.ociManifest,
      mediaTypes.ociIndex,
      mediaTypes.dockerManifest,
      mediaTypes.dockerList,
    ].join(', ')
    const expected = tagOrDigest.startsWith('sha256:') ? tagOrDigest : undefined
    const bytes = await this.#document(`manifests/${tagOrDigest}`, expected, accept)
    return { bytes, digest: digestOf(this.#options.crypto, bytes) }
  }

  /** A small document, checked against its digest where one is expected. */
  async #document(path: string, expected: string | undefined, accept = '*/*'): Promise<Uint8Array> {
    return await withDeadline(
      {
        clock: this.#options.clock,
        timeoutMs: requestTimeoutMs,
        attempted: `GET ${path} of ${this.#place}`,
        parent: this.#fetch.signal,
      },
      async (signal) => {
        const response = await this.#get(path, accept, signal)
        const bytes = await readAll(response, documentBytesMax)
        const found = digestOf(this.#options.crypto, bytes)
        if (expected !== undefined && found !== expected) {
          throw new ImageError(
            'ErrImagePull',
            `${path} has the digest ${found}: the registry or what lies between has damaged it`,
          )
        }
        return bytes
      },
    )
  }

  /** A few at a time, each digest once. */
  async #layers(wanted: readonly Descriptor[]): Promise<readonly LayerArchive[]> {
    const missing = [...new Map(wanted.map((layer) => [layer.digest, layer])).values()].filter(
      (layer) => !this.#fetch.hasLayer(layer.digest),
    )
    const fetched = new Set(missing.map((layer) => layer.digest))
    const worker = async () => {
      for (let layer = missing.shift(); layer !== undefined; layer = missing.shift()) await this.#layer(layer)
    }
    await Promise.all(Array.from({ length: layersAtOnce }, worker))
    return wanted.map(({ digest, size }) => ({
      digest,
      path: fetched.has(digest) ? this.#fetch.archivePath(digest) : '',
      sizeBytes: size,
    }))
  }

  async #layer({ digest, size }: Descriptor): Promise<void> {
    const { clock, files } = this.#options
    await downloadLayer({
      clock,
      files,
      path: this.#fetch.archivePath(digest),
      sizeBytes: size,
      signal: this.#fetch.signal,
      get: (position, signal) => this.#get(`blobs/${digest}`, '*/*', signal, position),
    })
  }

  /**
   * Follows redirects (without the token: it is the registry's alone), answers a challenge, also when a token
   * has run out on the way, and waits where the registry is busy. The answer's status is 200 or, for the
   * bytes from `position` on, 206.
   */
  async #get(path: string, accept: string, signal: AbortSignal, position = 0): Promise<HttpClientResponse> {
    const mirrored = this.#place.endsWith('/v2') ? this.#place : `${this.#place}/v2`
    const start = `${mirrored}/${this.#reference.repository}/${path}`
    let url = start
    let hasNewToken = false
    let redirects = 0
    for (let busyTries = 0; ; ) {
      const isOwn = url === start
      const response = await this.#client.request({
        method: 'GET',
        url,
        headers: {
          accept,
          'user-agent': 'skedia',
          ...(position > 0 ? { range: `bytes=${position}-` } : {}),
          ...(isOwn && this.#authorization !== undefined ? { authorization: this.#authorization } : {}),
        },
        signal,
      })
      const { status, headers } = response
      if (status === 200 || (status === 206 && position > 0)) return response
      const body = new TextDecoder().decode(await readAll(response, 65_536))
      const challenge = headers['www-authenticate']
      if (status >= 300 && status < 400 && headers.location !== undefined && redirects < redirectsMax) {
        redirects += 1
        url = new URL(headers.location, url).toString()
      } else if (status === 401 && challenge !== undefined && isOwn && !hasNewToken) {
        hasNewToken = true
        this.#authorization = await this.#authorize(challenge, signal)
      } else if (isPassing(status) && busyTries < busyTriesMax) {
        await sleep(this.#options.clock, this.#waitMs(headers['retry-after'], busyTries), signal)
        busyTries += 1
        url = start
      } else throw new ImageError('ErrImagePull', statusText(status, path, body))
    }
  }

  /** What the registry asks for, in seconds or as a date, else longer each time. */
  #waitMs(header: string | undefined, tries: number): number {
    const nowMs = this.#options.clock.wallMs()
    const seconds = Number(header || Number.NaN)
    const askedMs = Number.isNaN(seconds) ? Date.parse(header ?? '') - nowMs : seconds * 1000
    return Math.min(busyWaitMaxMs, Number.isNaN(askedMs) ? busyWaitMs * 2 ** tries : Math.max(0, askedMs))
  }

  async #authorize(challenge: string, signal: AbortSignal): Promise<string> {
    const { credentials } = this.#fetch
    const basic = credentials && `Basic ${btoa(`${credentials.username}:${credentials.password}`)}`
    if (/^basic/i.test(challenge)) {
      if (basic === undefined)
        throw new ImageError('ErrImagePull', 'the registry asks for a login: name one in imagePullSecrets')
      return basic
    }
    const parameters = new Map(
      [...challenge.matchAll(/(\w+)="([^"]*)"/g)].map((match) => [match[1] ?? '', match[2] ?? '']),
    )
    const realm = parameters.get('realm')
    if (realm === undefined)
      throw new ImageError('ErrImagePull', `the registry's challenge names no realm: ${challenge}`)
    const url = new URL(realm)
    url.searchParams.set('service', parameters.get('service') ?? '')
    url.searchParams.set('scope', parameters.get('scope') ?? `repository:${this.#reference.repository}:pull`)
    const response = await this.#client.request({
      method: 'GET',
      url: url.toString(),
      headers: basic === undefined ? {} : { authorization: basic },
      signal,
    })
    const body = new TextDecoder().decode(await readAll(response, 65_536))
    const [, token] = /"(?:access_)?token"\s*:\s*"([^"]+)"/.exec(body) ?? []
    if (response.status !== 200 || token === undefined) {
      throw new ImageError(
        'ErrImagePull',
        `the token service ${realm} answered ${response.status}: pull access denied, repository does not exist or may require authorization`,
      )
    }
    return `Bearer ${token}`
  }
}

/** Whether asking again later may help. */
function isPassing(status: number): boolean {
  return status === 408 || status === 429 || status === 502 || status === 503 || status === 504
}

function statusText(status: number, path: string, body: string): string {
  const [, message] = /"message"\s*:\s*"([^"]*)"/.exec(body) ?? []
  const reason =
    { 404: 'not found', 401: 'authorization failed', 403: 'access denied', 429: 'too many requests' }[
      status
    ] ?? 'unexpected status'
  return `${path}: ${reason} (HTTP ${status}${message === undefined ? '' : `, ${message}`})`
}

async function readAll(response: HttpClientResponse, sizeMax: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for (let chunk = await response.body.read(); chunk !== undefined; chunk = await response.body.read()) {
    sizeBytes += chunk.length
    if (sizeBytes > sizeMax) {
      response.body.cancel()
      throw new ImageError('ErrImagePull', `a document of the registry is larger than ${sizeMax} bytes`)
    }
    chunks.push(chunk)
  }
  return joined(chunks)
}
