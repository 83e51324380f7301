/**
 * The JSON client for admission and conversion webhooks.
 *
 * A webhook is addressed by URL or by Service. A Service is dialed at one of its endpoints, and its
 * certificate must be valid for `name.namespace.svc`. Certificates are verified against `caBundle` or the
 * system trust store. Redirects are not followed.
 * Source: k8s.io/apiserver pkg/util/webhook/{client,webhook}.go.
 */
import { parseJsonText, stringifyJson } from '../../lib/api/meta/json-text.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, DeadlineExceeded, withDeadline } from '../../lib/platform/clock.ts'
import {
  formatAddress,
  type HttpClient,
  type Network,
  NetworkError,
  type TlsIdentity,
} from '../../lib/platform/network.ts'
import type { WebhookClientConfig } from '../../lib/api/types.ts'
import { readBody } from '../pipeline/read-body.ts'
import type { ResolveService } from './service-address.ts'
import { fromBase64 } from '../../lib/platform/encoding/base64.ts'

const servicePortDefault = 443
const connectTimeoutMsMax = 30_000
/** The size of the HTTP client cache. The oldest client is evicted first. */
const clientsMax = 100

/** A webhook's address and TLS settings. */
export interface WebhookTarget {
  /** Used in error messages and for hostname verification. */
  readonly url: string
  /** Dialed instead of the URL's host. */
  readonly address?: { readonly host: string; readonly port: number }
  readonly tls: Partial<TlsIdentity>
  readonly headers?: Readonly<Record<string, string>>
}

export interface WebhookCall {
  readonly body: unknown
  readonly timeoutMs: number
  readonly signal?: AbortSignal | undefined
}

/** The webhook call failed or returned a malformed response. */
export class WebhookFailure extends Error {
  /** The request was not delivered. */
  readonly isUnreachable: boolean

  constructor(message: string, isUnreachable: boolean) {
    super(message)
    this.isUnreachable = isUnreachable
    this.name = 'WebhookFailure'
  }
}

/** Maps Node's TLS error codes to Go's messages, which are what users search for. */
const certificateTexts: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'certificate has expired or is not yet valid',
  CERT_NOT_YET_VALID: 'certificate has expired or is not yet valid',
  DEPTH_ZERO_SELF_SIGNED_CERT: 'certificate signed by unknown authority',
  SELF_SIGNED_CERT_IN_CHAIN: 'certificate signed by unknown authority',
  UNABLE_TO_GET_ISSUER_CERT: 'certificate signed by unknown authority',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: 'certificate signed by unknown authority',
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: 'certificate signed by unknown authority',
}

function failureText(error: unknown, dialled: string): string {
  if (error instanceof DeadlineExceeded) return 'context deadline exceeded'
  if (!(error instanceof NetworkError)) return messageOf(error)
  if (error.code === 'ECONNREFUSED') return `dial tcp ${dialled}: connect: connection refused`
  if (error.code === 'ETIMEDOUT') return `dial tcp ${dialled}: i/o timeout`
  const certificate = certificateTexts[error.code]
  if (certificate !== undefined) return `tls: failed to verify certificate: x509: ${certificate}`
  const reason = error.cause === undefined ? error.message : messageOf(error.cause)
  return error.code.startsWith('ERR_TLS_CERT') ? `tls: failed to verify certificate: x509: ${reason}` : reason
}

function statusText(status: number, text: string): string {
  if (status === 404) return 'the server could not find the requested resource (HTTP 404)'
  const shown = text.trim().slice(0, 2048)
  return `an error on the server (${JSON.stringify(shown)}) has prevented the request from succeeding (HTTP ${status})`
}

/** Decodes a base64 `caBundle`. */
function pemOf(bundle: string): string {
  return new TextDecoder().decode(fromBase64(bundle))
}

export class WebhookClient {
  readonly #network: Pick<Network, 'httpClient'>
  readonly #clock: Clock
  readonly #resolve: ResolveService
  readonly #clients = new Map<string, HttpClient>()

