/** Reports when the certificates that a kubelet has loaded expire, whoever renews them. */
import type { TlsIdentity } from '../../platform/network.ts'
import { inspectCertificate } from '../../platform/node/certificate-check.ts'
import type { Platform } from '../../platform/platform.ts'

export function exposeExpiry(
  { metrics, clock }: Pick<Platform, 'metrics' | 'clock'>,
  use: 'client' | 'server',
  { certificate = '', privateKey = '' }: Partial<TlsIdentity>,
): void {
  const facts = inspectCertificate(certificate, privateKey)
  if (facts === undefined) return
  const name = `kubelet_certificate_manager_${use}_ttl_seconds`
  const ttl = metrics.gauge({ name, help: 'Time until the certificate expires.' })
  metrics.collect(() => ttl.set((facts.notAfterMs - clock.wallMs()) / 1000))
}
