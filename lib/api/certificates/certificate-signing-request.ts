/**
 * CertificateSigningRequest (certificates.k8s.io/v1): a request for a signed certificate.
 *
 * Source: kubernetes pkg/apis/certificates/validation/validation.go, printers.go.
 */
import { messageOf } from '../../platform/assert.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import { isConditionTrue } from '../meta/conditions.ts'
import { checkEach, checkEnum, checkUnique, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue, required, tooLong } from '../meta/field-error.ts'
import { withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems } from '../meta/names.ts'
import { humanDuration } from '../meta/time.ts'
import type { CertificateSigningRequest } from '../types.ts'
import { parseCertificateRequest } from './certificate-request.ts'
import { signingProblems } from './request-status.ts'

const usages =
  `signing|digital signature|content commitment|key encipherment|key agreement|data encipherment|cert sign|crl sign|encipher only|decipher only|any|server auth|client auth|code signing|email protection|s/mime|ipsec end system|ipsec tunnel|ipsec user|timestamping|ocsp signing|microsoft sgc|netscape sgc`.split(
    '|',
  )
const expirationSecondsMin = 600

const signerNameText = 'must be a fully qualified domain and path of the form "example.com/signer-name"'
const signerNameLengthMax = 571

function validate({ spec }: CertificateSigningRequest): FieldErrors {
  const seconds = spec?.expirationSeconds ?? expirationSecondsMin
  const text = 'may not specify a duration less than 600 seconds (10 minutes)'
  return collect(
    requestProblems(spec?.request ?? ''),
    signerNameProblems(spec?.signerName ?? ''),
    !spec?.usages?.length && required('spec.usages'),
    checkEach('spec.usages', spec?.usages, (at, usage) => checkEnum(at, usage, usages)),
    checkUnique('spec.usages', spec?.usages),
    seconds < expirationSecondsMin && invalidValue('spec.expirationSeconds', seconds, text),
  )
}

function requestProblems(request: string): FieldErrors {
  try {
    parseCertificateRequest(request)
    return []
  } catch (error) {
    return [invalidValue('spec.request', request, messageOf(error))]
  }
}

function signerNameProblems(name: string): FieldErrors {
  const field = 'spec.signerName'
  if (name === '') return [required(field)]
  if (name === 'kubernetes.io/legacy-unknown')
    return [invalidValue(field, name, 'the legacy signerName is not allowed via this API version')]
  if (name.length > signerNameLengthMax) return [tooLong(field, signerNameLengthMax)]
  const [domain = '', path = '', ...more] = name.split('/')
  if (domain === '' || path === '' || more.length > 0) return [invalidValue(field, name, signerNameText)]
  if (!domain.includes('.'))
    return [invalidValue(field, name, 'should be a domain with at least two segments separated by dots')]
  return [domain, path].flatMap(dns1123SubdomainProblems).map((text) => invalidValue(field, name, text))
}

function conditionText({ status }: CertificateSigningRequest): string {
  const words: string[] = []
  const conditions = status?.conditions
  if (isConditionTrue(conditions, 'Denied')) words.push('Denied')
  else if (isConditionTrue(conditions, 'Approved')) words.push('Approved')
  else words.push('Pending')
  if (isConditionTrue(conditions, 'Failed')) words.push('Failed')
  if ((status?.certificate ?? '') !== '') words.push('Issued')
  return words.join(',')
}

const columns: readonly TableColumn<CertificateSigningRequest>[] = [
  nameColumn(),
  ageColumn(),
  column('SignerName', 'The requested signer.', ({ spec }) => spec?.signerName ?? none),
  column('Requestor', 'The requesting user.', ({ spec }) => spec?.username ?? ''),
  column('RequestedDuration', 'The requested validity period.', ({ spec }) =>
    spec?.expirationSeconds === undefined ? none : humanDuration(spec.expirationSeconds * 1000),
  ),
  column('Condition', 'Approval and issuance status.', conditionText),
]

export const certificateSigningRequests = defineKind<CertificateSigningRequest>({
  group: 'certificates.k8s.io',
  version: 'v1',
  kind: 'CertificateSigningRequest',
  resource: 'certificatesigningrequests',
  namespaced: false,
  definition: 'io.k8s.api.certificates.v1.CertificateSigningRequest',
  shortNames: ['csr'],
  nameFormat: 'path-segment',
  hasStatus: true,
  subresources: [
    {
      name: 'approval',
      verbs: ['get', 'patch', 'update'],
      group: 'certificates.k8s.io',
      version: 'v1',
      kind: 'CertificateSigningRequest',
    },
  ],
  // The spec is immutable. The server records the requesting user in it on create.
  prepareForUpdate: (next, previous) => withFields(next, { spec: previous.spec }),
  validate,
  validateStatusUpdate: signingProblems,
  columns,
  selectableFields: { 'spec.signerName': ({ spec }) => spec?.signerName ?? '' },
})
