/** The timeline that `kill`, `pause` and `cut` print. Pure. */
import type { FaultReport } from '../../cluster/faults/measured-fault.ts'
import type { Resumed } from '../../cluster/faults/measured-work.ts'
import { progressKinds, progressNames } from '../../faults/progress/progress-record.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import type { Acted } from '../../cluster/supervisor/supervisor.ts'

/** What was measured depends on the kind of the target. */
export type Outcome = Partial<FaultReport> & { readonly acted: Acted; readonly resumedMs?: Resumed }

/** When each kind of the target's work resumed, in order of time. Null if it did not. */
function eventsOf({ acted, failoverMs, apiFailoverMs, resumedMs }: Outcome) {
  const times = { write: apiFailoverMs, ...resumedMs }
  return [
    { work: 'store writes', ms: acted.kind === 'store' ? failoverMs : undefined },
    ...progressKinds.map((kind) => ({ work: progressNames[kind], ms: times[kind] })),
    { work: 'its pods', ms: times.move },
  ]
    .flatMap(({ work, ms }) => (ms === undefined ? [] : { work, ms }))
    .sort((one, other) => (one.ms ?? Number.MAX_VALUE) - (other.ms ?? Number.MAX_VALUE))
}

/** Undefined if nothing was measured, and null if the work did not resume. */
export function failoverMsOf(outcome: Outcome): number | null | undefined {
  if (outcome.recovered === false) return null
  return outcome.acted.kind === 'store' ? outcome.failoverMs : eventsOf(outcome).at(-1)?.ms
}

export function timelineText(
  outcome: Outcome,
  done: string,
  after: Pick<ClusterStatus, 'members' | 'processes' | 'leader'>,
): string {
  const { acted, delayed, lost = 0, duplicated = 0 } = outcome
  const leader = after.members.find(({ name }) => name === after.leader)
  const successor = after.processes.find(({ kind, leading }) => kind === acted.kind && leading)
  const remarkOn = (work: string): string => {
    if (work === 'store writes')
      return leader ? `    ${leader.name} leads term ${leader.term}` : '    no leader'
    if (work === 'its pods') return ' on other nodes'
    return successor ? `    ${successor.name} leads` : ''
  }
  const events = eventsOf(outcome)
  const failoverMs = failoverMsOf(outcome)
  const stalled = events.flatMap(({ work, ms }) => (ms === null ? work : [])).join(', ') || 'writes'
  const cost =
    delayed === undefined
      ? ''
      : ` · ${delayed} ${delayed === 1 ? 'write' : 'writes'} delayed · ${lost} lost · ${duplicated} duplicated`
  return [
    `  ${clock(0)}  ${acted.name}${acted.role === null ? '' : ` (${acted.role}, term ${acted.term})`} ${done}\n`,
    ...events.map(({ work, ms }) =>
      ms === null ? '' : `  ${clock(ms)}  ${work} resumed${remarkOn(work)}\n`,
    ),
    failoverMs === null
      ? ` ✗ no failover: ${stalled} did not resume\n`
      : ` ${lost + duplicated === 0 ? '✓' : '✗'} failover ${failoverMs} ms${cost}\n`,
  ].join('')
}

/** `00.382`: seconds since the fault. */
function clock(ms: number): string {
  return (ms / 1000).toFixed(3).padStart(6, '0')
}
