/** Finds the faults of a schedule that hit nothing, so that a run does not claim to have tested them. */
import { isDefined } from '../platform/narrowing.ts'
import { describeFault, type Fault, type Injection, targetRoles, type Schedule } from './fault.ts'

/** Something that a run was asked to do and did not do. */
export interface Miss {
  readonly message: string
  /** Whether the input alone caused the miss. If false, another timing could have avoided it. */
  readonly isMistake: boolean
}

/** `processes` lists every process that existed during the run. If it is omitted, any name is accepted. */
export function missesOf(
  schedule: Schedule,
  injections: readonly Injection[],
  processes?: readonly string[],
): readonly Miss[] {
  const injected = injections
    .filter(({ targets }) => targets.length > 0)
    .map(({ fault }) => describeFault(fault))
  const isKnown = (name: string): boolean =>
    processes === undefined || processes.includes(name) || targetRoles.includes(name)
  const misses = schedule
    .map((fault): Miss | undefined => {
      const unknown = namesIn(fault).find((name) => !isKnown(name))
      if (unknown !== undefined) {
        const message = `no process is named ${unknown}, so its faults hit nothing; the processes are ${processes?.join(', ')}`
        return { message, isMistake: true }
      }
      const at = injected.indexOf(describeFault(fault))
      if (at < 0) return { message: `this fault hit nothing: ${describeFault(fault)}`, isMistake: false }
      injected.splice(at, 1)
      return undefined
    })
    .filter(isDefined)
  const distinctByMessage = new Map(misses.map((miss) => [miss.message, miss]))
  return [...distinctByMessage.values()]
}

function namesIn(fault: Fault): readonly string[] {
  return 'to' in fault ? [fault.target, fault.to] : [fault.target]
}
