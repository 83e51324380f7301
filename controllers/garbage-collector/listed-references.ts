/**
 * Lists the owner references in the custom and aggregated kinds, whose watches cannot catch up on request.
 *
 * A failed list proves no absence. But one broken API must not stop every foreground deletion, so a kind
 * whose lists in a namespace have all failed for 30 s is left to its watch, on which Kubernetes always
 * relies.
 */
import type { Resource } from '../../lib/api/kind.ts'
import type { OwnerReference } from '../../lib/api/types.ts'
import { coalesceReads, listAll } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerEnvironment } from '../framework/controller.ts'
import { inBatches } from '../framework/slow-start.ts'
import { nameOf, syncMsMax } from './found-kinds.ts'

export interface References {
  /** The references of the listed objects to other objects. */
  readonly references: readonly OwnerReference[]
  /** Set while the missing list of a kind delays decisions. */
  readonly wait?: string
}

/** The kinds that failed in the latest lists of a namespace. */
interface Outage {
  /** When each kind's consecutive failures began. */
  readonly sinceMs: ReadonlyMap<string, number>
  readonly lastMs: number
}

/** Returns a function that lists a namespace, or else the cluster. Each list begins after its call. */
export function referenceLister(
  { client, platform: { clock } }: ControllerEnvironment,
  kinds: () => readonly Resource[],
): (namespace: string | undefined) => Promise<References> {
  const outages = new Map<string | undefined, Outage>()
  return coalesceReads(async (namespace): Promise<References> => {
    // A failure after a long pause says nothing about the time between.
    for (const [key, { lastMs }] of outages)
      if (clock.monotonicMs() - lastMs >= syncMsMax) outages.delete(key)
    const earlier = outages.get(namespace)?.sinceMs
    const sinceMs = new Map<string, number>()
    const references: OwnerReference[] = []
    let wait: string | undefined
    const listed = kinds().filter(({ namespaced }) => namespaced || namespace === undefined)
    await inBatches(listed, async (kind) => {
      try {
        const { items } = await listAll(client.resource(kind, namespace), { isMetadataOnly: true })
        for (const { metadata } of items)
          references.push(...(metadata.ownerReferences ?? []).filter(({ uid }) => uid !== metadata.uid))
      } catch (error) {
        const name = nameOf(kind)
        const nowMs = clock.monotonicMs()
        const firstMs = earlier?.get(name) ?? nowMs
        sinceMs.set(name, firstMs)
        if (nowMs - firstMs < syncMsMax)
          wait = `a foreground deletion waits up to 30 s for a list of ${name}: ${messageOf(error)}`
      }
    })
    if (sinceMs.size > 0) outages.set(namespace, { sinceMs, lastMs: clock.monotonicMs() })
    else outages.delete(namespace)
    return wait === undefined ? { references } : { references, wait }
  })
}
