/**
 * CertificateSubjectRestriction rejects `kubernetes.io/kube-apiserver-client` CSRs for the `system:masters`
 * group, whose access RBAC cannot revoke.
 * Source: k8s.io/kubernetes plugin/pkg/admission/certificates/subjectrestriction.
 */
import { parseCertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { mastersGroup } from '../authn/user.ts'
import type { AdmissionPlugin } from './plugin.ts'

const clientSigner = 'kubernetes.io/kube-apiserver-client'

export function certificateSubjectRestriction(): AdmissionPlugin {
  return {
    name: 'CertificateSubjectRestriction',
    async validate(attributes) {
      const { kind, object, operation, subresource } = attributes
      const isNew = operation === 'CREATE' && subresource === ''
      if (kind.resource !== 'certificatesigningrequests' || !isNew) return
      const spec = object?.['spec']
      if (fieldOf(spec, 'signerName') !== clientSigner) return
      const problem = subjectProblem(String(fieldOf(spec, 'request') ?? ''))
      if (problem !== undefined) throw forbidden(kind, attributes.name, problem)
    },
  }
}

function subjectProblem(request: string): string | undefined {
  try {
    if (!parseCertificateRequest(request).organizations.includes(mastersGroup)) return undefined
    return `use of ${clientSigner} signer with ${mastersGroup} group is not allowed`
  } catch (error) {
    return `unable to parse csr: ${messageOf(error)}`
  }
}
