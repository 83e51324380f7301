/**
 * TLS bootstrapping and client certificate rotation. The kubelet obtains its certificate with a
 * CertificateSigningRequest: first with the bootstrap credentials, later with the certificate that it has.
 * Certificate and key are stored in `<root-dir>/pki/kubelet-client-current.pem`, where kubeadm expects them.
 */
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { ApiError } from '../../lib/api/meta/status.ts'
import type { ComponentClient, PooledApiClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { type HttpClient, NetworkError } from '../../lib/platform/network.ts'
import {
  createSigningRequest,
  certificateNotAfterMs,
  notBeforeMs,
} from '../../lib/platform/node/certificates.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import {
  type ApiAccess,
  type ApiAccessFlags,
  clientFromSettings,
  readApiAccess,
} from '../../lib/component/api-access.ts'

interface CredentialFlags extends ApiAccessFlags {
  readonly hostnameOverride: string
  readonly rootDir: string
}

const userAgent = 'skedia-kubelet'
const pollMs = 1000
const retryMs = 10_000
const approvalTimeoutMs = 900_000
/** Timers do not count the time that a machine is suspended. */
const checkPeriodMs = 60_000
const renewalFraction = 0.8

/** Writes `--kubeconfig` unless it has unexpired credentials. Retries while the apiserver is unavailable. */
export async function bootstrapKubeconfig(
  platform: Platform,
  flags: CredentialFlags,
  bootstrapPath: string,
): Promise<void> {
  const { clock, files, log } = platform
  if (files.exists(flags.kubeconfig)) {
    const { certificate } = withStoredCertificate(platform, flags, await readApiAccess(platform.files, flags))
      .context.tls
    if (certificate === undefined || certificateNotAfterMs(certificate) > clock.wallMs()) return
  }
  const access = await readApiAccess(platform.files, { ...flags, kubeconfig: bootstrapPath })
  for (;;) {
    const client = clientFromSettings(platform, access, userAgent)
    try {
      await requestCertificate(platform, flags, client)
      break
    } catch (error) {
      if (!(error instanceof NetworkError || (error instanceof ApiError && error.code >= 429))) throw error
      log.warn('TLS bootstrap failed; retrying', { error: messageOf(error) })
      await sleep(clock, retryMs)
    } finally {
      client.close()
    }
  }
  const { server, tls } = access.context
  const name = 'default'
  const pem = pemPath(flags)
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [
      { name, cluster: { server, 'certificate-authority-data': btoa(tls.certificateAuthority ?? '') } },
    ],
    users: [{ name, user: { 'client-certificate': pem, 'client-key': pem } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
    'current-context': name,
  }
  files.write(flags.kubeconfig, JSON.stringify(kubeconfig, undefined, 2), { mode: 0o600 })
}

/** Returns a client that renews its certificate after 80% of its lifetime, and then reconnects. */
export function openRotatingClient(
  platform: Platform,
  flags: CredentialFlags,
  initial: ApiAccess,
): { readonly client: PooledApiClient; close(): Promise<void> } {
  const { clock, log, metrics, network } = platform
  let { tls } = withStoredCertificate(platform, flags, initial).context
  const connect = (): HttpClient => network.httpClient({ tls, connectTimeoutMs: retryMs, prefersHttp2: true })
  let current = connect()
  const http: HttpClient = {
    request: (request) => current.request(request),
    upgrade: (request) => current.upgrade(request),
    close: () => current.close(),
  }
  const client = clientFromSettings(platform, initial, userAgent, { http })
  const prefix = 'kubelet_certificate_manager_client'
  const ttl = metrics.gauge({ name: `${prefix}_ttl_seconds`, help: 'Time until the certificate expires.' })
  const errors = metrics.counter({ name: `${prefix}_expiration_renew_errors`, help: 'Failed renewals.' })
  const report = (error: unknown): void =>
    log.warn('failed to rotate the client certificate', { error: messageOf(error) })
  const tasks = new TaskGroup(report)
  tasks.run('rotate the client certificate', async (signal) => {
    while (tls.certificate !== undefined) {
      const fromMs = notBeforeMs(tls.certificate)
      const untilMs = certificateNotAfterMs(tls.certificate)
      ttl.set((untilMs - clock.wallMs()) / 1000)
      try {
        if (clock.wallMs() >= fromMs + (untilMs - fromMs) * renewalFraction) {
          tls = { ...tls, ...(await requestCertificate(platform, flags, client, signal)) }
          const previous = current
          current = connect()
          previous.close()
        }
      } catch (error) {
        if (signal.aborted) return
        errors.add(1)
        report(error)
      }
      await sleep(clock, checkPeriodMs, signal)
    }
  })
  const close = async (): Promise<void> => {
    await tasks.close()
    client.close()
    http.close()
  }
  return { client, close }
}

function pemPath({ rootDir }: CredentialFlags): string {
  return `${rootDir}/pki/kubelet-client-current.pem`
}

/** A kubeconfig with an embedded certificate is never rewritten, so the stored one may be newer. */
function withStoredCertificate({ files }: Platform, flags: CredentialFlags, access: ApiAccess): ApiAccess {
  const { tls } = access.context
  if (tls.certificate === undefined || !files.exists(pemPath(flags))) return access
  const pem = files.readText(pemPath(flags))
  if (certificateNotAfterMs(pem) <= certificateNotAfterMs(tls.certificate)) return access
  return { ...access, context: { ...access.context, tls: { ...tls, certificate: pem, privateKey: pem } } }
}

/**
 * Requests a certificate for a new key and stores both. @throws Error if it is denied or not issued in time
 */
async function requestCertificate(
  { clock, files, log }: Platform,
  flags: CredentialFlags,
  client: ComponentClient,
  signal?: AbortSignal,
): Promise<{ readonly certificate: string; readonly privateKey: string }> {
  const { request, privateKey } = await createSigningRequest(
    `system:node:${flags.hostnameOverride}`,
    'system:nodes',
  )
  const requests = client.resource(certificateSigningRequests)
  const spec = {
    request: btoa(request),
    signerName: 'kubernetes.io/kube-apiserver-client-kubelet',
    usages: ['digital signature', 'client auth'],
  }
  const { metadata } = await requests.create(
    {
      apiVersion: 'certificates.k8s.io/v1',
      kind: 'CertificateSigningRequest',
      metadata: { generateName: 'csr-' },
      spec,
    },
    { signal },
  )
  log.info('waiting for a client certificate', { csr: metadata.name })
  const deadlineMs = clock.monotonicMs() + approvalTimeoutMs
  while (clock.monotonicMs() < deadlineMs) {
    await sleep(clock, pollMs, signal)
    const { status } = await requests.get(metadata.name, { signal })
    const refusal = status.conditions?.find(({ type }) => type === 'Denied' || type === 'Failed')
    if (refusal !== undefined)
      throw new Error(`CSR ${metadata.name}: ${refusal.type}: ${refusal.message ?? ''}`)
    if (!status.certificate) continue
    const certificate = atob(status.certificate)
    files.makeDirectory(`${flags.rootDir}/pki`, { mode: 0o711 })
    files.write(pemPath(flags), `${certificate.trim()}\n${privateKey}`, { mode: 0o600 })
    return { certificate, privateKey }
  }
  throw new Error(`CSR ${metadata.name} was not approved and signed in time; see "kubectl get csr"`)
}
