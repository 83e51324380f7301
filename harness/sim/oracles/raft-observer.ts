/** Passes each step of a Raft member to the oracles, fires its triggers and samples it for the report. */
import type { MemberSample } from '../../checkers/run.ts'
import type { Simulation } from '../run/simulation.ts'
import { type ObservedMemberState, RaftSafety, type MemberTransition } from '../../../raft/model/safety.ts'
import { Refinement } from './refinement.ts'
import type { Violate } from '../../checkers/verdict.ts'

const sampleEveryEntries = 20

export class RaftObserver {
  readonly safety: RaftSafety
  readonly samples: MemberSample[] = []
  readonly #simulation: Simulation
  readonly #refinement: Refinement

  constructor(simulation: Simulation) {
    const violate: Violate = (...violation) => simulation.violate(...violation)
    this.#simulation = simulation
    this.safety = new RaftSafety(violate)
    this.#refinement = new Refinement(violate)
  }

  observe(step: MemberTransition): void {
    const { name, before, after } = step
    this.safety.observe(step)
    this.#refinement.observe(step)
    if (!this.#simulation.slots.get(name)?.isAlive) return
    fireTriggers(this.#simulation, step)
    const { role, term, commitIndex, appliedIndex } = after
    const isDue = appliedIndex !== before?.appliedIndex && appliedIndex % sampleEveryEntries === 0
    if (isDue || role !== before?.role || term !== before.term)
      this.samples.push({
        atMs: this.#simulation.world.nowMs,
        member: name,
        role,
        term,
        commitIndex,
        appliedIndex,
      })
  }

  down(member: string): void {
    this.samples.push({ atMs: this.#simulation.world.nowMs, member, role: 'down' })
  }
}

/** Sorts the leader first. Without a leader, the member with the highest term is most likely the next one. */
export function rankMembers(
  names: readonly string[],
  members: ReadonlyMap<string, { readonly status: ObservedMemberState | undefined }>,
): readonly string[] {
  const rankOf = (name: string): number => {
    const status = members.get(name)?.status
    return status ? 2 * status.term + Number(status.role === 'leader') : -1
  }
  return names.toSorted((a, b) => rankOf(b) - rankOf(a))
}

function fireTriggers(
  simulation: Simulation,
  { name, before, after, records, sent }: MemberTransition,
): void {
  if (!before) return
  if (after.role === 'leader' && before.role !== 'leader') simulation.fire('became-leader', name)
  if (after.role === 'leader' && after.commitIndex > before.commitIndex) simulation.fire('committed', name)
  if (after.confState !== before.confState) simulation.fire('membership-changed', name)
  if (records.some(({ type }) => type === 'marker')) simulation.fire('installing-snapshot', name)
  for (const message of sent) {
    if (message.type === 'append-accepted') simulation.fire('acknowledged', name)
    if (message.type === 'vote-response' && message.isGranted && !message.isPre)
      simulation.fire('voted', name)
  }
}
