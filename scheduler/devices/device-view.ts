/**
 * Claims, classes and devices as the scheduler must see them, so that it never allocates a device twice.
 *
 * The cache may lack an allocation that is being written, or whose write timed out and can still land. The
 * view therefore keeps its own version of such a claim until the cache has a newer one. Every write is
 * conditional on the resourceVersion of the kept version, so once the cache has a newer one, the write has
 * either been applied or never will be.
 */
import type { DeviceClass, ResourceClaim, ResourceSlice } from '../../lib/api/persisted.ts'
import { deviceClasses } from '../../lib/api/resource/device-class.ts'
import { resourceClaims } from '../../lib/api/resource/resource-claim.ts'
import { resourceSlices } from '../../lib/api/resource/resource-slice.ts'
import { type Informer, type Informers, keyOf, objectKey } from '../../lib/client/index.ts'
import type { DeviceSupply } from './allocator.ts'
import { Inventory } from './inventory.ts'
import { DeviceLedger } from './ledger.ts'

export interface DeviceInformers {
  readonly claims: Informer<ResourceClaim>
  readonly slices: Informer<ResourceSlice>
  readonly classes: Informer<DeviceClass>
}

/** Registers the informers. Call it before waiting for cache sync. */
export function deviceInformers(informers: Informers): DeviceInformers {
  const scope = { isOptional: true }
  return {
    claims: informers.for(resourceClaims, scope).orEmpty,
    slices: informers.for(resourceSlices, scope).orEmpty,
    classes: informers.for(deviceClasses, scope).orEmpty,
  }
}

interface Assumed {
  claim: ResourceClaim
  /** The uids of the pods that are being bound with the claim. This entry is kept while there are any. */
  readonly holders: Set<string>
  /** Whether this version has been sent to the apiserver, and so may be stored. */
  isSent: boolean
}

export class DeviceView {
  readonly informers: DeviceInformers
  readonly #assumed = new Map<string, Assumed>()
  #inventory: Inventory | undefined

  constructor(informers: DeviceInformers) {
    this.informers = informers
    const reset = (): void => (this.#inventory = undefined)
    informers.slices.onChange({ add: reset, update: reset, delete: reset })
  }

  claim(namespace: string, name: string): ResourceClaim | undefined {
    const key = objectKey(namespace, name)
    const cached = this.informers.claims.get(namespace, name)
    const assumed = this.#assumed.get(key)
    if (assumed === undefined) return cached
    const { resourceVersion } = assumed.claim.metadata
    const isCacheBehind = BigInt(this.informers.claims.resourceVersion() ?? 0) < BigInt(resourceVersion)
    if (assumed.holders.size > 0 || isCacheBehind || cached?.metadata.resourceVersion === resourceVersion)
      return assumed.claim
    this.#assumed.delete(key)
    return cached
  }

  /** The devices, and what all claims use of them now. */
  supply(): DeviceSupply {
    const { claims, slices, classes } = this.informers
    const inventory = (this.#inventory ??= new Inventory(slices.list()))
    const ledger = new DeviceLedger()
    const known = new Map(
      [...claims.list(), ...Array.from(this.#assumed.values(), ({ claim }) => claim)].map((claim) => [
        keyOf(claim),
        claim,
      ]),
    )
    for (const { metadata } of known.values())
      for (const result of this.claim(metadata.namespace, metadata.name)?.status.allocation?.devices
        ?.results ?? [])
        ledger.record(result, inventory.find(result))
    return { inventory, ledger, classOf: (name) => classes.get(undefined, name) }
  }

  /** Keeps the claim's allocation for a pod until `release`. */
  hold(claim: ResourceClaim, podUid: string): void {
    const assumed = this.#entryOf(claim)
    assumed.claim = claim
    assumed.holders.add(podUid)
  }

  /** Records a version that the apiserver has returned, or that is about to be sent to it. */
  assume(claim: ResourceClaim): void {
    const assumed = this.#entryOf(claim)
    if (BigInt(claim.metadata.resourceVersion) >= BigInt(assumed.claim.metadata.resourceVersion))
      assumed.claim = claim
    assumed.isSent = true
  }

  release(claim: ResourceClaim, podUid: string): void {
    const assumed = this.#assumed.get(keyOf(claim))
    assumed?.holders.delete(podUid)
    if (assumed?.holders.size === 0 && !assumed.isSent) this.#assumed.delete(keyOf(claim))
  }

  isHeld(claim: ResourceClaim): boolean {
    return (this.#assumed.get(keyOf(claim))?.holders.size ?? 0) > 0
  }

  /** Forgets all holds and assumed claims of an earlier term as leader. */
  reset(): void {
    this.#assumed.clear()
  }

  #entryOf(claim: ResourceClaim): Assumed {
    const assumed = this.#assumed.get(keyOf(claim)) ?? { claim, holders: new Set(), isSent: false }
    this.#assumed.set(keyOf(claim), assumed)
    return assumed
  }
}
