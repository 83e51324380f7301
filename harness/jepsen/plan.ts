/**
 * Plans the faults of a check on real processes. A run has time for only about a dozen, so they are scheduled
 * in rounds. In the first round each family hits the leader without overlap. Later faults have any target and
 * may overlap.
 */
import fc from 'fast-check'
import { singleFaults } from '../../faults/arbitraries.ts'
import type { FaultEffect, FaultKind, Schedule } from '../../faults/fault.ts'

/** By value of `--faults`. A run is conclusive only if the first kind of each family took effect. */
export const kindsOf = {
  kill: ['kill'],
  partition: ['partition', 'isolate', 'bridge', 'cut', 'ring'],
  pause: ['pause'],
  delay: ['delay'],
  clock: ['clock-jump', 'clock-drift'],
  'slow-disk': ['slow-disk'],
  'full-disk': ['full-disk'],
} as const satisfies Record<string, readonly FaultKind[]>

export type FaultFamily = keyof typeof kindsOf
export const faultFamilies = Object.keys(kindsOf) as readonly FaultFamily[] // unsafe: the keys of a literal

/**
 * The faults of `--target api`. There, `slow-disk` hangs the disk, because a mere delay would need no
 * failover.
 */
export const apiEffects = {
  kill: { kind: 'kill' },
  pause: { kind: 'pause' },
  partition: { kind: 'isolate', direction: 'both' },
  'slow-disk': { kind: 'hung-disk' },
} as const satisfies Partial<Record<FaultFamily, FaultEffect>>

export type ApiFamily = keyof typeof apiEffects
export const apiFamilies = Object.keys(apiEffects) as readonly ApiFamily[] // unsafe: the keys of a literal

/** With fewer members, these partitions cut no link. */
const membersMin: Partial<Record<FaultKind, number>> = { bridge: 3, ring: 4 }
const warmUpMs = 1_000
const slotMs = 2_400
const shortMs = 1_500
const overlappingMs = 3_500

/** The time that the first round takes. */
export function timeMsMin(families: readonly FaultFamily[]): number {
  return warmUpMs + families.length * slotMs
}

export function planFaults(options: {
  readonly families: readonly FaultFamily[]
  readonly members: readonly string[]
  readonly timeMs: number
  readonly seed: number
}): Schedule {
  const { families, members, timeMs, seed } = options
  const slots = Array.from({ length: Math.floor((timeMs - warmUpMs) / slotMs) }, (_, slot) => slot).flatMap(
    (slot) => {
      const family = families[slot % families.length]
      if (family === undefined) return []
      const place = { members, startMs: warmUpMs + slot * slotMs, endMs: timeMs }
      const kinds = kindsOf[family].filter((kind) => members.length >= (membersMin[kind] ?? 1))
      const isFirst = slot < families.length
      return fc
        .tuple(
          singleFaults({ ...place, kinds: isFirst ? kinds.slice(0, 1) : kinds }),
          fc.constantFrom(shortMs, shortMs, overlappingMs),
        )
        .map(([fault, durationMs]) => ({
          ...fault,
          atMs: place.startMs,
          target: isFirst ? 'leader' : fault.target,
          durationMs: isFirst ? shortMs : Math.min(durationMs, timeMs - place.startMs),
        }))
    },
  )
  return fc.sample(fc.tuple(...slots), { seed, numRuns: 1, unbiased: true }).flat()
}
