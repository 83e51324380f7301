/**
 * The addresses available to Services: the configured ranges plus ServiceCIDRs, minus reserved IPs.
 * Source: KEP-1880.
 */
import { type IpFamily, parseIpBlock } from '../../lib/api/meta/ip-address.ts'
import { conflict } from '../../lib/api/meta/status.ts'
import { ipAddresses, isOfService } from '../../lib/api/networking/ip-address.ts'
import { defaultServiceCidrName, serviceCIDRs } from '../../lib/api/networking/service-cidr.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Random } from '../../lib/platform/random.ts'
import { kindPrefix, storageKeyOf } from '../storage/keys.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { Parent } from '../storage/parents.ts'
import { addressAt, addressCountOf, type IpRange, staticOffset } from './ip-range.ts'

const randomAttemptsMax = 64

/** A range of a ServiceCIDR. */
interface AddedRange extends IpRange {
  readonly parent: Parent
}

/** Returns the additional ranges from ServiceCIDRs that are not being deleted. @throws StoreError */
export async function addedRanges(storage: ObjectStorage, family: IpFamily): Promise<readonly AddedRange[]> {
  const { objects } = await storage.list({ prefix: kindPrefix(serviceCIDRs) })
  return objects.flatMap((stored) => {
    const { metadata, spec } = stored.objectOf(serviceCIDRs)
    if (metadata.name === defaultServiceCidrName || metadata.deletionTimestamp) return []
    const refusalBy: Parent['refusalBy'] = (current) =>
      current && !current.object().metadata.deletionTimestamp
        ? undefined
        : conflict(
            serviceCIDRs,
            metadata.name,
            "it was deleted after the Service's IP was allocated; try again",
          )
    const parent = { key: stored.key, revision: stored.revision, isConfirmed: true, refusalBy }
    return (spec.cidrs ?? [])
      .map((cidr) => {
        const block = parseIpBlock(cidr)
        return block?.family === family ? { cidr, family, block, parent } : undefined
      })
      .filter(isDefined)
  })
}

/** Whether a user-created IPAddress object reserves the address. @throws StoreError */
export async function isReserved(storage: ObjectStorage, address: string): Promise<boolean> {
  const stored = await storage.get(storageKeyOf(ipAddresses, '', address))
  return stored !== undefined && !isOfService(stored.object())
}

/**
 * Yields candidate IPs: first random picks above each range's static band, then a full scan. The first
 * address of the first range is reserved for the `kubernetes` Service.
 */
export function* addressesToTry(ranges: readonly IpRange[], random: Random): Generator<string> {
  for (let draw = 0; draw < randomAttemptsMax; draw += 1) {
    for (const range of ranges) {
      const dynamic = addressCountOf(range) - 1 - staticOffset(range)
      if (dynamic > draw) yield addressAt(range, staticOffset(range) + random.int(dynamic))
    }
  }
  for (const range of ranges) {
    for (let at = range === ranges[0] ? 2 : 1; at < addressCountOf(range) - 1; at += 1)
      yield addressAt(range, at)
  }
}
