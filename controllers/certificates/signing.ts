/**
 * Signs approved CSRs for the built-in signers with the cluster CA. Does nothing without
 * `--cluster-signing-cert-file` and `--cluster-signing-key-file`.
 * Source: Kubernetes pkg/controller/certificates/signer, authority/policies.go.
 */
import { parseCertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import { DerError } from '../../lib/platform/encoding/der.ts'
import type { CertificateSigningRequest } from '../../lib/api/persisted.ts'
import type { CertificateSigner, CertificateOptions } from '../../lib/platform/crypto.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { isOwnSigner, signerProblem } from './signers.ts'

/** The default `--cluster-signing-duration`. A CSR may request less. */
export const signingDurationMsDefault = 365 * 86_400_000
const durationMsMin = 600_000
/** Certificates are backdated to tolerate clock skew. */
const backdateMs = 300_000
/** Backdating does not shorten certificates with at most this lifetime. */
const shortMs = 8 * 3_600_000

export type SigningPlan =
  | { readonly type: 'none' }
  | { readonly type: 'refuse'; readonly message: string }
  | { readonly type: 'sign'; readonly requested: CertificateOptions }

/** Decides how to handle a CSR. Pure. */
export function planSigning(
  { spec, status }: CertificateSigningRequest,
  options: { readonly nowMs: number; readonly durationMs: number },
): SigningPlan {
  const { conditions, certificate } = status
  const isOpen =
    isConditionTrue(conditions, 'Approved') &&
    !isConditionTrue(conditions, 'Denied') &&
    !isConditionTrue(conditions, 'Failed')
  if (!isOpen || certificate || !isOwnSigner(spec.signerName)) return { type: 'none' }
  const usages = spec.usages ?? []
  try {
    const request = parseCertificateRequest(spec.request)
    const problem = signerProblem(spec.signerName, request, usages)
    if (problem !== undefined) return { type: 'refuse', message: problem }
    // Sign the re-encoded request. In the submitted text, a different parser might find a request other than
    // the validated one.
    const requested = { request: request.pem, usages, ...validity(spec.expirationSeconds, options) }
    return { type: 'sign', requested }
  } catch (error) {
    if (!(error instanceof DerError)) throw error
    return { type: 'refuse', message: `unable to parse csr: ${error.message}` }
  }
}

function validity(
  expirationSeconds: number | undefined,
  { nowMs, durationMs }: { readonly nowMs: number; readonly durationMs: number },
): Pick<CertificateOptions, 'notBeforeMs' | 'notAfterMs'> {
  const wanted = expirationSeconds === undefined ? durationMs : expirationSeconds * 1000
  const forMs = Math.min(Math.max(wanted, durationMsMin), durationMs)
  return {
    notBeforeMs: nowMs - backdateMs,
    notAfterMs: nowMs + forMs - (forMs <= shortMs ? 0 : backdateMs),
  }
}

export const certificateSigningController: ControllerDefinition = {
  name: 'certificatesigningrequest-signing-controller',
  start: (setup) => {
    const { certificateSigner: signer } = setup.config
    if (!signer) return
    setup.reconcileEach(certificateSigningRequests, {
      name: 'certificate-signing',
      reconcile: (context, request) => reconcile(context, signer, request),
    })
  },
}

async function reconcile(
  context: ReconcileContext,
  signer: CertificateSigner,
  request: CertificateSigningRequest,
): Promise<void> {
  const durationMs = context.config.certificateDurationMs ?? signingDurationMsDefault
  const plan = planSigning(request, { nowMs: context.nowMs(), durationMs })
  if (plan.type === 'none') return

  const status =
    plan.type === 'refuse'
      ? withFailure(request, plan.message, context.now())
      : {
          ...request.status,
          certificate: btoa(await context.irreversibly(() => signer.sign(plan.requested))),
        }
  await context.updateStatus(certificateSigningRequests, { ...request, status })
}

function withFailure({ status }: CertificateSigningRequest, message: string, now: string) {
  const failed = {
    type: 'Failed',
    status: 'True',
    reason: 'SignerValidationFailure',
    message,
    lastUpdateTime: now,
  }
  return { ...status, conditions: [...(status.conditions ?? []), failed] }
}
