/**
 * The ConfigMap from which extension apiservers read the client CAs and the front proxy's settings.
 *
 * Replicas can have different CAs, as they do during a rotation, so the ConfigMap holds the union. Each
 * replica adds its own entries, and claims them by their digests in its identity Lease. An entry that no live
 * replica claims is removed. kube-apiserver keeps a CA until it expires, which leaves a leaked one trusted.
 * Source: k8s.io/kubernetes pkg/controlplane/controller/clusterauthenticationtrust.
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { canonicalJson, fieldOf, isArray } from '../../lib/api/meta/json.ts'
import { anyKind } from '../../lib/api/meta/kind-definition.ts'
import type { Named } from '../../lib/api/persisted.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Parts } from '../parts.ts'
import { storageKeyOf } from '../storage/keys.ts'
import { ensureObject } from './writer.ts'

const metadata = { name: 'extension-apiserver-authentication', namespace: 'kube-system' }
const claimsAnnotation = 'apiserver.skedia.dev/authentication-digests'

/**
 * Updates the ConfigMap with this replica's entries, and removes unclaimed ones. The caller must read
 * `published` before the Leases in `replicas`. Otherwise `published` could contain the entries of a replica
 * that started between the two reads, and those entries would be removed.
 */
export async function reconcileExtensionAuthentication(
  parts: Parts,
  published: KubeObject | undefined,
  replicas: readonly KubeObject[],
): Promise<void> {
  const claims = replicas.map((lease) => lease.metadata.annotations?.[claimsAnnotation]?.split(','))
  // A kube-apiserver, or a replica of an earlier release, publishes no claims and may need any entry.
  const isClaimed = (digest: string): boolean => claims.some((digests) => digests?.includes(digest) ?? true)
  const unclaimed = digestsOf(parts, published?.['data']).filter((digest) => !isClaimed(digest))
  const merged = (current: KubeObject): KubeObject => ({
    ...current,
    data: mergedData(parts, current['data'], unclaimed),
  })
  if (published && canonicalJson(merged(published)) === canonicalJson(published)) return
  await ensureObject(parts, anyKind(configMaps), extensionAuthentication(parts), merged)
}

export async function readExtensionAuthentication(parts: Parts): Promise<KubeObject | undefined> {
  const key = storageKeyOf(configMaps, metadata.namespace, metadata.name)
  return (parts.cachers.peek(configMaps, key) ?? (await parts.storage.get(key)))?.object()
}

/** The ConfigMap with only this replica's entries. */
export function extensionAuthentication(parts: Parts): Named<KubeObject> {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: mergedData(parts, {}, []) }
}

/** The annotation for this replica's Lease. */
export function authenticationClaims(parts: Parts): Readonly<Record<string, string>> {
  return { [claimsAnnotation]: digestsOf(parts, ownData(parts)).join(',') }
}

function ownData({ config }: Parts): Readonly<Record<string, string | undefined>> {
  const proxy = config.authentication?.frontProxy
  return {
    'client-ca-file': config.tls.certificateAuthority,
    'requestheader-allowed-names': proxy && JSON.stringify(proxy.allowedNames),
    'requestheader-client-ca-file': proxy?.authorities,
    'requestheader-extra-headers-prefix': proxy && JSON.stringify(proxy.extraHeaderPrefixes),
    'requestheader-group-headers': proxy && JSON.stringify(proxy.groupHeaders),
    'requestheader-uid-headers': proxy && JSON.stringify(proxy.uidHeaders),
    'requestheader-username-headers': proxy && JSON.stringify(proxy.usernameHeaders),
  }
}

/**
 * Merges this replica's entries into `data`. Existing entries keep their order, so that all replicas compute
 * the same text.
 */
function mergedData(parts: Parts, data: unknown, unclaimed: readonly string[]): Record<string, string> {
  const merged: Record<string, string> = {}
  for (const [key, own] of Object.entries(ownData(parts))) {
    const present = fieldOf(data, key)
    if (present === undefined && own === undefined) continue
    const kept = entriesOf(key, present).filter((entry) => !unclaimed.includes(digestOf(parts, key, entry)))
    const entries = [...new Set([...kept, ...entriesOf(key, own)])]
    merged[key] = isBundle(key) ? entries.map((entry) => `${entry}\n`).join('\n') : JSON.stringify(entries)
  }
  return merged
}

function digestsOf(parts: Parts, data: unknown): readonly string[] {
  return Object.keys(ownData(parts)).flatMap((key) =>
    entriesOf(key, fieldOf(data, key)).map((entry) => digestOf(parts, key, entry)),
  )
}

function digestOf({ platform }: Parts, key: string, entry: string): string {
  return toHex(platform.crypto.digest(`${key}=${entry}`)).slice(0, 16)
}

/** Whether the key holds a PEM bundle. The other keys hold JSON lists. */
function isBundle(key: string): boolean {
  return key.endsWith('ca-file')
}

function entriesOf(key: string, text: unknown): readonly string[] {
  if (typeof text !== 'string') return []
  // A CA file can also hold comments or a private key. Simulated CAs are plain names.
  if (isBundle(key))
    return (
      text.match(text.includes('-----') ? /-{5}BEGIN CERTIFICATE-+[^-]+-+END CERTIFICATE-----/g : /.+/g) ?? []
    )
  try {
    const list: unknown = JSON.parse(text)
    return isArray(list) ? list.map(String) : []
  } catch {
    return [] // A user has damaged the list, and each replica adds its entries again.
  }
}
