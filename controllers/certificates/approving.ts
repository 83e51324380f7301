/**
 * Auto-approves kubelet client CSRs if RBAC authorizes the requester: `selfnodeclient` for a node that renews
 * its certificate, and `nodeclient` for one that joins with a bootstrap token.
 * Source: Kubernetes pkg/controller/certificates/approver/sarapprove.go.
 */
import { subjectAccessReviews } from '../../lib/api/authorization/subject-access-review.ts'
import { parseCertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { DerError } from '../../lib/platform/encoding/der.ts'
import type { CertificateSigningRequest } from '../../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { kubeletClientProblem, kubeletClientSigner } from './signers.ts'

/** A permission that allows auto-approval: `create` on this subresource. */
export interface ApprovalRule {
  readonly subresource: 'selfnodeclient' | 'nodeclient'
  readonly message: string
}

const renewal: ApprovalRule = {
  subresource: 'selfnodeclient',
  message: 'Auto approving self kubelet client certificate after SubjectAccessReview.',
}
const joining: ApprovalRule = {
  subresource: 'nodeclient',
  message: 'Auto approving kubelet client certificate after SubjectAccessReview.',
}

/** The permissions to check, in order. Empty if the CSR needs manual approval. Pure. */
export function approvalRules({ spec, status }: CertificateSigningRequest): readonly ApprovalRule[] {
  const isDecided = (status.conditions ?? []).some(({ type }) => type === 'Approved' || type === 'Denied')
  if (isDecided || status.certificate || spec.signerName !== kubeletClientSigner) return []
  try {
    const request = parseCertificateRequest(spec.request)
    if (kubeletClientProblem(request, spec.usages ?? []) !== undefined) return []
    return request.commonName === spec.username ? [renewal, joining] : [joining]
  } catch (error) {
    if (error instanceof DerError) return []
    throw error
  }
}

export const certificateApprovingController: ControllerDefinition = {
  name: 'certificatesigningrequest-approving-controller',
  start: (setup) => {
    setup.reconcileEach(certificateSigningRequests, { name: 'certificate-approving', reconcile })
  },
}

async function reconcile(context: ReconcileContext, request: CertificateSigningRequest): Promise<void> {
  for (const rule of approvalRules(request)) {
    if (!(await isAllowed(context, request, rule))) continue
    const approved = {
      type: 'Approved',
      status: 'True',
      reason: 'AutoApproved',
      message: rule.message,
    }
    const conditions = [...(request.status.conditions ?? []), approved]
    const next = { ...request, status: { ...request.status, conditions } }
    await context.updateSubresource(certificateSigningRequests, 'approval', next)
    return
  }
}

async function isAllowed(
  context: ReconcileContext,
  { spec }: CertificateSigningRequest,
  { subresource }: ApprovalRule,
): Promise<boolean> {
  const review = await context.create(subjectAccessReviews, {
    apiVersion: 'authorization.k8s.io/v1',
    kind: 'SubjectAccessReview',
    metadata: {},
    spec: {
      user: spec.username,
      uid: spec.uid,
      groups: spec.groups,
      extra: spec.extra,
      resourceAttributes: {
        group: certificateSigningRequests.group,
        resource: certificateSigningRequests.resource,
        verb: 'create',
        subresource,
        version: '*',
      },
    },
  })
  return review.status?.allowed === true
}
