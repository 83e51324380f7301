/**
 * Authorizes the `approve` and `sign` verbs against a signer's name or its domain wildcard (`example.com/*`).
 */
import type { User } from '../authn/user.ts'
import type { Authorizer } from '../authz/authorizer.ts'

/** Source: k8s.io/kubernetes plugin/pkg/admission/certificates/util.go. */
export async function mayActForSigner(
  authorizer: Authorizer,
  user: User,
  verb: 'approve' | 'sign',
  signer: string,
): Promise<boolean> {
  const domain = signer.split('/')[0] ?? ''
  for (const name of [signer, `${domain}/*`]) {
    const decision = await authorizer.authorize({
      user,
      verb,
      isResource: true,
      group: 'certificates.k8s.io',
      version: '*',
      resource: 'signers',
      subresource: '',
      namespace: '',
      name,
      path: '',
    })
    if (decision.allowed) return true
  }
  return false
}
