/**
 * CertificateApproval requires the `approve` verb on a CSR's signer to approve or deny the CSR.
 * Source: k8s.io/kubernetes plugin/pkg/admission/certificates/approval.
 */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import { mayActForSigner } from './certificate-signer.ts'
import type { AdmissionPlugin } from './plugin.ts'

export function certificateApproval(parts: { readonly authorizer: Authorizer }): AdmissionPlugin {
  return {
    name: 'CertificateApproval',
    async validate({ kind, subresource, name, user, oldObject }) {
      if (kind.resource !== 'certificatesigningrequests' || subresource !== 'approval') return
      const signer = String(fieldOf(oldObject?.['spec'], 'signerName') ?? '')
      if (await mayActForSigner(parts.authorizer, user, 'approve', signer)) return
      const problem = `user not permitted to approve requests with signerName ${JSON.stringify(signer)}`
      throw forbidden(kind, name, problem)
    },
  }
}
