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
import { keyOf } from '../../lib/client/index.ts'
import type { Controller, ControllerContext } from '../framework/controller.ts'
import { ignoreNotFound } from '../framework/errors.ts'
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
  const isDecided = (status?.conditions ?? []).some(({ type }) => type === 'Approved' || type === 'Denied')
  if (!spec || isDecided || status?.certificate || spec.signerName !== kubeletClientSigner) return []
  try {
    const request = parseCertificateRequest(spec.request)
    if (kubeletClientProblem(request, spec.usages ?? []) !== undefined) return []
    return request.commonName === spec.username ? [renewal, joining] : [joining]
  } catch (error) {
    if (error instanceof DerError) return []
    throw error
  }
}

export const certificateApprovingController: Controller = {
  name: 'certificatesigningrequest-approving-controller',
  start: (context) => {
    const queue = context.reconciler('certificate-approving', {
      reconcile: (name, signal) => reconcile(context, name, signal),
    })
    context.informer(certificateSigningRequests).onChange({
      add: (request) => queue.add(keyOf(request)),
      update: (_, request) => queue.add(keyOf(request)),
    })
  },
}

async function reconcile(context: ControllerContext, name: string, signal: AbortSignal): Promise<void> {
  const request = context.informer(certificateSigningRequests).get(undefined, name)
  for (const rule of request ? approvalRules(request) : []) {
    if (!request || !(await isAllowed(context, request, rule, signal))) continue
    const approved = {
      type: 'Approved',
      status: 'True',
      reason: 'AutoApproved',
      message: rule.message,
    }
    const conditions = [...(request.status?.conditions ?? []), approved]
    const next = { ...request, status: { ...request.status, conditions } }
    const resource = context.client.resource(certificateSigningRequests)
    await ignoreNotFound(resource.updateSubresource(name, 'approval', next, { signal }))
    return
  }
}

async function isAllowed(
  { client }: ControllerContext,
  { spec }: CertificateSigningRequest,
  { subresource }: ApprovalRule,
  signal: AbortSignal,
): Promise<boolean> {
  const review = await client.resource(subjectAccessReviews).create(
    {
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
    },
    { signal },
  )
  return review.status?.allowed === true
}
