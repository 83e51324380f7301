/**
 * Invalidates auto-generated legacy ServiceAccount tokens after a year without use, and deletes them a year
 * later. Manually created and mounted tokens are kept.
 * Source: Kubernetes pkg/controller/serviceaccount/legacy_serviceaccount_token_cleaner.go; KEP-2799.
 */
import { configMaps } from '../lib/api/core/config-map.ts'
import { pods as podResource } from '../lib/api/core/pod.ts'
import { secrets } from '../lib/api/core/secret.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import { parseApiTime } from '../lib/api/meta/time.ts'
import type { ConfigMap, Pod, Secret, ServiceAccount } from '../lib/api/persisted.ts'
import type { ControllerDefinition, ReconcileContext } from './framework/controller.ts'
import { unlessChanged } from './framework/errors.ts'
import { accountNameAnnotation, accountUidAnnotation, tokenSecrets } from './service-account-token.ts'

const dayMs = 86_400_000
export const unusedMs = 365 * dayMs
/** The ConfigMap in which the apiserver records when usage tracking began. */
export const trackingMap = {
  namespace: 'kube-system',
  name: 'kube-apiserver-legacy-service-account-token-tracking',
}
const trackingScope = { namespace: trackingMap.namespace, fieldSelector: `metadata.name=${trackingMap.name}` }
export const lastUsedLabel = 'kubernetes.io/legacy-token-last-used'
export const invalidSinceLabel = 'kubernetes.io/legacy-token-invalid-since'

/** Dates have no time, so the end of the day is assumed. */
function endOfDay(date: string | undefined): number | undefined {
  const startMs = parseApiTime(`${date}T00:00:00Z`)
  return startMs === undefined ? undefined : startMs + dayMs
}

export interface ObservedToken {
  readonly secret: Secret
  readonly account: ServiceAccount | undefined
  /** Pods of its namespace. */
  readonly pods: readonly Pod[]
  readonly nowMs: number
}

/** Decides whether to keep, invalidate or delete a token Secret. Pure. */
export function planToken({ secret, account, pods, nowMs }: ObservedToken): 'keep' | 'mark' | 'delete' {
  const { name, creationTimestamp, labels, annotations } = secret.metadata
  const isOld = (ms: number | undefined) => ms !== undefined && ms + unusedMs <= nowMs
  const isOwn = account?.metadata.uid === annotations?.[accountUidAnnotation]
  const isAutomatic = isOwn && (account?.secrets ?? []).some((reference) => reference.name === name)
  const lastUsed = labels?.[lastUsedLabel]
  const isUsed = lastUsed !== undefined && !isOld(endOfDay(lastUsed))
  const isMounted = pods.some(({ spec }) =>
    spec.volumes?.some((volume) => volume.secret?.secretName === name),
  )
  if (!isAutomatic || isUsed || isMounted || !isOld(parseApiTime(creationTimestamp))) return 'keep'
  const invalidSince = labels?.[invalidSinceLabel]
  if (invalidSince === undefined) return 'mark'
  return isOld(endOfDay(invalidSince)) ? 'delete' : 'keep'
}

export const legacyTokenCleanerController: ControllerDefinition = {
  name: 'legacy-serviceaccount-token-cleaner-controller',
  start: (setup) => {
    setup.watch(secrets, tokenSecrets)
    setup.watch(serviceAccounts)
    setup.watch(podResource)
    setup.watch(configMaps, trackingScope)
    setup.every('legacy-token-cleaner', dayMs, clean)
  },
}

/** Whether usage has been tracked for at least the cleanup period. */
function isTracked(map: ConfigMap | undefined, nowMs: number): boolean {
  const sinceMs = endOfDay(map?.data?.since)
  return sinceMs !== undefined && sinceMs + unusedMs <= nowMs
}

async function clean(context: ReconcileContext): Promise<void> {
  const nowMs = context.nowMs()
  if (!isTracked(context.read(configMaps, trackingScope).get(trackingMap.namespace, trackingMap.name), nowMs))
    return
  for (const secret of context.read(secrets, tokenSecrets).list()) {
    const { namespace, resourceVersion, annotations } = secret.metadata
    const account = context.read(serviceAccounts).get(namespace, annotations?.[accountNameAnnotation] ?? '')
    const action = planToken({ secret, account, pods: context.read(podResource).list(namespace), nowMs })
    if (action === 'delete') await context.delete(secrets, secret)
    if (action !== 'mark') continue
    const metadata = { resourceVersion, labels: { [invalidSinceLabel]: context.now().slice(0, 10) } }
    await unlessChanged(context.patch(secrets, secret, { metadata }, { type: 'merge' }))
  }
}
