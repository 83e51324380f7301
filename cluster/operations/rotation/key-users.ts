/** The API objects that hold something which the cluster's keys have signed. */
import { certificateSigningRequests } from '../../../lib/api/certificates/certificate-signing-request.ts'
import { configMaps } from '../../../lib/api/core/config-map.ts'
import { namespaces } from '../../../lib/api/core/namespace.ts'
import { isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { secrets } from '../../../lib/api/core/secret.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import type { Pod, Secret } from '../../../lib/api/persisted.ts'
import { type ComponentClient, keyOf, listAll } from '../../../lib/client/index.ts'

/** As `namespace/name`. */
export interface KeyUsers {
  /** The pods that mount a token, and usually `ca.crt`. */
  readonly pods: readonly string[]
  readonly tokenSecrets: readonly string[]
  /**
   * A CertificateSigningRequest is deleted an hour after it was answered, so this list misses older
   * certificates.
   */
  readonly signingRequests: readonly string[]
}

export async function findKeyUsers(api: ComponentClient): Promise<KeyUsers> {
  const { items: requests } = await listAll(api.resource(certificateSigningRequests), {})
  return {
    pods: (await podsWithTokens(api)).map(keyOf),
    tokenSecrets: (await tokenSecrets(api)).map(keyOf),
    signingRequests: requests
      .filter(({ spec, status }) => status.certificate && spec.signerName.startsWith('kubernetes.io/'))
      .map(keyOf),
  }
}

export async function hasPodsWithTokens(api: ComponentClient): Promise<boolean> {
  return (await podsWithTokens(api)).length > 0
}

/** The token controller fills a Secret that has no token. */
export async function clearTokenSecrets(api: ComponentClient): Promise<void> {
  for (const { metadata, immutable } of await tokenSecrets(api))
    if (!immutable)
      await api
        .resource(secrets, metadata.namespace)
        .patch(metadata.name, { data: { token: null } }, { type: 'merge' })
        .catch((error: unknown) => (isNotFound(error) ? undefined : Promise.reject(error)))
}

export async function findUnsignedSecret(api: ComponentClient): Promise<string | undefined> {
  const found = (await tokenSecrets(api)).find(({ data, immutable }) => !data?.['token'] && !immutable)
  return found && `Secret ${keyOf(found)}`
}

/** A copy of a CA file that the control plane keeps up to date. */
export interface PublishedBundle {
  readonly ca: 'ca' | 'front-proxy-ca'
  /** The kind, namespace and name of the object that holds the copy. */
  readonly object: string
  readonly bundle: string
}

export async function listPublishedBundles(api: ComponentClient): Promise<readonly PublishedBundle[]> {
  const named = async (name: string, namespace?: string) =>
    (await listAll(api.resource(configMaps, namespace), { fieldSelector: `metadata.name=${name}` })).items
  const found: PublishedBundle[] = []
  const add = (ca: PublishedBundle['ca'], object: string, bundle: string | undefined): void => {
    if (bundle !== undefined) found.push({ ca, object, bundle })
  }
  // Nothing is published in a namespace that is being deleted.
  const active = await listAll(api.resource(namespaces), { fieldSelector: 'status.phase=Active' })
  const names = new Set<string | undefined>(active.items.map(({ metadata }) => metadata.name))
  for (const map of await named('kube-root-ca.crt'))
    if (names.has(map.metadata.namespace)) add('ca', `ConfigMap ${keyOf(map)}`, map.data?.['ca.crt'] ?? '')
  for (const map of await named('extension-apiserver-authentication', 'kube-system')) {
    add('ca', `ConfigMap ${keyOf(map)}`, map.data?.['client-ca-file'])
    add('front-proxy-ca', `ConfigMap ${keyOf(map)}`, map.data?.['requestheader-client-ca-file'])
  }
  for (const secret of await tokenSecrets(api)) {
    const encoded = secret.data?.['ca.crt']
    if (encoded && !secret.immutable) add('ca', `Secret ${keyOf(secret)}`, atob(encoded))
  }
  return found
}

async function tokenSecrets(api: ComponentClient): Promise<readonly Secret[]> {
  const { items } = await listAll(api.resource(secrets), {
    fieldSelector: 'type=kubernetes.io/service-account-token',
  })
  return items.filter(({ metadata }) => metadata.deletionTimestamp === undefined)
}

async function podsWithTokens(api: ComponentClient): Promise<readonly Pod[]> {
  const hasToken = ({ spec }: Pod) =>
    spec.volumes?.some(({ projected }) => projected?.sources?.some((source) => source.serviceAccountToken))
  return (await listAll(api.resource(pods), {})).items.filter((pod) => !isPodTerminal(pod) && hasToken(pod))
}
