/**
 * A pull client for the OCI distribution protocol.
 *
 * Mirrors are tried in order, then the registry itself; the error lists every endpoint's failure. Registries
 * use HTTPS, except on loopback and, as a fallback, at the host gateway. A node has its own loopback, so the
 * host's is tried after it. A registry on loopback that refuses plain HTTP is asked again with TLS.
 * Source: OCI distribution-spec "Pull"; Docker token authentication.
 */
import { isObject } from '../../lib/api/meta/json.ts'
import { codeOf, messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { sleep, withDeadline } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { HttpClientResponse } from '../../lib/platform/network.ts'
import { readAll, readAllText } from '../../lib/platform/async/read-all.ts'
import { ImageError, type RegistryCredentials } from './image-service.ts'
import { blobDigestOf, type LayerArchive } from './blob.ts'
import { parseChallenges } from './challenges.ts'
import { credentialsInConfig } from './credentials.ts'
import { downloadLayer } from './layer-download.ts'
import { type Descriptor, imageMediaTypes, parseImageManifest, pickPlatform } from './manifest.ts'
import { isLoopbackHost } from './proxy-rules.ts'
import { formatReference, type ImageReference } from './reference.ts'
import { createRegistryClient, type RegistryClient, type RegistryClientOptions } from './registry-client.ts'
import { toBase64 } from '../../lib/platform/encoding/base64.ts'

export interface RegistryOptions extends RegistryClientOptions {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly log: Pick<Log, 'warn'>
  /** The OCI name, such as `amd64`. */
  readonly architecture: string
  /** Mirror URLs by registry. `*` matches every registry. */
  readonly mirrors: Readonly<Record<string, readonly string[]>>
  /** Docker `config.json` files, for a pull without credentials. They need not exist. */
  readonly loginFiles?: readonly string[] | undefined
}

export interface FetchedImage {
  readonly manifestDigest: string
  readonly config: Uint8Array
  readonly layers: readonly LayerArchive[]
}

export interface FetchOptions {
  readonly credentials?: RegistryCredentials | undefined
  readonly signal: AbortSignal
  /** The manifest digests of the local copy of the image. */
  readonly localDigests?: readonly string[] | undefined
  /** Stores a layer. If it is missing, `download` is called to start or resume its download to a path. */
  readonly storeLayer: (digest: string, download: (path: string) => Promise<void>) => Promise<void>
}

export interface ImageRegistry {
  /** Returns undefined if the local copy is up to date. @throws ImageError */
  fetch(reference: ImageReference, options: FetchOptions): Promise<FetchedImage | undefined>
}

/** The pseudo-registry of images that are built in or added by `skedia image load`. */
export const localRegistry = 'skedia.local'
const hostName = 'host.skedia.internal'
const documentBytesMax = 4 * 1024 * 1024
const errorPageBytesMax = 65_536
const requestTimeoutMs = 30_000
const redirectsMax = 5
const busyTriesMax = 6
const busyWaitMs = 1000
const busyWaitMaxMs = 60_000

/** Keeps retries within `requestTimeoutMs`, so that the error is the registry's and not a timeout. */
const documentRetryBudgetMs = 20_000
const manifestTypes = [
  imageMediaTypes.ociManifest,
  imageMediaTypes.ociIndex,
  imageMediaTypes.dockerManifest,
  imageMediaTypes.dockerList,
].join(', ')

interface RegistryRequest {
  readonly method?: 'GET' | 'HEAD'
  readonly accept: string
  /** The start of a byte range. */
  readonly position?: number
  readonly retryBudgetMs?: number
  readonly signal: AbortSignal
}

/** Connections are opened only by `fetch`. */
export function createRegistry(options: RegistryOptions): ImageRegistry {
  const client = createRegistryClient(options)
  return {
    fetch: async (reference, fetchOptions) => {
      const credentials = fetchOptions.credentials ?? nodeCredentials(options, reference)
      const failures: string[] = []
      let isRefusedByAll = true
      const own = endpointsOf(reference, { ...options, mirrors: {} })
      for (const endpoint of endpointsOf(reference, options)) {
        const isMirror = !own.includes(endpoint)
        const pull = (url: string, isUnverified: boolean) =>
          new Session({ ...options, client, isMirror, isUnverified }, url, reference, {
            ...fetchOptions,
            credentials,
          }).fetch()
        try {
          return await pull(endpoint, false).catch((error: unknown) => {
            if (!mayNeedTls(endpoint, error, options)) throw error
            // As in containerd, any certificate is accepted where plain HTTP would have been.
            return pull(endpoint.replace('http:', 'https:'), true).catch((second: unknown) => {
              if (second instanceof ImageError || fetchOptions.signal.aborted) throw second
              throw new Error(`${messageOf(error)}, and with TLS: ${messageOf(second)}`, { cause: second })
            })
          })
        } catch (error) {
          if (fetchOptions.signal.aborted) throw error
          const failure = `${endpoint}: ${messageOf(error)}`
          const isRefused = codeOf(error) === 'ECONNREFUSED'
          failures.push(failure)
          isRefusedByAll &&= isRefused
          if (error instanceof ImageError && error.reason !== 'ErrImagePull') throw error
          // A mirror on loopback is tried on the node first, and then on the host. A refusal of the first
          // attempt is expected, and is not logged.
          const isProbe = onHost(endpoint, options.hostLoopback) !== endpoint && isRefused
          if (isMirror && !isProbe)
            options.log.warn('a registry mirror failed', {
              image: formatReference(reference),
              error: failure,
            })
        }
      }
      throw new ImageError('ErrImagePull', failureText(reference, failures, isRefusedByAll))
    },
  }
}

/** A TLS server responds to plain HTTP with status 400, or by closing the connection. */
function mayNeedTls(endpoint: string, error: unknown, { hostLoopback }: RegistryOptions): boolean {
  const { protocol, hostname } = new URL(endpoint)
  const isLocal = isLoopbackHost(hostname) || hostname === hostName || hostname === hostLoopback
  const isRejected = error instanceof ImageError ? error.httpStatus === 400 : codeOf(error) === 'ECONNRESET'
  return protocol === 'http:' && isLocal && isRejected
}

/** @throws ImageError if a file is malformed */
function nodeCredentials(
  { files, loginFiles = [] }: RegistryOptions,
  reference: ImageReference,
): RegistryCredentials | undefined {
  return loginFiles.flatMap((path) => {
    try {
      return files.exists(path) ? credentialsInConfig(reference, files.readText(path)) : []
    } catch {
      // The parser's message is left out, because it would quote the file, which holds passwords.
      throw new ImageError('ErrImagePull', `cannot read ${path} as a Docker config.json`)
    }
  })[0]
}

function failureText(
  { registry }: ImageReference,
  failures: readonly string[],
  isRefusedByAll: boolean,
): string {
  if (registry === localRegistry && failures.length === 0) {
    return `the image is not on this node, and ${localRegistry} images cannot be pulled: add it with "skedia image load <archive>"`
  }
  const advice =
    isLoopbackHost(registry.replace(/:\d+$/, '')) && isRefusedByAll
      ? `start a registry on the host's ${registry}, or set --registry-mirror`
      : 'check the name, add the image with "skedia image load <archive>" or "skedia image import <name>", or set --registry-mirror'
  return `${failures.join('; ')}; ${advice}`
}

/** The base URLs to try: mirrors first, then the registry. */
export function endpointsOf(
  { registry }: ImageReference,
  { mirrors, hostGateway, hostLoopback }: Pick<RegistryOptions, 'mirrors' | 'hostGateway' | 'hostLoopback'>,
): readonly string[] {
  const own = (): readonly string[] => {
    if (registry === localRegistry) return []
    if (registry === 'docker.io') return ['https://registry-1.docker.io']
    const hostname = registry.replace(/:\d+$/, '')
    if (hostname === hostGateway) return [`https://${registry}`, `http://${registry}`]
    return [`${isLoopbackHost(hostname) || hostname === hostName ? 'http' : 'https'}://${registry}`]
  }
  const configured = [...(mirrors[registry] ?? []), ...(mirrors['*'] ?? [])]
  const all = [...configured, ...own()].flatMap((url) => [
    ...(hostLoopback && new URL(url).hostname === hostName ? [] : [url]),
    onHost(url, hostLoopback),
  ])
  return [...new Set(all.map((url) => url.replace(/\/$/, '')))]
}

/**
 * Rewrites a loopback URL to the host's loopback address. A verified HTTPS URL stays unchanged, because the
 * certificate must match its host name.
 */
function onHost(text: string, hostLoopback: string | undefined, isUnverified = false): string {
  const url = new URL(text)
  const isLocal = isLoopbackHost(url.hostname) || url.hostname === hostName
  if (hostLoopback === undefined || !isLocal || (url.protocol !== 'http:' && !isUnverified)) return text
  url.hostname = hostLoopback
  return url.href
}

interface SessionOptions extends RegistryOptions {
  readonly client: RegistryClient
  readonly isMirror: boolean
  /** Accepts any certificate, but only from servers on the loopback. */
  readonly isUnverified: boolean
}

/** Pulls one image from one endpoint. */
class Session {
  readonly #options: SessionOptions
  readonly #endpoint: string
  readonly #reference: ImageReference
  readonly #fetch: FetchOptions
  /** Authorization headers by origin. */
  readonly #authorizations = new Map<string, string>()

  constructor(options: SessionOptions, endpoint: string, reference: ImageReference, fetch: FetchOptions) {
    this.#options = options
    this.#endpoint = endpoint
    this.#reference = reference
    this.#fetch = fetch
  }

  async fetch(): Promise<FetchedImage | undefined> {
    const tagOrDigest = this.#reference.digest ?? this.#reference.tag ?? 'latest'
    if (await this.#isUpToDate(tagOrDigest)) return undefined
    const { bytes, digest } = await this.#manifest(tagOrDigest)
    let manifest = parseImageManifest(bytes)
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
      manifest = parseImageManifest((await this.#manifest(entry.digest)).bytes)
    }
    if (manifest.kind === 'index')
      throw new ImageError('ErrImagePull', 'an image index inside an image index is not supported')
    const config = await this.#document(`blobs/${manifest.config.digest}`, manifest.config.digest)
    return { manifestDigest: digest, config, layers: await this.#layers(manifest.layers) }
  }

  /** Uses HEAD, which does not count against Docker Hub's pull limit. */
  async #isUpToDate(tagOrDigest: string): Promise<boolean> {
    const { localDigests = [] } = this.#fetch
    if (localDigests.length === 0) return false
    const path = `manifests/${tagOrDigest}`
    try {
      return await this.#withDeadline(`HEAD ${path}`, async (signal) => {
        const response = await this.#request(path, {
          method: 'HEAD',
          accept: manifestTypes,
          retryBudgetMs: 0,
          signal,
        })
        response.body.cancel()
        return localDigests.includes(response.headers['docker-content-digest'] ?? '')
      })
    } catch (error) {
      // Fall back to GET. Some registries reject HEAD, and only the response to a GET has a body with the
      // error message.
      if (error instanceof ImageError) return false
      throw error
    }
  }

  #withDeadline<T>(attempted: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { clock } = this.#options
    return withDeadline({ clock, timeoutMs: requestTimeoutMs, attempted, parent: this.#fetch.signal }, work)
  }

  async #manifest(tagOrDigest: string): Promise<{ bytes: Uint8Array; digest: string }> {
    const expected = tagOrDigest.startsWith('sha256:') ? tagOrDigest : undefined
    const bytes = await this.#document(`manifests/${tagOrDigest}`, expected, manifestTypes)
    return { bytes, digest: blobDigestOf(this.#options.crypto, bytes) }
  }

  /** Fetches a manifest or config, and verifies it if its digest is known. */
  async #document(path: string, expected: string | undefined, accept = '*/*'): Promise<Uint8Array> {
    return await this.#withDeadline(`GET ${path}`, async (signal) => {
      const response = await this.#request(path, { accept, retryBudgetMs: documentRetryBudgetMs, signal })
      const bytes = await readDocument(response, documentBytesMax)
      const found = blobDigestOf(this.#options.crypto, bytes)
      if (expected !== undefined && found !== expected) {
        throw new ImageError(
          'ErrImagePull',
          `${path} has the digest ${found}: it was damaged in the registry or in transit`,
        )
      }
      return bytes
    })
  }

  /**
   * Downloads the layers. The image store limits how many downloads run at once. After a failure, no further
   * download starts.
   */
  async #layers(wanted: readonly Descriptor[]): Promise<readonly LayerArchive[]> {
    const failures: unknown[] = []
    const store = (layer: Descriptor): Promise<void> =>
      this.#fetch.storeLayer(layer.digest, (path) =>
        failures.length > 0 ? Promise.reject(failures[0]) : this.#layer(layer, path),
      )
    const distinct = new Map(wanted.map((layer) => [layer.digest, layer]))
    await Promise.all(
      [...distinct.values()].map((layer) => store(layer).catch((error) => failures.push(error))),
    )
    if (failures.length > 0) throw failures[0]
    return wanted.map(({ digest, size }) => ({ digest, path: '', sizeBytes: size }))
  }

  async #layer({ digest, size }: Descriptor, path: string): Promise<void> {
    const { clock, files } = this.#options
    await downloadLayer({
      clock,
      files,
      path,
      sizeBytes: size,
      signal: this.#fetch.signal,
      get: (position, signal) => this.#request(`blobs/${digest}`, { accept: '*/*', position, signal }),
    })
  }

  /**
   * Follows redirects, answers authentication challenges and retries transient errors. A token is sent only
   * to the origin that requested it. The response is 200, or 206 for a range.
   */
  async #request(path: string, request: RegistryRequest): Promise<HttpClientResponse> {
    const { method = 'GET', accept, position = 0, retryBudgetMs = Number.POSITIVE_INFINITY, signal } = request
    const { clock, isMirror } = this.#options
    const retryUntilMs = clock.monotonicMs() + retryBudgetMs
    // Harbor serves a proxy cache below /v2/PROJECT.
    const hasApiRoot = `${new URL(this.#endpoint).pathname}/`.includes('/v2/')
    const mirrored = hasApiRoot ? this.#endpoint : `${this.#endpoint}/v2`
    const { registry, repository } = this.#reference
    // As in containerd, `ns` tells a mirror of several registries which one is meant.
    const start = `${mirrored}/${repository}/${path}${isMirror ? `?ns=${encodeURIComponent(registry)}` : ''}`
    let url = start
    const challenged = new Set<string>()
    let redirects = 0
    for (let busyTries = 0; ;) {
      const { origin } = new URL(url)
      const authorization = this.#authorizations.get(origin)
      const response = await this.#send({
        method,
        url,
        headers: {
          accept,
          'user-agent': 'skedia',
          ...(position > 0 ? { range: `bytes=${position}-` } : {}),
          ...(authorization === undefined ? {} : { authorization }),
        },
        signal,
      })
      const { status, headers } = response
      if (status === 200 || (status === 206 && position > 0)) return response
      const body = await readErrorPage(response)
      const challenge = headers['www-authenticate']
      const waitMs = this.#waitMs(headers['retry-after'], busyTries)
      const canRetry = busyTries < busyTriesMax && clock.monotonicMs() + waitMs < retryUntilMs
      if (isRedirect(status) && headers.location !== undefined && redirects < redirectsMax) {
        redirects += 1
        url = this.#followed(new URL(headers.location, url).href)
      } else if (status === 401 && challenge !== undefined && !challenged.has(origin)) {
        // The pod's credentials are for this registry, not for a host that it redirects to.
        const credentials = origin === new URL(start).origin ? this.#fetch.credentials : undefined
        const granted = await this.#authorize(challenge, credentials, { signal, canRetry })
        if (typeof granted === 'string') {
          challenged.add(origin)
          this.#authorizations.set(origin, granted)
        } else {
          await sleep(clock, this.#waitMs(granted.retryAfter, busyTries), signal)
          busyTries += 1
        }
      } else if (isTransient(status) && canRetry) {
        await sleep(clock, waitMs, signal)
        redirects = 0
        busyTries += 1
        url = start
      } else {
        throw new ImageError('ErrImagePull', statusText(status, path, body), { httpStatus: status })
      }
    }
  }

  #send(request: Parameters<RegistryClient['request']>[0]): Promise<HttpClientResponse> {
    const { client, isUnverified } = this.#options
    const { hostname } = new URL(request.url)
    const isLocal = isLoopbackHost(hostname) || hostname === new URL(this.#endpoint).hostname
    return client.request(request, isUnverified && isLocal)
  }

  /** Resolves a URL from a response. For a registry on the host, `localhost` means the host. */
  #followed(url: string): string {
    const { hostLoopback, isUnverified } = this.#options
    return new URL(this.#endpoint).hostname === hostLoopback ? onHost(url, hostLoopback, isUnverified) : url
  }

  /** Uses Retry-After (seconds or a date) if present, and exponential backoff otherwise. */
  #waitMs(header: string | undefined, tries: number): number {
    const nowMs = this.#options.clock.wallMs()
    const seconds = Number(header || Number.NaN)
    const retryAfterMs = Number.isNaN(seconds) ? Date.parse(header ?? '') - nowMs : seconds * 1000
    return Math.min(
      busyWaitMaxMs,
      Number.isNaN(retryAfterMs) ? busyWaitMs * 2 ** tries : Math.max(0, retryAfterMs),
    )
  }

  /**
   * Answers an authentication challenge. Returns the value of the Authorization header, or the Retry-After of
   * a token service that is busy.
   */
  async #authorize(
    challenge: string,
    credentials: RegistryCredentials | undefined,
    { signal, canRetry }: { readonly signal: AbortSignal; readonly canRetry: boolean },
  ): Promise<string | { readonly retryAfter: string | undefined }> {
    const basic =
      credentials &&
      `Basic ${toBase64(new TextEncoder().encode(`${credentials.username}:${credentials.password}`))}`
    const challenges = parseChallenges(challenge)
    const parameters = challenges.get('bearer')
    if (parameters === undefined) {
      if (!challenges.has('basic'))
        throw new ImageError(
          'ErrImagePull',
          `the registry offers neither Bearer nor Basic authentication: ${challenge}`,
        )
      if (basic === undefined)
        throw new ImageError(
          'ErrImagePull',
          'the registry requires authentication: add credentials to imagePullSecrets',
        )
      return basic
    }
    const realm = parameters.get('realm')
    if (realm === undefined)
      throw new ImageError(
        'ErrImagePull',
        `the registry's authentication challenge has no realm: ${challenge}`,
      )
    const url = new URL(this.#followed(realm))
    const service = parameters.get('service')
    if (service) url.searchParams.set('service', service)
    url.searchParams.set('scope', parameters.get('scope') ?? `repository:${this.#reference.repository}:pull`)
    const response = await this.#requestToken(url, basic, signal)
    const body =
      response.status === 200
        ? new TextDecoder().decode(await readDocument(response, documentBytesMax))
        : await readErrorPage(response)
    const token = tokenIn(body)
    if (isTransient(response.status)) {
      if (canRetry) return { retryAfter: response.headers['retry-after'] }
      throw new ImageError('ErrImagePull', statusText(response.status, `the token service ${realm}`, body))
    }
    if (response.status !== 200 || token === undefined) {
      throw new ImageError(
        'ErrImagePull',
        `the token service ${realm} returned ${response.status}: pull access denied, repository does not exist or may require authorization`,
      )
    }
    return `Bearer ${token}`
  }

  /** Follows redirects. The credentials go only to the host that the registry named. */
  async #requestToken(
    realm: URL,
    basic: string | undefined,
    signal: AbortSignal,
  ): Promise<HttpClientResponse> {
    for (let url = realm, redirects = 0; ; redirects += 1) {
      const isTrusted = [realm.origin, `https://${realm.host}`].includes(url.origin)
      const headers = { 'user-agent': 'skedia', ...(basic && isTrusted && { authorization: basic }) }
      const response = await this.#send({ method: 'GET', url: url.href, headers, signal })
      const { location } = response.headers
      if (!isRedirect(response.status) || location === undefined || redirects === redirectsMax)
        return response
      response.body.cancel()
      url = new URL(this.#followed(new URL(location, url).href))
    }
  }
}

