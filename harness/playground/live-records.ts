/** Keeps what the simulated processes record, for the player. Recording does not change a run. */
import type { Elections, ElectionSource } from '../../cluster/observer/observed-cluster.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ProcessLayout } from '../../lib/faults/active/fault-target.ts'
import type { ElectionRecorder } from '../../lib/platform/recorder.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import { failoversOf } from '../../lib/trace/failovers.ts'
import { merged } from '../../lib/trace/records.ts'
import { traceStepsOf } from '../../lib/trace/steps.ts'
import { emptyTrace, type ProcessGroup } from '../../lib/trace/trace.ts'

/** The player derives its steps again after each change, which must not delay the response to a click. */
const eventsMax = 1_200

export class LiveRecords implements ElectionSource, Omit<ElectionRecorder, 'nowMs'> {
  /** While this is set, members record every turn, and not only those of elections. */
  isComplete = false
  /** The number of recorded turns in which a member received a message. */
  receptions = 0
  #groups: readonly ProcessGroup[] = []
  readonly #events: TraceEvent[] = []
  #count = 0
  #elections: Elections | undefined

  showMachines({ machines }: ProcessLayout): void {
    this.#groups = machines.map(({ name, processes }) => ({
      name: `machine ${name}`,
      processes: processes.filter((process) => /^[mcs]/.test(process)),
    }))
  }

  record(given: { readonly atMs: number; readonly type: string }): void {
    const event = trusted<TraceEvent>(given)
    // As in a real cluster, only the processes that take part in elections have a lane.
    if (!/^([mcs]\d|supervisor)$/.test(event.process)) return
    if (event.type === 'raft' && event.received.length > 0) this.receptions += 1
    this.#count += 1
    if (this.#events.push(event) > eventsMax) this.#events.splice(0, eventsMax / 4)
  }

  read(): Elections {
    const version = String(this.#count)
    if (this.#elections?.version === version) return this.#elections
    const trace = { ...emptyTrace, events: merged(this.#events), groups: this.#groups }
    this.#elections = { version, trace, failovers: failoversOf(trace) }
    return this.#elections
  }

  /** The player's sentence for the last turn in which a member received a message. */
  describeLastReception(): string | undefined {
    return traceStepsOf(this.read().trace).findLast(
      ({ event }) => event?.type === 'raft' && event.received.length > 0,
    )?.text
  }
}
