/**
 * Decides whether an application's run has seen the witness of a fault. The cluster observes most witnesses
 * itself, and the clients and the pods' logs add what only they can show. Pure.
 */
import { witnessOfKind } from '../../../lib/faults/fault.ts'
import type { WitnessReport } from '../../../lib/faults/witness.ts'
import { unreachable } from '../../../lib/platform/assert.ts'
import type { TraceEvent } from '../../../lib/trace/events.ts'
import { patternOf } from '../../../lib/trace/wording.ts'
import type { CallAttempt, InjectedFault } from '../../checkers/application-record.ts'

/** What the run has recorded. Each of `faults` has the cluster's own report as its `witness`. */
export interface RunObservations {
  readonly faults: readonly InjectedFault[]
  readonly attempts: readonly CallAttempt[]
  readonly events: readonly TraceEvent[]
}

const noSpaceWords =
  /ENOSPC|no space|(disk|device|file ?system|table\b.*) (is )?full|out of (disk )?space|err(no|code|or)\W+28\b/i
/** The faults, the clients and the logs are timed by different processes. */
const timingErrorMs = 250

/** Undefined if nothing has watched the fault, as while it is still active. */
export function witnessInRun(fault: InjectedFault, run: RunObservations): WitnessReport | undefined {
  const witness = witnessOfKind(fault.kind)
  if (witness === undefined || fault.witness === undefined) return fault.witness
  switch (witness) {
    case 'refused-write':
      return refusedWrite(fault, fault.witness, run)
    case 'stayed-down':
    case 'no-cpu-time':
    case 'dropped-packets':
    case 'delayed-packets':
    case 'flipped-bit':
    case 'replaced-pods':
    case 'counted-hits':
      return fault.witness
    default:
      return unreachable(witness)
  }
}

/** Small appends fit into the last block of a file, so an application can go on writing to a full disk. */
function refusedWrite(fault: InjectedFault, disk: WitnessReport, run: RunObservations): WitnessReport {
  const isDuring = (atMs: number, { startMs, endMs } = fault): boolean =>
    atMs >= startMs - timingErrorMs && atMs <= endMs + timingErrorMs
  const line = run.events.find(
    (event) =>
      event.type === 'log' &&
      fault.touched.includes(event.process) &&
      isDuring(event.atMs) &&
      noSpaceWords.test(event.text),
  )
  if (line) return { isSeen: true, text: `${line.process} logged that its disk was full` }
  const failures = run.attempts.filter(({ isWrite, error }) => isWrite && error !== undefined)
  // An error that also occurs before the faults, as on a secondary, has another cause.
  const firstDueMs = Math.min(...run.faults.map(({ dueMs }) => dueMs))
  const usual = new Set(
    failures
      .filter(({ returnMs }) => returnMs < firstDueMs)
      .map(({ client, error }) => patternOf(`${error}`) + client),
  )
  const others = run.faults.filter(({ kind, touched }) => kind !== fault.kind && touched.length > 0)
  const hasOtherCause = ({ client, error, callMs, returnMs }: CallAttempt): boolean =>
    usual.has(patternOf(`${error}`) + client) ||
    others.some((other) => other.dueMs <= returnMs && !hasSucceededBetween(run.attempts, other.endMs, callMs))
  const refusal = failures.find(
    (one) =>
      isDuring(one.returnMs) && (noSpaceWords.test(`${one.error}`) || (disk.isSeen && !hasOtherCause(one))),
  )
  if (refusal) return { isSeen: true, text: `a write of ${refusal.client} failed` }
  return disk.isSeen
    ? { isSeen: false, text: 'neither a client nor a log saw a write fail on the full disk' }
    : disk
}

function hasSucceededBetween(attempts: readonly CallAttempt[], fromMs: number, toMs: number): boolean {
  return attempts.some(
    ({ outcome, callMs, returnMs }) => outcome === 'acknowledged' && callMs >= fromMs && returnMs <= toMs,
  )
}
