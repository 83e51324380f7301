/**
 * The devices that ResourceSlices offer. A pool counts only once all slices of its newest generation have
 * arrived, because a device may be moving from one slice to another.
 */
import { CelError } from '../../lib/api/cel/errors.ts'
import type { CelProgram } from '../../lib/api/cel/program.ts'
import { matchesNodeSelector } from '../../lib/api/core/node-affinity.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { compileSelector, deviceVariable } from '../../lib/api/resource/device-selector.ts'
import { deviceIdOf, type DeviceName } from '../../lib/api/resource/names.ts'
import type { CounterSet, Device, Node, ResourceSlice, ResourceSliceSpec } from '../../lib/api/types.ts'

export interface Offer extends DeviceName {
  readonly id: string
  readonly spec: Device
  readonly placement: Pick<ResourceSliceSpec, 'nodeName' | 'nodeSelector'>
  /** The counter sets of the device's pool. */
  readonly counterSets: readonly CounterSet[]
}

export class Inventory {
  readonly #byId = new Map<string, Offer>()
  readonly #byNode = new Map<string | undefined, Offer[]>()
  /** The slices of pools that are incomplete or name a device twice. */
  readonly #unusable: ResourceSliceSpec[] = []
  readonly #selectors = new Map<
    string,
    { readonly program: CelProgram; readonly verdicts: Map<Offer, boolean> }
  >()

  constructor(slices: readonly Pick<ResourceSlice, 'metadata' | 'spec'>[]) {
    const pools = new Map<string, ResourceSliceSpec[]>()
    for (const { spec } of slices.toSorted((a, b) =>
      (a.metadata.name ?? '') < (b.metadata.name ?? '') ? -1 : 1,
    )) {
      const key = `${spec.driver}/${spec.pool.name}`
      pools.set(key, [...(pools.get(key) ?? []), spec])
    }
    const offers = [...pools.values()].map(newestOf).flatMap((pool) => {
      const own = offersOf(pool)
      if (own === undefined) this.#unusable.push(...pool)
      return own ?? []
    })
    for (const offer of offers) {
      const { nodeName } = offer.placement
      const others = this.#byNode.get(nodeName) ?? []
      others.push(offer)
      this.#byNode.set(nodeName, others)
      this.#byId.set(offer.id, offer)
    }
  }

  find(name: DeviceName): Offer | undefined {
    return this.#byId.get(deviceIdOf(name))
  }

  /**
   * Returns the devices that the node can use. Its own devices come first, and devices without binding
   * conditions come before those that have some.
   */
  offersFor(node: Node): readonly Offer[] {
    const remote = (this.#byNode.get(undefined) ?? []).filter(({ placement }) => reaches(placement, node))
    const waits = ({ spec }: Offer): number => Number(spec.bindingConditions !== undefined)
    return [...(this.#byNode.get(node.metadata.name ?? '') ?? []), ...remote].sort(
      (a, b) => waits(a) - waits(b),
    )
  }

  /** The name of a pool whose devices for this node are not all known, if there is one. */
  unusablePoolFor(node: Node): string | undefined {
    const found = this.#unusable.find((slice) =>
      (slice.perDeviceNodeSelection ? (slice.devices ?? []) : [slice]).some((one) => reaches(one, node)),
    )
    return found && `${found.driver}/${found.pool.name}`
  }

  /** @throws Error if the expression fails, for example on an attribute that the device lacks */
  matches(offer: Offer, expression: string): boolean {
    const selector = this.#selectors.get(expression) ?? {
      program: compileSelector(expression),
      verdicts: new Map<Offer, boolean>(),
    }
    // Bound the cache, because every claim of a cluster may have a selector of its own.
    if (this.#selectors.size >= selectorsMax) this.#selectors.clear()
    this.#selectors.set(expression, selector)
    try {
      const verdict =
        selector.verdicts.get(offer) ??
        selector.program.evaluate(new Map([['device', deviceVariable(offer.driver, offer.spec)]])) === true
      selector.verdicts.set(offer, verdict)
      return verdict
    } catch (cause) {
      if (!(cause instanceof CelError)) throw cause
      throw new Error(
        `selector ${JSON.stringify(expression)} on device ${offer.id}: CEL runtime error: ${messageOf(cause)}`,
        { cause },
      )
    }
  }
}

const selectorsMax = 256

function reaches({ nodeName, nodeSelector }: Offer['placement'], node: Node): boolean {
  if (nodeName !== undefined) return nodeName === node.metadata.name
  return !nodeSelector || matchesNodeSelector(nodeSelector, node)
}

function newestOf(pool: readonly ResourceSliceSpec[]): readonly ResourceSliceSpec[] {
  const generation = Math.max(...pool.map((slice) => slice.pool.generation))
  return pool.filter((slice) => slice.pool.generation === generation)
}

/** Undefined for a pool that is incomplete or names a device twice. */
function offersOf(slices: readonly ResourceSliceSpec[]): readonly Offer[] | undefined {
  if (slices.some((slice) => slice.pool.resourceSliceCount !== slices.length)) return undefined
  const counterSets = slices.flatMap(({ sharedCounters = [] }) => sharedCounters)
  const offers = slices.flatMap((slice) =>
    (slice.devices ?? []).map((spec) => {
      const name = { driver: slice.driver, pool: slice.pool.name, device: spec.name }
      return {
        ...name,
        id: deviceIdOf(name),
        spec,
        counterSets,
        placement: slice.perDeviceNodeSelection ? spec : slice,
      }
    }),
  )
  return new Set(offers.map(({ id }) => id)).size === offers.length ? offers : undefined
}
