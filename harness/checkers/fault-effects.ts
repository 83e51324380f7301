/** Checks that the injected faults took effect. Otherwise the run is inconclusive. */
import type { FaultKind, Injection } from '../../lib/faults/fault.ts'
import { type Verdict, verdictOf } from './verdict.ts'

/** `unknown` unless each of `kinds` was seen to take effect at least once. */
export function checkFaultEffects(kinds: readonly FaultKind[], injections: readonly Injection[]): Verdict {
  const missed = [...new Set(kinds)].filter(
    (kind) => !injections.some(({ fault, evidence }) => fault.kind === kind && evidence !== undefined),
  )
  return verdictOf(
    [],
    missed.map((kind) => `no fault of kind ${kind} was seen to take effect`),
  )
}
