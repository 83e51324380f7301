/** Reports when the certificates that a kubelet has loaded expire, and how often their renewal has failed. */
import { type CertificateUse, readRenewalErrors } from './renewal-errors.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { inspectCertificate } from '../../lib/platform/node/certificate-check.ts'
import type { Platform } from '../../lib/platform/platform.ts'

const errorMetrics = {
  client: 'kubelet_certificate_manager_client_expiration_renew_errors',
  server: 'kubelet_server_expiration_renew_errors',
} as const

export function exposeExpiry(
  { metrics, clock, files }: Pick<Platform, 'metrics' | 'clock' | 'files'>,
  rootDir: string,
  use: CertificateUse,
  { certificate = '', privateKey = '' }: Partial<TlsIdentity>,
): void {
  const facts = inspectCertificate(certificate, privateKey)
  if (facts === undefined) return
  const name = `kubelet_certificate_manager_${use}_ttl_seconds`
  const ttl = metrics.gauge({ name, help: 'Time until the certificate expires.' })
  const errors = metrics.counter({ name: errorMetrics[use], help: 'Failed renewals.' })
  let counted = readRenewalErrors(files, rootDir, use)
  metrics.collect(() => {
    ttl.set((facts.notAfterMs - clock.wallMs()) / 1000)
    const count = readRenewalErrors(files, rootDir, use)
    errors.add(Math.max(0, count - counted))
    counted = count
  })
}
