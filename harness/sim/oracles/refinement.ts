/** Validates every step of the simulated members against the model of Raft in `harness/spec`. */
import { initialSpecState, type SpecState } from '../../spec/raft-model.ts'
import { followObservation } from '../../spec/trace.ts'
import type { MemberTransition } from '../../../raft/model/safety.ts'

export class Refinement {
  readonly #violate: (checker: string, message: string) => void
  #state: SpecState = initialSpecState

  constructor(violate: (checker: string, message: string) => void) {
    this.#violate = violate
  }

  observe(step: MemberTransition): void {
    if (isStuttering(step)) return
    const { name, before, after, records, checkpointIndex, sent } = step
    const next = followObservation(this.#state, {
      server: after.id,
      hardStates: records.filter((record) => record.type === 'hard-state').map((record) => record.hardState),
      entries: records.filter((record) => record.type === 'entries').flatMap((record) => record.entries),
      checkpointIndex,
      sent,
      leadsTerm: after.role === 'leader' ? after.term : undefined,
      commitIndex: after.commitIndex,
      appliedIndex: after.appliedIndex,
      confStates: [(before ?? after).confState, after.confState],
    })
    if (typeof next === 'string') this.#violate('specification', `the model cannot follow ${name}: ${next}`)
    else this.#state = next
  }
}

/** Whether a step leaves the model's state unchanged, as most do. */
function isStuttering({ before, after, records, sent }: MemberTransition): boolean {
  const isSame =
    after.role === before?.role &&
    after.commitIndex === before.commitIndex &&
    after.appliedIndex === before.appliedIndex
  return (
    isSame && records.length === 0 && !sent.some(({ type }) => type === 'vote' || type === 'vote-response')
  )
}
