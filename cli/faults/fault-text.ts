/** The timeline that `kill`, `pause` and `cut` print. Pure. */
import type { FaultReport } from '../../cluster/observer/faults/measured-fault.ts'
import { isMember, processKindOf } from '../../lib/faults/active/fault-target.ts'
import type { Forecast, Resumed } from '../../cluster/observer/faults/measured-work.ts'
import { progressKinds, progressNames } from '../../lib/faults/progress/progress-record.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { Acted } from '../../cluster/supervisor/fault-commands.ts'

/** What was measured depends on the kind of the target. */
export type FaultResult = Partial<FaultReport> & {
  readonly acted: Acted
  readonly resumedMs?: Resumed
  readonly forecast?: Forecast
  /** The processes that the fault has hit, if they are not just the one in `acted`. */
  readonly processes?: readonly string[]
}

type Leaders = Pick<ClusterStatus, 'members' | 'processes' | 'leader'>

/**
 * Returns the time at which each kind of work resumed, in ascending order. The time is null if the work did
 * not resume.
 */
function eventsOf({ acted, failoverMs, apiFailoverMs, resumedMs, processes = [acted.name] }: FaultResult) {
  const times = { write: apiFailoverMs, ...resumedMs }
  return [
    { work: 'store writes', ms: processes.some(isMember) ? failoverMs : undefined },
    ...progressKinds.map((kind) => ({ work: progressNames[kind], ms: times[kind] })),
    { work: 'its pods', ms: times.move },
  ]
    .filter((event): event is { work: string; ms: number | null } => event.ms !== undefined)
    .sort((one, other) => (one.ms ?? Number.MAX_VALUE) - (other.ms ?? Number.MAX_VALUE))
}

/** Undefined if nothing was measured, and null if the work did not resume. */
export function failoverMsOf(outcome: FaultResult): number | null | undefined {
  if (outcome.recovered === false) return null
  const { acted, processes = [acted.name] } = outcome
  return processes.every(isMember) ? outcome.failoverMs : eventsOf(outcome).at(-1)?.ms
}

/** `headline` says what was done. */
export function timelineText(
  outcome: FaultResult,
  headline: string,
  before: Leaders,
  after: Leaders,
): string {
  const { acted, delayed, lost = 0, duplicated = 0, processes = [acted.name] } = outcome
  const leader = after.members.find(({ name }) => name === after.leader)
  const leads = (name: string, former: string | null | undefined) =>
    `    ${name} ${name === former && processes.length > 1 ? 'still leads' : 'leads'}`
  const remarkOn = (work: string): string => {
    if (work === 'store writes')
      return leader ? `${leads(leader.name, before.leader)} term ${leader.term}` : '    no leader'
    if (work === 'its pods') return ' on other nodes'
    const kind = { [progressNames.scale]: 'controller-manager', [progressNames.bind]: 'scheduler' }[work]
    const former = before.processes.find((row) => row.kind === kind && row.leading)?.name
    const successor = after.processes.find((row) => row.kind === kind && row.leading)?.name
    return successor && processes.some((name) => processKindOf(name) === kind) ? leads(successor, former) : ''
  }
  const events = eventsOf(outcome)
  const failoverMs = failoverMsOf(outcome)
  const stalled =
    events
      .filter(({ ms }) => ms === null)
      .map(({ work }) => work)
      .join(', ') || 'writes'
  const cost =
    delayed === undefined
      ? ''
      : ` · ${delayed} ${delayed === 1 ? 'write' : 'writes'} delayed · ${lost} lost · ${duplicated} duplicated`
  return [
    `  ${clock(0)}  ${headline}\n`,
    ...events.map(({ work, ms }) =>
      ms === null ? '' : `  ${clock(ms)}  ${work} resumed${remarkOn(work)}\n`,
    ),
    failoverMs === null
      ? ` ✗ no failover: ${stalled} did not resume\n`
      : ` ${lost + duplicated === 0 ? '✓' : '✗'} failover ${failoverMs} ms${cost}\n`,
  ].join('')
}

export function forecastText({ forecast }: FaultResult): string {
  if (forecast === undefined) return ''
  const { notReadyMs, pods, evictionMs } = forecast
  const notReady = `   NotReady in about ${Math.round(notReadyMs / 1000)} s`
  if (pods === 0) return `${notReady} · it has no pods that would move\n`
  const move = `${pods === 1 ? '1 pod moves' : `${pods} pods move`} in about ${Math.round(evictionMs / 1000)} s`
  return `${notReady} · ${move}; docs/guides/failures.md shows how to shorten that\n`
}

/** `00.382`: seconds since the fault. */
function clock(ms: number): string {
  return (ms / 1000).toFixed(3).padStart(6, '0')
}
