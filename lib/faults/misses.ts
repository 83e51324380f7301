/** Finds the faults of a schedule that hit nothing, so that a run does not claim to have tested them. */
import { isDefined } from '../platform/narrowing.ts'
import { describeFault, type Fault, type Injection, targetRoles, type Schedule } from './fault.ts'

/** Something that a run was asked to do and did not do. */
export interface Miss {
  readonly message: string
  /** Whether the input alone caused the miss. If false, another timing could have avoided it. */
  readonly isMistake: boolean
}

/** `processes` are all those that have existed during the run. Without them, names are not checked. */
export function missesOf(
  schedule: Schedule,
  injections: readonly Injection[],
  processes?: readonly string[],
): readonly Miss[] {
  const injected = injections
    .filter(({ targets }) => targets.length > 0)
    .map(({ fault }) => describeFault(fault))
  const misses = schedule
    .map((fault): Miss | undefined => {
      const unknown = namesIn(fault).find(
        (name) => !targetRoles.includes(name) && processes?.includes(name) === false,
      )
      if (unknown !== undefined) {
        const message = `the faults that name ${unknown} hit nothing, because the processes are ${processes?.join(', ')}`
        return { message, isMistake: true }
      }
      const at = injected.indexOf(describeFault(fault))
      if (at < 0) return { message: `this fault hit nothing: ${describeFault(fault)}`, isMistake: false }
      injected.splice(at, 1)
      return undefined
    })
    .filter(isDefined)
  return [...new Map(misses.map((miss) => [miss.message, miss])).values()]
}

function namesIn(fault: Fault): readonly string[] {
  return 'to' in fault ? [fault.target, fault.to] : [fault.target]
}
