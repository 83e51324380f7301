/**
 * Chooses devices for all of a pod's claims on one node, by depth-first search. Pure.
 *
 * Requests are taken in order, and a request's alternatives too. A choice is undone if a later request cannot
 * be met, so the search finds an allocation if one exists within its budget.
 * Source: KEP-4381, KEP-4816; k8s.io/dynamic-resource-allocation structured.
 */
import { isTaintTolerated } from '../../lib/api/core/taints.ts'
import { canonicalJson } from '../../lib/api/meta/json.ts'
import { claimDevicesMax } from '../../lib/api/resource/claim-spec.ts'
import { qualify } from '../../lib/api/resource/names.ts'
import type {
  DeviceClaim,
  DeviceClass,
  DeviceRequest,
  ExactDeviceRequest,
  Node,
} from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Inventory, Offer } from './inventory.ts'
import { consumptionOf, DeviceLedger } from './ledger.ts'
import { canAssignDistinct } from './matching.ts'

/** A limit on the search, in place of upstream's timeout, so that a simulation can replay the outcome. */
const stepsMax = 200_000

export interface WantedClaim {
  readonly name: string
  readonly devices: DeviceClaim
}

export interface DeviceSupply {
  readonly inventory: Inventory
  /** What is allocated already. */
  readonly ledger: DeviceLedger
  readonly classOf: (name: string) => DeviceClass | undefined
}

/** A request, or one of its alternatives. */
export interface Alternative {
  readonly claim: WantedClaim
  /** `request` or `request/alternative` */
  readonly name: string
  /** The position among the request's alternatives. */
  readonly rank: number
  readonly request: ExactDeviceRequest
}

interface Candidate {
  readonly offer: Offer
  /** Undefined unless the device allows several allocations. */
  readonly share: Readonly<Record<string, string | number>> | undefined
  /**
   * Set if a selector could not be evaluated on the device. The failure is an error only if the search
   * reaches this device.
   */
  readonly failure?: Error
}

export interface DeviceChoice extends Candidate {
  readonly alternative: Alternative
}

export function alternativesOf(
  claim: WantedClaim,
  { name, exactly, firstAvailable = [] }: DeviceRequest,
): readonly Alternative[] {
  if (exactly) return [{ claim, name, rank: 0, request: exactly }]
  return firstAvailable.map((request, rank) => ({ claim, name: `${name}/${request.name}`, rank, request }))
}

/** Whether a constraint or configuration with this list of requests covers the alternative. */
export function coversAlternative(requests: readonly string[] | undefined, { name }: Alternative): boolean {
  return !requests?.length || requests.includes(name) || requests.includes(name.split('/')[0] ?? name)
}

/** The chosen devices, or why there are none. @throws Error if a selector or a needed pool is broken */
export function allocate(
  claims: readonly WantedClaim[],
  node: Node,
  supply: DeviceSupply,
): readonly DeviceChoice[] | string {
  const requests = claims.flatMap((claim) =>
    (claim.devices.requests ?? []).map((request) => alternativesOf(claim, request)),
  )
  const forAll = requests.flat().find(({ request }) => request.allocationMode === 'All')
  const pool = forAll && supply.inventory.unusablePoolFor(node)
  if (pool)
    throw new Error(
      `request ${forAll.name} of claim ${forAll.claim.name} needs all devices, and pool ${pool} is incomplete or invalid`,
    )
  const search = new Search(requests, supply.inventory.offersFor(node), supply)
  return search.satisfy(0) ? search.choices : search.explain()
}

class Search {
  readonly choices: DeviceChoice[] = []
  readonly #requests: readonly (readonly Alternative[])[]
  readonly #offers: readonly Offer[]
  readonly #supply: DeviceSupply
  readonly #ledger: DeviceLedger
  readonly #matching = new Map<Alternative, readonly Candidate[]>()
  #steps = 0
  #hasBacktracked = false

  constructor(requests: readonly (readonly Alternative[])[], offers: readonly Offer[], supply: DeviceSupply) {
    this.#requests = requests
    this.#offers = offers
    this.#supply = supply
    this.#ledger = new DeviceLedger(supply.ledger)
  }

