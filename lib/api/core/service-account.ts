/** ServiceAccount (v1): an identity for pods. */
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ServiceAccount } from '../types.ts'

const enforcing = 'kubernetes.io/enforce-mountable-secrets'

/** Keeps only the name of each secret reference. The secret is always in the same namespace. */
function withLocalSecrets(account: ServiceAccount): ServiceAccount {
  return withFields(account, { secrets: account.secrets?.map(({ name }) => ({ name })) })
}

export const serviceAccounts = defineKind<ServiceAccount>({
  group: '',
  version: 'v1',
  kind: 'ServiceAccount',
  resource: 'serviceaccounts',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.ServiceAccount',
  deletionReturnsObject: true,
  shortNames: ['sa'],
  subresources: [
    { name: 'token', verbs: ['create'], group: 'authentication.k8s.io', version: 'v1', kind: 'TokenRequest' },
  ],
  prepareForCreate: withLocalSecrets,
  prepareForUpdate: withLocalSecrets,
  warnings: ({ metadata }) =>
    metadata.annotations?.[enforcing] === undefined
      ? []
      : [
          `metadata.annotations[${enforcing}]: deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets`,
        ],
  columns: [
    nameColumn(),
    column('Secrets', 'Number of secrets.', ({ secrets }) => (secrets ?? []).length),
    ageColumn(),
  ],
})

/** How the name of the volume begins that admission adds to a pod for its ServiceAccount's token. */
export const tokenVolumePrefix = 'kube-api-access-'
