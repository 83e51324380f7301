/** Applies the impairments of links, disks and clocks to a simulated world. Each process has its own host. */
import type { Impairment } from '../../../lib/faults/impairments/impairment.ts'
import type { SimWorld } from '../../../lib/platform/sim/index.ts'

export class SimulatedImpairments {
  readonly #world: SimWorld
  /** Undoes what the last call of `set` did, in this order. */
  #undos: (() => void)[] = []

  constructor(world: SimWorld) {
    this.#world = world
  }

  /** Replaces all impairments. The caller cuts links, because other kinds of fault cut them too. */
  set(impairments: readonly Impairment[]): void {
    // A disk that stays hung must not be released in between.
    const holds = impairments.filter((one) => one.kind === 'hung-disk').map((one) => this.#apply(one))
    for (const undo of this.#undos) undo()
    this.#undos = impairments.map((one) => this.#apply(one)).reverse()
    for (const release of holds) release()
  }

  /** @returns a function that restores what it found */
  #apply(impairment: Impairment): () => void {
    if (impairment.kind === 'cut') return () => {}
    if (impairment.kind === 'delay') {
      const undos = impairment.links
        .map(([from, to]) => this.#world.network.links.faults(from, to))
        .map((link) => replace(link, 'delayUs', delayed(link.delayUs, impairment.delayMs)))
      return () => {
        for (const undo of undos.toReversed()) undo()
      }
    }
    const { disk, clock } = this.#world.machine(impairment.member)
    switch (impairment.kind) {
      case 'slow-disk':
        return replace(disk.faults, 'syncUs', delayed(disk.faults.syncUs, impairment.delayMs))
      case 'hung-disk':
        return disk.hang()
      case 'clock-jump':
        return replace(clock, 'wallOffsetMs', clock.wallOffsetMs + impairment.offsetMs)
      case 'clock-drift':
        return replace(clock, 'rate', impairment.ratePercent / 100)
    }
  }
}

function delayed([leastUs, mostUs]: readonly [number, number], delayMs: number): readonly [number, number] {
  return [leastUs + delayMs * 1000, mostUs + delayMs * 1000]
}

function replace<T, K extends keyof T>(target: T, field: K, value: T[K]): () => void {
  const former = target[field]
  target[field] = value
  return () => {
    target[field] = former
  }
}
