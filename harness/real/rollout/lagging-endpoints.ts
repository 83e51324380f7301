/** Makes the proxies follow the application's endpoints as late as those of a real cluster do. */
import { services } from '../../../lib/api/core/service.ts'
import { endpointLagAnnotation } from '../../../lib/api/core/test-annotations.ts'
import { matchesLabels, selectorFromLabels } from '../../../lib/api/meta/selector.ts'
import { isNotFound } from '../../../lib/api/meta/status.ts'
import { replicaKey } from '../application/pod-observer.ts'
import { type ApplicationSite, ownAmong, podsAt } from './site.ts'

/** kube-proxy's default `minSyncPeriod`. */
export const defaultEndpointLagMs = 1_000

/** Annotates each Service that selects a pod of the application. A lag of 0 removes the annotation. */
export async function setEndpointLag(site: ApplicationSite, lagMs: number): Promise<void> {
  const client = site.internals.client.resource(services, site.namespace)
  const pods = await podsAt(site)
  const { items } = await client.list({ labelSelector: `!${replicaKey}` })
  const wanted = lagMs > 0 ? `${lagMs}ms` : undefined
  for (const { metadata, spec } of await ownAmong(site, items)) {
    const isOwn =
      spec.selector &&
      pods.some((pod) => matchesLabels(selectorFromLabels(spec.selector), pod.metadata.labels))
    if (!isOwn || metadata.annotations?.[endpointLagAnnotation] === wanted) continue
    const patch = { metadata: { annotations: { [endpointLagAnnotation]: wanted ?? null } } }
    await client.patch(metadata.name, patch, { type: 'merge' }).catch((error: unknown) => {
      if (!isNotFound(error)) throw error
    })
  }
}
