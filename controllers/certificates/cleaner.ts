/**
 * Deletes obsolete CertificateSigningRequests, once an hour.
 * Source: Kubernetes pkg/controller/certificates/cleaner/cleaner.go.
 */
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { certificateExpiryMs } from '../../lib/api/certificates/certificate.ts'
import { parseApiTime } from '../../lib/api/meta/time.ts'
import type { CertificateSigningRequest } from '../../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'

const hourMs = 3_600_000
const pendingMsMax = 24 * hourMs

/** Whether a CSR was decided an hour ago, has been pending for a day, or has an expired certificate. */
export function isOver({ metadata, status }: CertificateSigningRequest, nowMs: number): boolean {
  const { conditions = [], certificate } = status
  const isOld = (type: string) =>
    conditions.some((condition) => {
      const atMs = parseApiTime(condition.lastUpdateTime)
      return condition.type === type && atMs !== undefined && nowMs - atMs > hourMs
    })
  if (isOld('Denied') || isOld('Failed')) return true
  if (certificate) return isOld('Approved') || (certificateExpiryMs(certificate) ?? nowMs) < nowMs
  const isPending = conditions.length === 0
  return isPending && nowMs - (parseApiTime(metadata.creationTimestamp) ?? nowMs) > pendingMsMax
}

export const certificateCleanerController: ControllerDefinition = {
  name: 'certificatesigningrequest-cleaner-controller',
  start: (setup) => {
    setup.watch(certificateSigningRequests)
    setup.every('certificate-cleaner', hourMs, clean)
  },
}

async function clean(context: ReconcileContext): Promise<void> {
  for (const request of context.read(certificateSigningRequests).list())
    if (isOver(request, context.nowMs())) await context.delete(certificateSigningRequests, request)
}
