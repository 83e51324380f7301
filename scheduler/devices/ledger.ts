/**
 * Accounts for what allocations use up: a whole device, a part of a shared device's capacity (KEP-5075), and
 * the counters that the partitions of one piece of hardware have in common (KEP-4815).
 */
import { formatQuantity, parseQuantity, type Quantity } from '../../lib/api/meta/quantity.ts'
import { deviceIdOf, qualify } from '../../lib/api/resource/names.ts'
import type {
  DeviceCapacity,
  DeviceRequestAllocationResult,
  ExactDeviceRequest,
} from '../../lib/api/types.ts'
import type { Offer } from './inventory.ts'

type Amounts = Readonly<Record<string, string | number>>

export interface DeviceCharge {
  readonly key: string
  readonly amount: bigint
  readonly limit: bigint
}

/**
 * The amount that an exclusive allocation consumes. It exceeds any number of shares, so an exclusive
 * allocation and a share can never coexist.
 */
const wholeDevice = 1n << 62n

export class DeviceLedger {
  readonly #used = new Map<string, bigint>()
  readonly #base: DeviceLedger | undefined

  /** A ledger on top of `base` does not change it. */
  constructor(base?: DeviceLedger) {
    this.#base = base
  }

  /** Records an existing allocation. `offer` is undefined if the device is no longer published. */
  record(result: DeviceRequestAllocationResult, offer: Offer | undefined): void {
    if (result.adminAccess) return
    const share = result.shareID === undefined ? undefined : (result.consumedCapacity ?? {})
    this.add(
      offer
        ? this.chargesFor(offer, share)
        : [{ key: deviceIdOf(result), amount: wholeDevice, limit: wholeDevice }],
    )
  }

  /**
   * What an allocation of the whole device, or of a share of it, consumes. Only the device's first allocation
   * is charged for its counters.
   */
  chargesFor(
    { id, driver, pool, spec, counterSets }: Offer,
    share: Amounts | undefined,
  ): readonly DeviceCharge[] {
    const counters = (this.#usedOf(id) > 0n ? [] : (spec.consumesCounters ?? [])).flatMap(
      ({ counterSet, counters: wanted }) =>
        Object.entries(wanted).map(([name, { value }]) => ({
          key: `${driver}/${pool} ${counterSet} ${name}`,
          amount: nanoOf(value),
          limit: nanoOf(counterSets.find((set) => set.name === counterSet)?.counters[name]?.value),
        })),
    )
    const capacities = Object.entries(share ?? {}).map(([name, amount]) => ({
      key: `${id} ${name}`,
      amount: nanoOf(amount),
      limit: nanoOf(spec.capacity?.[name]?.value),
    }))
    return [{ key: id, amount: share ? 1n : wholeDevice, limit: wholeDevice }, ...counters, ...capacities]
  }

  fits(charges: readonly DeviceCharge[]): boolean {
    return charges.every(({ key, amount, limit }) => this.#usedOf(key) + amount <= limit)
  }

  add(charges: readonly DeviceCharge[], sign: 1n | -1n = 1n): void {
    for (const { key, amount } of charges) this.#used.set(key, (this.#used.get(key) ?? 0n) + sign * amount)
  }

  #usedOf(key: string): bigint {
    return (this.#used.get(key) ?? 0n) + (this.#base ? this.#base.#usedOf(key) : 0n)
  }
}

/**
 * What a request would consume of each of a device's capacities. Undefined if the device cannot satisfy it.
 */
export function consumptionOf({ driver, spec }: Offer, request: ExactDeviceRequest): Amounts | undefined {
  const wanted = new Map(
    Object.entries(request.capacity?.requests ?? {}).map(([name, amount]) => [
      qualify(driver, name),
      parseQuantity(amount),
    ]),
  )
  const consumed: Record<string, string> = {}
  for (const [name, capacity] of Object.entries(spec.capacity ?? {})) {
    const amount = roundedUp(wanted.get(qualify(driver, name)), capacity)
    if (amount === undefined || amount.nano > nanoOf(capacity.value)) return undefined
    wanted.delete(qualify(driver, name))
    consumed[name] = formatQuantity(amount)
  }
  return wanted.size === 0 ? consumed : undefined
}

function roundedUp(
  wanted: Quantity | undefined,
  { value, requestPolicy = {} }: DeviceCapacity,
): Quantity | undefined {
  const { validValues, validRange } = requestPolicy
  if (wanted === undefined) return parseQuantity(requestPolicy.default ?? value ?? 0)
  if (validValues) return validValues.map(parseQuantity).find(({ nano }) => nano >= wanted.nano)
  if (!validRange) return wanted
  const min = nanoOf(validRange.min)
  const step = nanoOf(validRange.step) || 1n
  const nano = wanted.nano <= min ? min : min + ((wanted.nano - min + step - 1n) / step) * step
  return validRange.max !== undefined && nano > nanoOf(validRange.max) ? undefined : { ...wanted, nano }
}

function nanoOf(quantity: string | number | undefined): bigint {
  return parseQuantity(quantity ?? 0).nano
}
