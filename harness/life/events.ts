/** Generates the events of a cluster's life. They are faults of `faults/fault.ts`, which never overlap. */
import fc from 'fast-check'
import { singleFaults } from '../../faults/arbitraries.ts'
import type { Fault, FaultKind } from '../../faults/fault.ts'

const processes = ['supervisor', 'm1', 'm2', 'a1', 'a2', 'c1', 's1', 'n1', 'n1', 'n1', 'p1', 'f1']
const machine = ['machine']

/** The targets of each kind, and its relative frequency. */
const kinds = {
  kill: [processes, 3],
  stop: [processes, 1],
  'power-cut': [machine, 4],
  reboot: [machine, 1],
  'down-and-up': [machine, 1],
  upgrade: [machine, 1],
  rotate: [machine, 1],
  'clock-step': [machine, 3],
  'full-disk': [machine, 1],
  'no-inodes': [machine, 1],
  'read-only-disk': [machine, 1],
  'absent-disk': [machine, 1],
  'full-store': [machine, 1],
  'move-directory': [machine, 1],
  'old-copy': [['m1', 'm3', 'n1', 'n1'], 2],
  'broken-admission': [machine, 2],
} as const satisfies Partial<Record<FaultKind, readonly [readonly string[], number]>>

/** The work that precedes an event is in full swing for about this long. */
const offsetMaxMs = 2500

/** `atMs` counts from the start of the work that the event interrupts, so each event stands alone. */
export function lifeEvents(length: number): fc.Arbitrary<readonly Fault[]> {
  const options = { members: ['m1'], startMs: 0, endMs: 1000 * offsetMaxMs, durationsMs: [100, 5000, 25_000] }
  const choices = Object.entries(kinds).map(([kind, [targets, weight]]) => ({
    weight,
    arbitrary: fc
      .tuple(singleFaults({ ...options, kinds: [kind as FaultKind] }), fc.constantFrom(...targets)) // unsafe: a key of a literal
      .map(([fault, target]): Fault => ({ ...fault, target, atMs: fault.atMs % offsetMaxMs })),
  }))
  return fc.array(fc.noBias(fc.oneof(...choices)), { minLength: length, maxLength: length })
}

export function sampleEvents(length: number, seed: number): readonly Fault[] {
  return fc.sample(lifeEvents(length), { seed, numRuns: 1 }).flat()
}