  /** Satisfies the requests from `index` on. If it cannot, the choices are as before. */
  satisfy(index: number): boolean {
    const alternatives = this.#requests[index]
    if (alternatives === undefined) return true
    if (this.#isHopeless(index)) return false
    return alternatives.some((alternative) => {
      const count = this.#countOf(alternative)
      const before = this.choices.filter((choice) => choice.alternative.claim === alternative.claim).length
      if (before + count > claimDevicesMax) return false
      return this.#choose(alternative, this.#usable(alternative), count, () => this.satisfy(index + 1))
    })
  }

  /**
   * Explains why the search failed. If a request cannot be satisfied even on its own, the message is about
   * the first such request.
   */
  explain(): string {
    for (const alternatives of this.#requests) {
      const shortages = alternatives.map((alternative) => this.#shortageOf(alternative)).filter(isDefined)
      if (shortages.length === alternatives.length) return shortages.join('; ')
    }
    if (this.#steps > stepsMax) return `gave up after ${stepsMax} combinations of devices`
    return `no combination of free devices satisfies all requests and constraints, with at most ${claimDevicesMax} for a claim`
  }

  /**
   * Whether the requests from `index` on need more distinct devices than are available to them. The search
   * itself would find that out only after trying every order. Until the search first backtracks, which most
   * never do, the check runs only once, at the start.
   */
  #isHopeless(index: number): boolean {
    if (index > 0 && !this.#hasBacktracked) return false
    const needs = this.#requests.slice(index).flatMap((alternatives) => {
      const choices = alternatives.flatMap((alternative) =>
        this.#usable(alternative).map((candidate) => ({ ...candidate, alternative })),
      )
      this.#steps += choices.length
      if (choices.some(({ share, alternative }) => share || alternative.request.adminAccess)) return []
      const offers = choices.filter((choice) => this.#isConsistent(choice)).map(({ offer }) => offer)
      const length = Math.min(claimDevicesMax, ...alternatives.map((one) => this.#countOf(one)))
      return Array.from({ length }, () => offers)
    })
    return !canAssignDistinct(needs)
  }

  /**
   * Tries each combination of `count` candidates in order, until `rest` can satisfy the remaining requests
   * with one of them.
   */
  #choose(
    alternative: Alternative,
    candidates: readonly Candidate[],
    count: number,
    rest: () => boolean,
  ): boolean {
    if (count === 0) return rest()
    for (const [index, candidate] of candidates.entries()) {
      this.#steps += 1
      if (candidates.length - index < count || this.#steps > stepsMax) return false
      if (candidate.failure) throw candidate.failure
      const choice = { ...candidate, alternative }
      const charges = this.#chargesOf(choice)
      if (!this.#ledger.fits(charges) || !this.#isConsistent(choice)) continue
      this.#ledger.add(charges)
      this.choices.push(choice)
      if (this.#choose(alternative, candidates.slice(index + 1), count - 1, rest)) return true
      this.#hasBacktracked = true
      this.choices.pop()
      this.#ledger.add(charges, -1n)
    }
    return false
  }

  #chargesOf({ alternative, offer, share }: DeviceChoice) {
    return alternative.request.adminAccess ? [] : this.#ledger.chargesFor(offer, share)
  }

  /**
   * Whether the choice satisfies the claim's constraints, given the devices that were already chosen for the
   * claim.
   */
  #isConsistent(choice: DeviceChoice): boolean {
    const { claim } = choice.alternative
    const earlier = this.choices.filter(({ alternative }) => alternative.claim === claim)
    if (!choice.share && earlier.some(({ offer }) => offer === choice.offer)) return false
    return (claim.devices.constraints ?? []).every(({ requests, matchAttribute, distinctAttribute }) => {
      if (!coversAlternative(requests, choice.alternative)) return true
      const valueOf = ({ offer }: DeviceChoice) =>
        attributeOf(offer, matchAttribute ?? distinctAttribute ?? '')
      const own = valueOf(choice)
      const others = earlier
        .filter(({ alternative }) => coversAlternative(requests, alternative))
        .map(valueOf)
      return own !== undefined && others.every((other) => (other === own) === (matchAttribute !== undefined))
    })
  }

  /**
   * The number of devices that an alternative needs. The mode `All` needs every device that the selectors
   * match, and at least one.
   */
  #countOf(alternative: Alternative): number {
    const { allocationMode, count = 1 } = alternative.request
    return allocationMode === 'All' ? Math.max(this.#matchesOf(alternative).length, 1) : count
  }

  #matchesOf(alternative: Alternative): readonly Candidate[] {
    const known = this.#matching.get(alternative)
    if (known) return known
    const { request } = alternative
    const { inventory, classOf } = this.#supply
    const selectors = [
      ...(classOf(request.deviceClassName)?.spec.selectors ?? []),
      ...(request.selectors ?? []),
    ]
    const found = this.#offers
      .map((offer): Candidate | undefined => {
        try {
          if (!selectors.every(({ cel }) => inventory.matches(offer, cel?.expression ?? 'true')))
            return undefined
        } catch (failure) {
          if (request.allocationMode === 'All' || !(failure instanceof Error)) throw failure
          return { offer, share: undefined, failure }
        }
        const consumed = consumptionOf(offer, request)
        return consumed
          ? { offer, share: offer.spec.allowMultipleAllocations ? consumed : undefined }
          : undefined
      })
      .filter(isDefined)
    this.#matching.set(alternative, found)
    return found
  }

  #usable(alternative: Alternative): readonly Candidate[] {
    return this.#matchesOf(alternative).filter(
      (candidate) =>
        isTolerated(candidate, alternative) &&
        this.#ledger.fits(this.#chargesOf({ ...candidate, alternative })),
    )
  }

  #shortageOf(alternative: Alternative): string | undefined {
    for (const { failure } of this.#usable(alternative)) if (failure) throw failure
    const matching = this.#matchesOf(alternative)
    const free = this.#usable(alternative).length
    const count = this.#countOf(alternative)
    if (free >= count) return undefined
    const wants = `request ${alternative.name} of claim ${alternative.claim.name} needs ${count} device(s)`
    if (matching.length === 0)
      return `${wants}, and ${this.#offers.length === 0 ? 'no complete pool offers any to the node' : `none matches class ${alternative.request.deviceClassName} and its selectors`}`
    const tainted = matching.filter((candidate) => !isTolerated(candidate, alternative)).length
    return `${wants}, and of ${matching.length} matching ${matching.length - free - tainted} are in use${tainted > 0 ? ` and ${tainted} tainted` : ''}`
  }
}

function isTolerated({ offer }: Candidate, { request }: Alternative): boolean {
  return (offer.spec.taints ?? []).every(
    (taint) =>
      !['NoSchedule', 'NoExecute'].includes(taint.effect) || isTaintTolerated(request.tolerations, taint),
  )
}

function attributeOf({ driver, spec }: Offer, name: string): string | undefined {
  const found = Object.entries(spec.attributes ?? {}).find(([own]) => qualify(driver, own) === name)
  return found && canonicalJson(found[1])
}
