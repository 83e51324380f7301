/** Where an application runs, and the queries about its pods that the files of this directory share. */
import type { ClusterInternals } from '../../../cluster/library/internals.ts'
import type { Cluster } from '../../../cluster/library/types.ts'
import { isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import type { Pod } from '../../../lib/api/persisted.ts'
import type { ApiObject } from '../../../lib/client/index.ts'
import { byNaturalOrder } from '../../../lib/trace/wording.ts'
import type { Belongings } from './belongings.ts'

/** The label of the clients' pod, and the key of the taint of a node that is reserved for that pod. */
export const clientKey = 'skedia.dev/client'
/** Every pod of the namespace that is meant to keep running. */
export const defaultSelector = `!${clientKey},!job-name`

export interface ApplicationSite {
  readonly cluster: Cluster
  readonly internals: ClusterInternals
  readonly namespace: string
  readonly selector: string
  /** Set if the application was installed on a cluster that others use too. */
  readonly belongings?: Belongings | undefined
}

/** Leaves out the objects of others, which a selector may match too. */
export async function ownAmong<T extends ApiObject>(
  { belongings }: Pick<ApplicationSite, 'belongings'>,
  objects: readonly T[],
): Promise<readonly T[]> {
  return belongings ? belongings.keepOwn(objects) : objects
}

/** The application's pods by name, including those that are terminating. */
export async function podsAt(site: ApplicationSite): Promise<readonly Pod[]> {
  const { internals, namespace, selector } = site
  const { items } = await internals.client.resource(pods, namespace).list({ labelSelector: selector })
  return (await ownAmong(site, items))
    .filter((pod) => !isPodTerminal(pod) || pod.metadata.deletionTimestamp !== undefined)
    .sort((a, b) => byNaturalOrder(a.metadata.name, b.metadata.name))
}
