/**
 * Plans the faults of a check on real processes, in three phases. In the first round, each family hits the
 * leader without overlap, unless a sequence will do the same. Then come as many of the sequences of
 * `sequences.ts` as fit. Random faults fill the rest of the time; they can have any target and may overlap.
 */
import * as fc from 'fast-check'
import { draw } from '../../lib/faults/run-arbitrary.ts'
import { singleFaults } from '../../lib/faults/arbitraries.ts'
import type { FaultEffect, FaultKind, Schedule } from '../../lib/faults/fault.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { type FaultFamily, kindsOf } from './families.ts'
import type { FaultSequence } from './sequence-run.ts'
import { sequences as allSequences } from './sequences.ts'

/** The times of a schedule count from the start of its phase. */
export interface FaultPlan {
  readonly firstRound: Schedule
  readonly sequences: readonly FaultSequence[]
  readonly rest: Schedule
  /** The sequences that the chosen faults allow, but that do not fit into the time. */
  readonly omitted: readonly FaultSequence[]
}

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
/** When sequences follow, they test most families further, so the first round is kept brief. */
const briefMs: Partial<Record<FaultFamily, number>> = {
  kill: 800,
  partition: 1_000,
  pause: 1_200,
  delay: 300,
  'slow-disk': 300,
}
/** The first round leaves these families to the sequences that need them. */
const leftToSequences: readonly FaultFamily[] = ['kill', 'partition', 'delay']
const overlappingMs = 3_500
/** The usual duration of a sequence on an idle machine. */
const sequenceMs = 2_050
const randomFaultsMin = 2
/** The shortest random fault. A shorter pause would end before a poll of the member has timed out. */
const randomMsMin = 700

/** The time that the first round needs. */
export function timeMsMin(families: readonly FaultFamily[]): number {
  return warmUpMs + families.length * slotMs
}

export function planFaults(options: {
  readonly families: readonly FaultFamily[]
  readonly members: readonly string[]
  readonly timeMs: number
  readonly seed: number
}): FaultPlan {
  const { families, members, timeMs, seed } = options
  const possible = allSequences.filter(
    ({ needs }) => members.length >= 3 && needs.every((family) => families.includes(family)),
  )
  const sequences = possible.filter((_, index) => timeMsMin(families) + (index + 1) * sequenceMs <= timeMs)
  // To leave time for the sequences, each fault of the first round begins as soon as the store has recovered.
  const isHurried = sequences.length > 0
  const durationOf = (family: FaultFamily): number => (isHurried && briefMs[family]) || shortMs
  const uncovered = families.filter(
    (family) => !(leftToSequences.includes(family) && sequences.some(({ needs }) => needs.includes(family))),
  )
  // A check begins with a single fault, because a violation is easiest to understand after one.
  const firstFamilies = uncovered.length > 0 ? uncovered : families
  const startOf = (slot: number): number =>
    firstFamilies
      .slice(0, slot)
      .reduce((sum, one) => sum + (isHurried ? durationOf(one) : slotMs), isHurried ? warmUpMs / 2 : warmUpMs)
  const restMs = timeMs - startOf(firstFamilies.length) - sequences.length * sequenceMs
  const faultAt = (atMs: number, kinds: readonly FaultKind[]) =>
    singleFaults({ members, kinds, startMs: atMs, endMs: atMs + 1 })
  const first = firstFamilies.slice(0, Math.floor((timeMs - warmUpMs) / slotMs)).map((family, slot) =>
    faultAt(startOf(slot), [kindsOf[family][0]]).map((fault) => ({
      ...fault,
      // The clock jumps beyond the end of every lease, and jumps back when the fault ends.
      ...(fault.kind === 'clock-jump' && { offsetMs: 3_600_000 }),
      target: 'leader',
      durationMs: durationOf(family),
    })),
  )
  const random = Array.from({ length: Math.floor(restMs / slotMs) })
    .map((_, slot) => {
      const family = families[slot % families.length]
      if (family === undefined) return undefined
      const kinds = kindsOf[family].filter((kind) => members.length >= (membersMin[kind] ?? 1))
      return fc
        .tuple(faultAt(slot * slotMs, kinds), fc.constantFrom(shortMs, shortMs, overlappingMs))
        .map(([fault, durationMs]) => ({ ...fault, durationMs: Math.min(durationMs, restMs - fault.atMs) }))
    })
    .filter(isDefined)
  const faults = draw(fc.tuple(...first, ...random), seed).flat()
  return {
    firstRound: faults.slice(0, first.length),
    sequences,
    rest: faults.slice(first.length),
    omitted: possible.slice(sequences.length),
  }
}

/**
 * Fits the random faults into the time that the earlier phases have left. Those that would begin too late
 * are dropped, but the first two are always played, closer together and shorter if necessary.
 */
export function fitted(rest: Schedule, leftMs: number): Schedule {
  const kept = rest.filter(({ atMs }, index) => index < randomFaultsMin || atMs + randomMsMin <= leftMs)
  const scale = Math.min(1, Math.max(randomMsMin, leftMs - randomMsMin) / (kept.at(-1)?.atMs || 1))
  return kept.map((fault) => {
    const atMs = Math.round(fault.atMs * scale)
    const durationMs = Math.max(randomMsMin, Math.min(fault.durationMs * scale, leftMs - atMs))
    return { ...fault, atMs, durationMs: Math.round(durationMs) }
  })
}