function tokenIn(body: string): string | undefined {
  try {
    const parsed: unknown = JSON.parse(body)
    const token = isObject(parsed) && (parsed['token'] || parsed['access_token'])
    return typeof token === 'string' ? token : undefined
  } catch {
    return undefined // an error page, whose status the caller reports
  }
}

function isRedirect(status: number): boolean {
  return status >= 300 && status < 400
}

function isTransient(status: number): boolean {
  return [408, 429, 500, 502, 503, 504].includes(status)
}

function statusText(status: number, path: string, body: string): string {
  const [, message] = /"message"\s*:\s*"([^"]*)"/.exec(body) ?? []
  const reason =
    { 404: 'not found', 401: 'authorization failed', 403: 'access denied', 429: 'too many requests' }[
      status
    ] ?? 'unexpected status'
  return `${path}: ${reason} (HTTP ${status}${message === undefined ? '' : `, ${message}`})`
}

/**
 * Reads the body of an error response. Returns '' if the body is too large or truncated, so that the caller
 * can still report the status.
 */
function readErrorPage({ body }: HttpClientResponse): Promise<string> {
  return readAllText(body, { sizeBytesMax: errorPageBytesMax }).catch(() => '')
}

function readDocument({ body }: HttpClientResponse, sizeBytesMax: number): Promise<Uint8Array> {
  const tooLarge = (): Error =>
    new ImageError('ErrImagePull', `a registry document is larger than ${sizeBytesMax} bytes`)
  return readAll(body, { sizeBytesMax, tooLarge })
}
