/**
 * The HTTP client that all pulls share. Parsing the system's CAs blocks the process for a tenth of a second,
 * so that happens only for HTTPS, and again only when they change.
 */
import type { Files } from '../../lib/platform/files.ts'
import type { HttpClient, HttpClientResponse, Network } from '../../lib/platform/network.ts'
import { type Environment, proxyFor } from './proxy-rules.ts'

export interface RegistryClientOptions {
  readonly files: Files
  readonly network: Network
  /** PEM CA certificates to trust in addition to the system's. */
  readonly certificateAuthority: string | undefined
  /** The source of the proxy variables, SSL_CERT_FILE and NODE_EXTRA_CA_CERTS. */
  readonly environment?: Environment | undefined
  /** The host's address as seen from the node. Like loopback, it is never proxied and may use plain HTTP. */
  readonly hostGateway?: string | undefined
  /** The address at which the node reaches the host's loopback. Never proxied. */
  readonly hostLoopback?: string | undefined
}

export interface RegistryClient {
  /** With `isUnverified`, any certificate is accepted. */
  request(request: Parameters<HttpClient['request']>[0], isUnverified: boolean): Promise<HttpClientResponse>
}

/** Debian, Fedora (two generations), openSUSE and Alpine. */
const systemCaBundles = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
] as const

/** The client needs no `close`, because its idle connections time out and do not keep the process alive. */
export function createRegistryClient(options: RegistryClientOptions): RegistryClient {
  const { files, network, environment = {}, hostGateway, hostLoopback } = options
  const proxyOf = (url: URL): URL | undefined =>
    url.hostname === hostGateway || url.hostname === hostLoopback ? undefined : proxyFor(environment, url)
  const settings = { connectTimeoutMs: 10_000, proxyFor: proxyOf }
  let plain: HttpClient | undefined
  let unverified: HttpClient | undefined
  let secure: { readonly version: string; readonly client: HttpClient } | undefined
  const secureClient = (): HttpClient => {
    const exists = (path: string | undefined): path is string => path !== undefined && files.exists(path)
    const paths = [
      systemCaBundles.find(exists),
      environment['SSL_CERT_FILE'],
      environment['NODE_EXTRA_CA_CERTS'],
    ]
    const texts = [...new Set(paths.filter(exists))].map((path) => files.readText(path))
    const version = [options.certificateAuthority ?? '', ...texts].join('\n').trim()
    if (secure?.version !== version) {
      // Remove duplicates, because the CA files often contain the same certificates.
      const certificates = new Set(version.match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g))
      const tls = certificates.size === 0 ? undefined : { certificateAuthority: [...certificates].join('\n') }
      secure = { version, client: network.httpClient({ ...settings, tls }) }
    }
    return secure.client
  }
  return {
    request: async (request, isUnverified) => {
      if (isUnverified) {
        unverified ??= network.httpClient({ ...settings, tls: { certificateAuthority: '', isUnverified } })
        return unverified.request(request)
      }
      const url = new URL(request.url)
      if (url.protocol === 'https:' || proxyOf(url)?.protocol === 'https:')
        return secureClient().request(request)
      plain ??= network.httpClient(settings)
      return plain.request(request)
    },
  }
}
