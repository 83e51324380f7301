/** The API objects that hold something which the cluster's keys have signed. */
import { certificateSigningRequests } from '../../../api/certificates/certificate-signing-request.ts'
import { configMaps } from '../../../api/core/config-map.ts'
import { namespaces } from '../../../api/core/namespace.ts'
import { isPodTerminal } from '../../../api/core/pod-conditions.ts'
import { pods } from '../../../api/core/pod.ts'
import { secrets } from '../../../api/core/secret.ts'
import { isNotFound } from '../../../api/meta/status.ts'
import type { Pod, Secret } from '../../../api/persisted.ts'
import { type ApiClient, keyOf, listAll } from '../../../client/index.ts'

/** As `namespace/name`. */
export interface KeyUsers {
  /** They mount a token, and usually `ca.crt`. */
  readonly pods: readonly string[]
  readonly tokenSecrets: readonly string[]
  /** A request is deleted an hour after it was answered, so older certificates are not known. */
  readonly signingRequests: readonly string[]
}

export async function findKeyUsers(api: ApiClient): Promise<KeyUsers> {
  const { items: requests } = await listAll(api.resource(certificateSigningRequests), {})
  return {
    pods: (await podsWithTokens(api)).map(keyOf),
    tokenSecrets: (await tokenSecrets(api)).map(keyOf),
    signingRequests: requests
      .filter(({ spec, status }) => status?.certificate && spec.signerName.startsWith('kubernetes.io/'))
      .map(keyOf),
  }
}

export async function hasPodsWithTokens(api: ApiClient): Promise<boolean> {
  return (await podsWithTokens(api)).length > 0
}

/** The token controller fills a Secret that has no token. */
export async function clearTokenSecrets(api: ApiClient): Promise<void> {
  for (const { metadata, immutable } of await tokenSecrets(api))
    if (!immutable)
      await api
        .resource(secrets, metadata.namespace)
        .patch(metadata.name, { data: { token: null } }, { type: 'merge' })
        .catch((error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)))
}

export async function findUnsignedSecret(api: ApiClient): Promise<string | undefined> {
  const found = (await tokenSecrets(api)).find(({ data, immutable }) => !data?.['token'] && !immutable)
  return found && `Secret ${keyOf(found)}`
}

export async function findStaleRootCa(
  api: ApiClient,
  isCurrent: (bundle: string) => boolean,
): Promise<string | undefined> {
  const { items } = await listAll(api.resource(configMaps), {
    fieldSelector: 'metadata.name=kube-root-ca.crt',
  })
  // Nothing is published in a namespace that is being deleted.
  const active = await listAll(api.resource(namespaces), { fieldSelector: 'status.phase=Active' })
  const names = new Set(active.items.map(({ metadata }) => metadata.name))
  const found = items.find(
    ({ metadata, data }) => names.has(metadata.namespace ?? '') && !isCurrent(data?.['ca.crt'] ?? ''),
  )
  return found && `ConfigMap ${keyOf(found)}`
}

async function tokenSecrets(api: ApiClient): Promise<readonly Secret[]> {
  const { items } = await listAll(api.resource(secrets), {
    fieldSelector: 'type=kubernetes.io/service-account-token',
  })
  return items.filter(({ metadata }) => metadata.deletionTimestamp === undefined)
}

async function podsWithTokens(api: ApiClient): Promise<readonly Pod[]> {
  const hasToken = ({ spec }: Pod) =>
    spec?.volumes?.some(({ projected }) => projected?.sources?.some((source) => source.serviceAccountToken))
  return (await listAll(api.resource(pods), {})).items.filter((pod) => !isPodTerminal(pod) && hasToken(pod))
}
