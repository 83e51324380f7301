/** Generates schedules for a running cluster, whose targets the user chooses. */
import fc from 'fast-check'
import { shrinkable } from '../arbitraries.ts'
import type { Fault, FaultKind, Schedule, UntimedFault } from '../fault.ts'
import { nodeOf } from './host-fault.ts'

export interface TargetedOptions {
  readonly targets: readonly string[]
  /** Default: all that suit one of the targets. */
  readonly kinds?: readonly FaultKind[] | undefined
  readonly timeMs: number
  readonly countMax: number
}

const allKinds: readonly FaultKind[] = ['kill', 'power-off', 'pause', 'isolate', 'partition']
/**
 * Of the whole time. The timeouts of an application are unknown, so a fault can be brief or last almost all
 * of it.
 */
const durationShares = [0.1, 0.3, 0.6, 0.9]

/** @throws RangeError */
export function targetedSchedules({
  targets,
  kinds,
  timeMs,
  countMax,
}: TargetedOptions): fc.Arbitrary<Schedule> {
  if (!Array.isArray(targets) || targets.length === 0 || targets.some((one) => typeof one !== 'string'))
    throw new RangeError("targets must be a list of names, such as ['pod/db-0', 'n2']")
  for (const [name, value] of Object.entries({ timeMs, countMax }))
    if (!Number.isInteger(value) || value < 1) throw new RangeError(`${name} must be a positive whole number`)
  const suitable = allKinds.filter((kind) => targetsFor(kind, targets).length > 0)
  const unfit = kinds?.find((kind) => !suitable.includes(kind === 'split' ? 'partition' : kind))
  if (unfit !== undefined || kinds?.length === 0)
    throw new RangeError(`the kinds for these targets are ${suitable.join(', ')}; found ${unfit ?? 'none'}`)
  const untimed = fc.oneof(
    ...(kinds ?? suitable).map((kind) => untimedFaults(kind, targetsFor(kind, targets))),
  )
  const timed = fc
    .tuple(untimed, fc.constantFrom(...durationShares), fc.nat(100))
    .map(([fault, share, percent]): Fault => {
      const durationMs = Math.ceil(share * timeMs)
      return { ...fault, atMs: Math.floor(((timeMs - durationMs) * percent) / 100), durationMs }
    })
  const lists = fc.array(timed, { minLength: 1, maxLength: countMax, size: 'max' })
  return shrinkable(lists.map((faults) => faults.toSorted((one, other) => one.atMs - other.atMs)))
}

/** A kill of `n1` would hit only its kubelet. */
function targetsFor(kind: FaultKind, targets: readonly string[]): readonly string[] {
  if (kind !== 'kill' && kind !== 'power-off') return targets
  return targets.filter((target) => (nodeOf(target) !== undefined) === (kind === 'power-off'))
}

function untimedFaults(kind: FaultKind, targets: readonly string[]): fc.Arbitrary<UntimedFault> {
  const minorities = fc.shuffledSubarray([...targets], {
    minLength: 1,
    maxLength: Math.max(1, Math.floor(targets.length / 2)),
  })
  return minorities.map(([target = '', ...others]): UntimedFault => {
    if (kind === 'kill' || kind === 'power-off' || kind === 'pause') return { kind, target }
    if (kind === 'isolate') return { kind, target, direction: 'both' }
    return { kind: 'split', target, with: others, from: ['rest'] }
  })
}