  constructor(parts: {
    readonly network: Pick<Network, 'httpClient'>
    readonly clock: Clock
    readonly resolve: ResolveService
  }) {
    this.#network = parts.network
    this.#clock = parts.clock
    this.#resolve = parts.resolve
  }

  /** Resolves a `clientConfig` and calls the webhook. @throws WebhookFailure */
  async call(config: WebhookClientConfig, call: WebhookCall): Promise<unknown> {
    const tls = (config.caBundle ?? '') === '' ? {} : { certificateAuthority: pemOf(config.caBundle ?? '') }
    if (config.service === undefined) return await this.post({ url: config.url ?? '', tls }, call)
    const { namespace, name, path = '', port = servicePortDefault } = config.service
    const url = `https://${name}.${namespace}.svc:${port}${path === '' ? '/' : path}`
    let address
    try {
      address = await this.#resolve({ namespace, name, port })
    } catch (error) {
      throw new WebhookFailure(`Post "${withTimeout(url, call.timeoutMs)}": ${messageOf(error)}`, true)
    }
    return await this.post({ url, address, tls }, call)
  }

  /** Posts JSON and parses the response. @throws WebhookFailure */
  async post(target: WebhookTarget, call: WebhookCall): Promise<unknown> {
    const { clock, timeoutMs, parent } = {
      clock: this.#clock,
      timeoutMs: call.timeoutMs,
      parent: call.signal,
    }
    const url = withTimeout(target.url, timeoutMs)
    const dialled = new URL(url)
    dialled.pathname = cleanPath(dialled.pathname)
    if (target.address !== undefined) dialled.host = formatAddress(target.address)
    try {
      return await withDeadline({ clock, timeoutMs, attempted: target.url, parent }, async (signal) => {
        const response = await this.#clientOf(target.tls).request({
          method: 'POST',
          url: dialled.href,
          // The certificate is verified against the Host header, not the dialed address.
          headers: {
            ...target.headers,
            host: new URL(url).host,
            'content-type': 'application/json',
            accept: 'application/json',
          },
          body: stringifyJson(call.body),
          signal,
        })
        const text = new TextDecoder().decode(await readBody(response.body))
        if (response.status !== 200 && response.status !== 201)
          throw new Error(statusText(response.status, text))
        return parsed(text)
      })
    } catch (error) {
      call.signal?.throwIfAborted()
      throw new WebhookFailure(
        `Post "${url}": ${failureText(error, dialled.host)}`,
        error instanceof NetworkError && !error.maybeDelivered,
      )
    }
  }

  /** Caches one client per set of credentials, so that connections are reused. */
  #clientOf(tls: Partial<TlsIdentity>): HttpClient {
    const key = JSON.stringify([tls.certificateAuthority, tls.certificate, tls.privateKey])
    const known = this.#clients.get(key)
    if (known !== undefined) return known
    const client = this.#network.httpClient({ tls, connectTimeoutMs: connectTimeoutMsMax })
    const [oldest] = this.#clients
    if (oldest !== undefined && this.#clients.size >= clientsMax) {
      this.#clients.delete(oldest[0])
      oldest[1].close()
    }
    this.#clients.set(key, client)
    return client
  }

  close(): void {
    for (const client of this.#clients.values()) client.close()
    this.#clients.clear()
  }
}

/** client-go cleans a request's path, and envtest relies on it. `URL` has already resolved `.` and `..`. */
function cleanPath(path: string): string {
  return path.replaceAll(/\/{2,}/g, '/')
}

/** Appends the `timeout` parameter. Avoids the URL class, which would drop an explicit port 443. */
function withTimeout(url: string, timeoutMs: number): string {
  return `${url}${url.includes('?') ? '&' : '?'}timeout=${Math.max(1, Math.round(timeoutMs / 1000))}s`
}

function parsed(text: string): unknown {
  try {
    return parseJsonText(text)
  } catch (error) {
    throw new Error(`the response is not valid JSON: ${messageOf(error)}`)
  }
}
