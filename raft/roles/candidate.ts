/**
 * The candidate and pre-candidate roles: count votes, yield to a leader, and retry on timeout.
 *
 * A pre-candidate retries after one or two heartbeats instead of a full election timeout. Pre-votes change no
 * state, and they usually fail only because the other members time out slightly later.
 */
import { campaign, countVote, mayCampaign } from '../election.ts'
import type { Message } from '../message.ts'
import type { CandidateRole, RaftState } from '../state.ts'

/** Handles a message from the current term or a pre-vote grant. `raw-node.ts` handles a leader's messages. */
export function stepCandidate(state: RaftState, role: CandidateRole, message: Message): void {
  if (message.type !== 'vote-response') return
  if (message.isPre !== (role.kind === 'pre-candidate')) return
  const askedTerm = message.isPre ? state.term + 1 : state.term
  if (message.isGranted && message.term !== askedTerm) return
  countVote(state, role, message)
}

export function tickCandidate(state: RaftState, role: CandidateRole): void {
  if (state.nowMs < role.deadlineMs || state.nowMs < state.graceUntilMs) return
  // Do not retry while the candidate's own vote is being synced: no request has been sent yet.
  if (role.ownVoteSequence === undefined && mayCampaign(state)) {
    campaign(state, { isPre: true, isTransfer: false, reason: 'election-timeout' })
  } else {
    role.deadlineMs = state.nowMs + state.options.heartbeatMs
  }
}
