/**
 * Lists the owner references in the custom and aggregated kinds, whose watches cannot catch up on request.
 *
 * A failed list proves no absence. But one broken API must not stop every foreground deletion, so a kind
 * whose lists have all failed for 30 s is left to its watch, on which Kubernetes always relies.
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

/** Consecutive failed lists of a kind. */
interface Outage {
  readonly firstMs: number
  readonly lastMs: number
}

/** Returns a function that lists a namespace, or else the cluster. Each list begins after its call. */
export function referenceLister(
  { client, platform: { clock } }: ControllerEnvironment,
  kinds: () => readonly Resource[],
): (namespace: string | undefined) => Promise<References> {
  const outages = new WeakMap<Resource, Outage>()
  return coalesceReads(async (namespace): Promise<References> => {
    const references: OwnerReference[] = []
    let wait: string | undefined
    const listed = kinds().filter(({ namespaced }) => namespaced || namespace === undefined)
    await inBatches(listed, async (kind) => {
      const startMs = clock.monotonicMs()
      try {
        const { items } = await listAll(client.resource(kind, namespace), { isMetadataOnly: true })
        for (const { metadata } of items)
          references.push(...(metadata.ownerReferences ?? []).filter(({ uid }) => uid !== metadata.uid))
        outages.delete(kind)
      } catch (error) {
        const [earlier, lastMs] = [outages.get(kind), clock.monotonicMs()]
        // A failure after a long pause says nothing about the time between.
        const firstMs = earlier && startMs - earlier.lastMs < syncMsMax ? earlier.firstMs : lastMs
        outages.set(kind, { firstMs, lastMs })
        if (lastMs - firstMs < syncMsMax)
          wait = `a foreground deletion waits up to 30 s for a list of ${nameOf(kind)}: ${messageOf(error)}`
      }
    })
    return wait === undefined ? { references } : { references, wait }
  })
}
