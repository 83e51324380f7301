/**
 * CertificateSigning requires the `sign` verb on a CSR's signer to change the certificate or conditions in
 * its status.
 * Source: k8s.io/kubernetes plugin/pkg/admission/certificates/signing.
 */
import { deepEqual, fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import { mayActForSigner } from './certificate-signer.ts'
import type { AdmissionPlugin } from './plugin.ts'

export function certificateSigning(parts: { readonly authorizer: Authorizer }): AdmissionPlugin {
  return {
    name: 'CertificateSigning',
    async validate({ kind, subresource, name, user, object, oldObject }) {
      if (kind.resource !== 'certificatesigningrequests' || subresource !== 'status') return
      const isSame = ['certificate', 'conditions'].every((field) =>
        deepEqual(fieldOf(object?.['status'], field), fieldOf(oldObject?.['status'], field)),
      )
      if (isSame) return
      const signer = String(fieldOf(oldObject?.['spec'], 'signerName') ?? '')
      if (await mayActForSigner(parts.authorizer, user, 'sign', signer)) return
      throw forbidden(
        kind,
        name,
        `user not permitted to sign requests with signerName ${JSON.stringify(signer)}`,
      )
    },
  }
}
