/**
 * Deletes obsolete CertificateSigningRequests, once an hour.
 * Source: Kubernetes pkg/controller/certificates/cleaner/cleaner.go.
 */
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { certificateExpiryMs } from '../../lib/api/certificates/certificate.ts'
import { parseTime } from '../../lib/api/meta/time.ts'
import type { CertificateSigningRequest } from '../../lib/api/persisted.ts'
import type { Controller, ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'

const hourMs = 3_600_000
const pendingMsMax = 24 * hourMs

/** True if it was decided an hour ago, has been pending for a day, or its certificate has expired. Pure. */
export function isOver({ metadata, status }: CertificateSigningRequest, nowMs: number): boolean {
  const { conditions = [], certificate } = status ?? {}
  const isOld = (type: string) =>
    conditions.some((condition) => {
      const atMs = parseTime(condition.lastUpdateTime)
      return condition.type === type && atMs !== undefined && nowMs - atMs > hourMs
    })
  if (isOld('Denied') || isOld('Failed')) return true
  if (certificate) return isOld('Approved') || (certificateExpiryMs(certificate) ?? nowMs) < nowMs
  const isPending = conditions.length === 0
  return isPending && nowMs - (parseTime(metadata.creationTimestamp) ?? nowMs) > pendingMsMax
}

export const certificateCleanerController: Controller = {
  name: 'certificatesigningrequest-cleaner-controller',
  start: (context) => {
    context.informer(certificateSigningRequests)
    context.every('certificate-cleaner', hourMs, (signal) => clean(context, signal))
  },
}

async function clean(context: ControllerContext, signal: AbortSignal): Promise<void> {
  const resource = context.client.resource(certificateSigningRequests)
  for (const request of context.informer(certificateSigningRequests).list()) {
    const { name, uid } = request.metadata
    if (!isOver(request, context.nowMs())) continue
    await ignoreNotFound(resource.delete(name, { preconditions: { uid }, signal }))
  }
}
