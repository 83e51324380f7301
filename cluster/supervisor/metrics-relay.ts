/**
 * Lets a Prometheus in the cluster scrape the components, whose own health ports pods cannot reach.
 *
 * The usual pod scrape job sends no credentials, but does send the parameters in a pod's annotations. The
 * relay's token is therefore published on the mirror pods, where only those who may read pods in kube-system
 * find it.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import {
  type HttpClient,
  type HttpRequest,
  type HttpResponse,
  NetworkError,
} from '../../lib/platform/network.ts'
import type { Component, Platform } from '../../lib/platform/platform.ts'
import type { ClusterFile, ProcessSpec } from '../definition/cluster-file.ts'
import { metricsRelayPortOf, portBlockSize } from '../definition/cluster-plan.ts'
import { healthTimeoutMs, healthUrl } from '../host/health/health-client.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { holderOf, portInUse } from '../host/ports.ts'

export interface RelaySource {
  /** Read at each request, because members and nodes come and go. */
  readonly cluster: ClusterFile
  readonly metricsToken: string
}

/** Prometheus's default scrape timeout. */
const scrapeTimeoutMs = 10_000

/** Listens where pods reach the host. A cluster without real pods needs no relay. @throws CliError */
export async function openMetricsRelay(platform: Platform, source: RelaySource): Promise<Component> {
  const { network, runtime, basePort } = source.cluster
  if (network === undefined) return { close: async () => {} }
  const address = {
    host: runtime.rootless ? '127.0.0.1' : network.bridgeAddress,
    port: metricsRelayPortOf(basePort),
  }
  const client = platform.network.httpClient({ connectTimeoutMs: healthTimeoutMs })
  try {
    const listener = await platform.network.listenHttp({
      address,
      tls: undefined,
      handler: { request: (request) => relay(platform, client, source, request) },
    })
    return {
      close: async () => {
        client.close()
        await listener.close()
      },
    }
  } catch (error) {
    client.close()
    if (!(error instanceof NetworkError && error.code === 'EADDRINUSE')) throw error
    const holder = await holderOf(platform.processes, address.port)
    throw portInUse({ name: 'the metrics relay', port: address.port, holder }, basePort + portBlockSize)
  }
}

/** The fault token cannot be recovered from the result. */
export function metricsTokenOf(crypto: Pick<Crypto, 'digest'>, faultToken: string): string {
  return toHex(crypto.digest(`metrics ${faultToken}`)).slice(0, 32)
}

/** The annotations of a process's mirror pod. Apiservers have none: Prometheus scrapes them directly. */
export function scrapeAnnotationsOf(
  { cluster, metricsToken }: RelaySource,
  spec: ProcessSpec,
): Readonly<Record<string, string>> | undefined {
  if (cluster.network === undefined || !isRelayed(spec)) return undefined
  return {
    'prometheus.io/scrape': 'true',
    'prometheus.io/port': String(metricsRelayPortOf(cluster.basePort)),
    'prometheus.io/path': `/metrics/${spec.name}`,
    'prometheus.io/param_token': metricsToken,
  }
}

/** Apiservers and kubelets authorize their own metrics, which the relay must not bypass. */
function isRelayed({ kind }: ProcessSpec): boolean {
  return kind !== 'apiserver' && kind !== 'kubelet'
}

async function relay(
  platform: Platform,
  client: HttpClient,
  { cluster, metricsToken }: RelaySource,
  request: HttpRequest,
): Promise<HttpResponse> {
  const [path, query] = request.url.split('?')
  // Comparing digests prevents a timing attack on the token.
  const digestOf = (text: string): string => toHex(platform.crypto.digest(text))
  if (digestOf(new URLSearchParams(query).get('token') ?? '') !== digestOf(metricsToken))
    return respond(401, "the token is missing or wrong; it is in the mirror pod's annotations\n")
  const spec = cluster.processes.find((one) => isRelayed(one) && path === `/metrics/${one.name}`)
  if (spec === undefined) return respond(404, 'no such process\n')
  try {
    const { status, text } = await fetchText(platform, client, {
      url: `${healthUrl(spec)}/metrics`,
      timeoutMs: scrapeTimeoutMs,
      signal: request.signal,
    })
    return respond(status, text)
  } catch (error) {
    return respond(502, `${spec.name} did not respond: ${messageOf(error)}\n`)
  }
}

function respond(status: number, body: string): HttpResponse {
  return { status, headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }, body }
}
