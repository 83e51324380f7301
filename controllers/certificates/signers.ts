/**
 * The four built-in signers and their constraints. Pure.
 *
 * | Signer | Subject | Usages |
 * | --- | --- | --- |
 * | kube-apiserver-client | any | client auth; optionally digital signature and key encipherment |
 * | kube-apiserver-client-kubelet | a node, no SANs | client auth, digital signature; optionally key encipherment |
 * | kubelet-serving | a node, with IP or DNS SANs | the same, with server auth instead |
 * | legacy-unknown | any | any |
 *
 * Source: Kubernetes pkg/controller/certificates/signer/signer.go, pkg/apis/certificates/helpers.go.
 */
import type { CertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { lookupTable } from '../../lib/platform/encoding/lookup-table.ts'

export const clientSigner = 'kubernetes.io/kube-apiserver-client'
export const kubeletClientSigner = 'kubernetes.io/kube-apiserver-client-kubelet'
export const kubeletServingSigner = 'kubernetes.io/kubelet-serving'
const legacySigner = 'kubernetes.io/legacy-unknown'

export const nodesGroup = 'system:nodes'
export const nodeUserPrefix = 'system:node:'

type Check = (request: CertificateRequest, usages: readonly string[]) => string | undefined

const checks = lookupTable<Check>({
  [clientSigner]: (_, usages) => clientProblem(usages),
  [kubeletClientSigner]: kubeletClientProblem,
  [kubeletServingSigner]: kubeletServingProblem,
  [legacySigner]: () => undefined,
})

/** True for a signer whose requests this cluster signs. */
export function isOwnSigner(name: string): boolean {
  return Object.hasOwn(checks, name)
}

/** Returns the constraint that the request violates, if any. */
export function signerProblem(
  signer: string,
  request: CertificateRequest,
  usages: readonly string[],
): string | undefined {
  return checks[signer]?.(request, usages)
}

function clientProblem(usages: readonly string[]): string | undefined {
  const allowed = ['digital signature', 'key encipherment', 'client auth']
  const other = usages.find((usage) => !allowed.includes(usage))
  if (other !== undefined) return `invalid usage for client certificate: ${other}`
  return usages.includes('client auth')
    ? undefined
    : 'missing required usage for client certificate: client auth'
}

function nodeProblem({ commonName, organizations }: CertificateRequest): string | undefined {
  if (organizations.length !== 1 || organizations[0] !== nodesGroup)
    return `subject organization is not ${nodesGroup}`
  return commonName.startsWith(nodeUserPrefix)
    ? undefined
    : `subject common name does not begin with ${nodeUserPrefix}`
}

/** Requires an exact match, except that key encipherment applies only to RSA and is optional. */
function usageProblem(usages: readonly string[], purpose: string): string | undefined {
  const wanted = new Set(['digital signature', 'key encipherment', purpose])
  const hasValidUsages =
    usages.every((usage) => wanted.has(usage)) &&
    usages.includes('digital signature') &&
    usages.includes(purpose)
  return hasValidUsages ? undefined : `usages did not match [${[...wanted].join(', ')}]`
}

/** Why a request is not a valid request for a kubelet's client certificate. Undefined if it is valid. */
export function kubeletClientProblem(
  request: CertificateRequest,
  usages: readonly string[],
): string | undefined {
  const { dnsNames, emailAddresses, ipAddresses, uris } = request
  if (dnsNames.length > 0) return 'DNS subjectAltNames are not allowed'
  if (emailAddresses.length > 0) return 'email subjectAltNames are not allowed'
  if (ipAddresses.length > 0) return 'IP subjectAltNames are not allowed'
  if (uris.length > 0) return 'URI subjectAltNames are not allowed'
  return nodeProblem(request) ?? usageProblem(usages, 'client auth')
}

function kubeletServingProblem(request: CertificateRequest, usages: readonly string[]): string | undefined {
  const { dnsNames, emailAddresses, ipAddresses, uris } = request
  if (dnsNames.length + ipAddresses.length === 0) return 'DNS or IP subjectAltName is required'
  if (emailAddresses.length > 0) return 'email subjectAltNames are not allowed'
  if (uris.length > 0) return 'URI subjectAltNames are not allowed'
  return nodeProblem(request) ?? usageProblem(usages, 'server auth')
}
