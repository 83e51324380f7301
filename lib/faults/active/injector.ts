/** Lets a schedule begin and end its faults in a list of active faults, which may be in another process. */
import type { Clock } from '../../platform/clock.ts'
import type { UntimedFault } from '../fault.ts'
import { describeHits } from '../impairments/impairment.ts'
import type { InjectionTarget } from '../target.ts'
import type { WitnessReport } from '../witness.ts'
import { parseFault } from './active-fault.ts'
import type { ActiveFaults, FaultChange } from './active-faults.ts'

export interface ScheduledFaults {
  /**
   * Begins faults at the same instant. Their roles must have been resolved. The result is undefined or null
   * for a fault that hit nothing.
   */
  begin(faults: readonly UntimedFault[]): Promise<readonly (FaultChange | undefined | null)[]>
  end(ids: readonly number[]): Promise<readonly FaultChange[]>
}

export function scheduledIn(list: ActiveFaults): ScheduledFaults {
  return {
    begin: async (faults) =>
      list.begin(faults.map((one) => ({ ...parseFault(list.layout, one), isScheduled: true }))),
    end: (ids) => list.endByIds(ids),
  }
}

export function injectorOf(clock: Clock, faults: ScheduledFaults): InjectionTarget['inject'] {
  const begin = batched((all: readonly UntimedFault[]) => faults.begin(all))
  const end = batched(async (ids: readonly number[]) => {
    const ended = await faults.end(ids)
    return ids.map((id) => ended.find(({ fault }) => fault.id === id))
  })
  return async (request) => {
    const begun = await begin(request)
    if (!begun) return undefined
    const { fault, evidence = 'applied' } = begun
    const observed: { startMs: number; endMs: number; witness?: WitnessReport | undefined } = {
      startMs: clock.monotonicMs() - begun.agoMs,
      endMs: Number.POSITIVE_INFINITY,
    }
    const undo = async () => {
      const { agoMs = 0, hits = 0, witness } = (await end(fault.id)) ?? {}
      observed.endMs = Math.max(observed.startMs, clock.monotonicMs() - agoMs)
      observed.witness = witness
      if (fault.kind !== 'impairment') return evidence
      const counted = describeHits(fault.impairment, hits)
      observed.witness = { isSeen: hits > 0, text: counted ?? 'it affected nothing' }
      return counted
    }
    return Object.assign(undo, { observed })
  }
}

/** Calls that are made without an `await` between them share one call of `send`. */
function batched<T, R>(
  send: (items: readonly T[]) => Promise<readonly R[]>,
): (item: T) => Promise<R | undefined> {
  const items: T[] = []
  let results: Promise<readonly R[]>
  return async (item) => {
    const at = items.push(item) - 1
    if (at === 0) results = Promise.resolve().then(() => send(items.splice(0)))
    return (await results)[at]
  }
}
