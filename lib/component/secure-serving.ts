/**
 * The HTTPS port of kube-controller-manager (10257) and kube-scheduler (10259). Health checks are open to
 * everyone; access to the other paths is delegated to the apiserver. Unlike upstream's, the port is opened
 * only on request, so that replicas with default flags can share a machine.
 */
import type { Command } from 'commander'
import { createZPages, type ZPageSource } from '../api/z-pages.ts'
import { DelegatedAuth } from '../client/index.ts'
import { CliError } from './cli-error.ts'
import { readFlagFile } from './flag-file.ts'
import { liveIdentity } from './live-identity.ts'
import type { HttpRequest, HttpResponse, TlsIdentity } from '../platform/network.ts'
import type { Component, Platform } from '../platform/platform.ts'
import { apiClientFrom } from './api-access.ts'
import { parsePort } from './component-flags.ts'

export interface SecureServingFlags {
  readonly bindAddress?: string
  readonly securePort?: number
  readonly tlsCertFile?: string
  readonly tlsPrivateKeyFile?: string
  readonly clientCaFile?: string
  readonly requestheaderClientCaFile?: string
  readonly authenticationKubeconfig?: string
  readonly authorizationKubeconfig?: string
}

const healthPaths = new Set(['/healthz', '/livez', '/readyz'])

export function addSecureServingFlags(command: Command, defaultPort: number): Command {
  return command
    .option('--bind-address <ip>', 'serve health checks and metrics over HTTPS on this address')
    .option(
      '--secure-port <port>',
      `HTTPS port; 0 disables it (default: ${defaultPort} if --bind-address is set)`,
      parsePort,
    )
    .option('--tls-cert-file <file>', 'serving certificate (default: self-signed)')
    .option('--tls-private-key-file <file>', 'private key for --tls-cert-file')
    .option('--client-ca-file <file>', 'CA that verifies client certificates (default: accept only tokens)')
    .option(
      '--requestheader-client-ca-file <file>',
      'accepted with a warning; front proxies are never trusted',
    )
    .option('--authentication-kubeconfig <file>', 'kubeconfig for TokenReviews; required for /metrics')
    .option('--authorization-kubeconfig <file>', 'kubeconfig for SubjectAccessReviews; must be the same file')
}

/** Returns undefined if the port is disabled. @throws CliError, NetworkError */
export async function openSecurePort(
  platform: Platform,
  flags: SecureServingFlags,
  {
    defaultPort,
    ...source
  }: { readonly defaultPort: number } & Pick<ZPageSource, 'component' | 'features' | 'args'>,
): Promise<Component | undefined> {
  const port = flags.securePort ?? (flags.bindAddress === undefined ? 0 : defaultPort)
  if (port === 0) return undefined
  const kubeconfig = flags.authenticationKubeconfig
  if (kubeconfig !== flags.authorizationKubeconfig)
    throw usageError('--authentication-kubeconfig and --authorization-kubeconfig must name the same file')
  if (flags.requestheaderClientCaFile !== undefined)
    platform.log.warn('--requestheader-client-ca-file is not supported: front proxies are not authenticated')
  const tls = await servingIdentity(platform, flags)
  const client = kubeconfig
    ? await apiClientFrom(platform, { kubeconfig }, 'skedia-delegated-auth')
    : undefined
  const auth = client && new DelegatedAuth(platform, client)
  const zPages = createZPages({ ...source, paths: [...healthPaths, '/metrics'], clock: platform.clock })
  const request = async ({ url, headers, peer, signal }: HttpRequest): Promise<HttpResponse> => {
    const [path = ''] = url.split('?')
    if (healthPaths.has(path)) return text(200, 'ok')
    const page = zPages(path, headers['accept'])
    if (path !== '/metrics' && page === undefined) return text(404, '404 page not found\n')
    if (auth === undefined) return text(403, `${path} requires --authentication-kubeconfig\n`)
    // Without `--client-ca-file`, ignore the client certificate, because the listener has verified it against
    // some other CA.
    const caller = { headers, signal, peer: flags.clientCaFile === undefined ? undefined : peer }
    const denial = await auth.check(caller, [{ nonResourceAttributes: { verb: 'get', path } }])
    return denial ?? page ?? text(200, await platform.metrics.expose())
  }
  const address = { host: flags.bindAddress ?? '0.0.0.0', port }
  const listener = await platform.network.listenHttp({ address, tls, handler: { request } })
  return { close: () => listener.close().finally(() => client?.close()) }
}

async function servingIdentity(platform: Platform, flags: SecureServingFlags): Promise<TlsIdentity> {
  const { tlsCertFile: certificate, tlsPrivateKeyFile: key, clientCaFile } = flags
  if (certificate && key) return liveIdentity(platform, { certificate, key, ca: clientCaFile })
  if (certificate || key) throw usageError('--tls-cert-file and --tls-private-key-file must be set together')
  const { createSelfSigned } = await import('../platform/node/certificates.ts')
  const pair = await createSelfSigned({
    commonName: 'localhost',
    dnsNames: ['localhost'],
    ipAddresses: ['127.0.0.1'],
    days: 365,
  })
  const certificateAuthority =
    clientCaFile === undefined
      ? pair.certificate
      : readFlagFile(platform.files, '--client-ca-file', clientCaFile)
  return { ...pair, certificateAuthority }
}

function usageError(message: string): CliError {
  return new CliError({ code: 'E_USAGE', message })
}

function text(status: number, body: string): HttpResponse {
  return { status, headers: { 'content-type': 'text/plain; charset=utf-8' }, body }
}
