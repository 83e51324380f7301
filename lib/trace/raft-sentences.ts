/**
 * Explains one turn of a Raft member in one sentence. The member may have a bug, so a sentence states what
 * the member did, and gives a reason only if the recorded state supports it.
 */
import { isDefined } from '../platform/narrowing.ts'
import {
  type TracedMemberState,
  type TracedMessage,
  type EventOrigin,
  type RaftTurn,
  tracedTermAt,
} from './events.ts'
import { describeDuration, listed, type Tone } from './wording.ts'

export interface Sentence {
  readonly text: string
  readonly tone: Tone
  /** Replication, reads and heartbeats, which the player passes over unless it is asked for them. */
  readonly isRoutine?: boolean
}

/** A turn, and what its member had recorded before. */
export interface Situation extends RaftTurn, EventOrigin {
  readonly before: TracedMemberState
  /** Whether `before` is the state just before this turn, with no unrecorded turn in between. */
  readonly isContinuous: boolean
  /** By peer, the latest request for a vote. */
  readonly requests: ReadonlyMap<string, TracedMessage>
  /** The responses that have granted the member a vote or a pre-vote, including those of this turn. */
  readonly grants: readonly TracedMessage[]
}

/** `tellsCommit` is set if the text already gives the new commit index. */
type Explanation = Sentence & { readonly tellsCommit?: boolean }

type Rule = (turn: Situation) => Explanation | undefined

/** The rules for explaining a turn, with the most important first. */
const rules: readonly Rule[] = [
  start,
  victory,
  (turn) => tellingCommit(leaderCommit(turn)),
  membership,
  ballot,
  campaign,
  leaderChange,
  tally,
  read,
  uncheckedAppend,
  conflict,
  otherElectionMessage,
  replication,
]

export function explainTurn(turn: Situation): Sentence {
  const all = rules.map((rule) => rule(turn)).filter(isDefined)
  const { tellsCommit, ...sentence }: Explanation =
    all.find(({ tone }) => tone === 'bad') ??
    all.find(({ isRoutine }) => !isRoutine) ??
    all[0] ??
    exchange(turn)
  return tellsCommit ? sentence : { ...sentence, text: sentence.text + commitChange(turn) }
}

function tellingCommit(sentence: Sentence | undefined): Explanation | undefined {
  return sentence && { ...sentence, tellsCommit: true }
}

function commitChange({ state, before, reasons, isContinuous, omitted }: Situation): string {
  if (state.commitIndex === before.commitIndex || reasons.includes('start')) return ''
  const change = `from ${before.commitIndex} to ${state.commitIndex}`
  // A real member records every turn only while it has no leader.
  return isContinuous || !(before.leader || omitted)
    ? ` Its commit index moves ${change}.`
    : ` Since its last recorded step, its commit index has moved ${change}.`
}

/** The label of an arrow. */
export function messageLabel({ type, index = 0, count = 0, isGranted, term }: TracedMessage): string {
  const labels: Readonly<Record<string, string>> = {
    'pre-vote': 'pre-vote?',
    vote: `vote in term ${term}?`,
    'pre-vote-response': isGranted ? 'would vote' : 'would not vote',
    'vote-response': isGranted ? 'vote' : 'no vote',
    append: count > 0 ? entries(index - count + 1, index) : 'commit index',
    'append-accepted': `stored ${index}`,
    'append-rejected': `no match at ${index}`,
    'stale-term': `term is ${term}`,
    'timeout-now': 'campaign now',
    snapshot: `snapshot at ${index}`,
  }
  return labels[type] ?? type.replaceAll('-', ' ')
}

function start({ process, reasons, state }: Situation): Sentence | undefined {
  if (!reasons.includes('start')) return undefined
  const log = state.lastIndex === 0 ? 'an empty log' : `a log that ends at ${state.lastIndex}`
  return say(`${process} starts in term ${state.term} with ${log}.`)
}

function victory({ process, reasons, state, before, grants, isContinuous }: Situation): Sentence | undefined {
  if (!reasons.includes('won')) return undefined
  const voters = [
    process,
    ...peers(
      grants.filter(({ term }) => term === state.term),
      'vote-response',
    ),
  ]
  const { text, isMajority } = share(voters, state, before)
  // A bounded record may have omitted some of the votes.
  if (!isMajority && isContinuous)
    return say(
      `${process} becomes the leader of term ${state.term}, although only ${text} voted for it.`,
      'bad',
    )
  const first = state.terms.at(-1)?.[0]
  return say(
    `${process} becomes the leader of term ${state.term}, elected by ${text}, and appends the empty entry ${first}.`,
    'good',
  )
}

function leaderCommit({ process, state, before, reasons, isContinuous }: Situation): Sentence | undefined {
  // The winning vote can carry a higher commit index, which is not the new leader's decision.
  if (reasons.includes('won')) return undefined
  const { role, commitIndex: index, term, matches = [] } = state
  const isFirst = tracedTermAt(before, before.commitIndex) !== term
  const isFirstWrite = before.commitIndex === state.terms.at(-1)?.[0]
  if (role !== 'leader' || index <= before.commitIndex || !(isContinuous || isFirst || isFirstWrite))
    return undefined
  const holders = [[process, state.stableIndex] as const, ...matches].filter(([, match]) => match >= index)
  const { text, isMajority } = share(
    holders.map(([name]) => name),
    state,
    before,
  )
  const entryTerm = tracedTermAt(state, index)
  if (entryTerm !== undefined && entryTerm !== term)
    return say(
      `${process} commits entry ${index} because it is stored on ${text}, although the entry is from term ${entryTerm} and ${process} leads term ${term}.`,
      'bad',
    )
  // A leader forgets what a removed member has stored.
  if (describeVoters(state) !== describeVoters(before)) return undefined
  const fact = `${process} commits entry ${index}, which is stored on ${text}`
  if (!isMajority) return say(`${fact}, and that is no majority.`, 'bad')
  if (isFirst) return say(`${fact}; with this first commit of term ${term} it can serve clients.`, 'good')
  return isFirstWrite ? say(`${fact}: the first write of term ${term}.`, 'good') : routine(`${fact}.`)
}

function membership({ process, state, before }: Situation): Sentence | undefined {
  if (describeVoters(state) === describeVoters(before)) return undefined
  return say(`${process} applies a membership change: the voters are now ${describeVoters(state)}.`, 'warn')
}

function ballot(turn: Situation): Sentence | undefined {
  const { process, state, before, sent, requests } = turn
  const isNewVote = state.vote !== before.vote || state.term !== before.term
  const chosen = isNewVote && turn.received.find(({ type, peer }) => type === 'vote' && peer === state.vote)
  if (chosen) {
    const vote = `${process} votes for ${chosen.peer} in term ${state.term}`
    if (before.term === state.term && before.vote)
      return say(`${vote}, although it has voted for ${before.vote}.`, 'bad')
    if (isBehind(chosen, state) && isBehind(chosen, before))
      return say(`${vote}, although ${logsOf(chosen, state)}.`, 'bad')
    const isSent = sent.some(
      ({ type, isGranted, term }) => type === 'vote-response' && isGranted && term === state.term,
    )
    return say(
      `${vote}${isSent ? ' and sends the vote at once' : ''}, because ${chosen.peer}'s log, which ends at ${chosen.index}, is at least as up to date as its own.`,
    )
  }
  const response = sent.find(({ isGranted }) => isGranted !== undefined)
  if (response === undefined) return undefined
  const { peer, type, isGranted, term } = response
  const noun = type === 'vote-response' ? 'vote' : 'pre-vote'
  if (!isGranted)
    return say(`${process} refuses ${peer} its ${noun}${refusalReason(turn, requests.get(peer))}.`, 'warn')
  if (noun === 'vote') return say(`${process} sends its vote to ${peer}.`)
  const yields = turn.reasons.includes('gave-way') ? ', and gives up its own campaign' : ''
  return say(`${process} replies that it would vote for ${peer} in term ${term}${yields}.`)
}

function refusalReason({ state, process }: Situation, request: TracedMessage | undefined): string {
  if (request === undefined) return ''
  if (request.term < state.term) return `, because it is in term ${state.term} already`
  if (isBehind(request, state)) return `, because ${logsOf(request, state)}`
  if (request.term > state.term)
    return state.role === 'pre-candidate'
      ? ', because both campaign with equal logs, and the lower id goes first'
      : ''
  if (state.vote)
    return `, because it has voted for ${state.vote === process ? 'itself' : state.vote} in term ${state.term}`
  return state.leader ? `, because it follows ${state.leader}` : ''
}

function campaign({
  process,
  reasons,
  state,
  before,
  sent,
  silentMs,
  grants,
}: Situation): Sentence | undefined {
  const begins = `starts term ${state.term} and votes for itself`
  if (reasons.includes('transfer')) return say(`At the leader's request, ${process} ${begins}.`, 'warn')
  if (reasons.includes('pre-vote-won')) {
    const backers = peers(
      grants.filter(({ term }) => term === state.term),
      'pre-vote-response',
    )
    return say(
      `${process} wins the pre-vote${backers.length > 0 ? ` with ${listed(backers)}` : ''}, so it ${begins}.`,
      'warn',
    )
  }
  const asked = peers(sent, 'vote')
  const polled = peers(sent, 'pre-vote')
  if (asked.length > 0)
    return say(
      `${process} asks ${listed(asked)} for a vote in term ${state.term}; its log ends at ${state.lastIndex}.`,
    )
  if (polled.length === 0) return undefined
  const asks = `asks whether ${listed(polled)} would vote for it`
  if (reasons.length === 0) return routine(`${process} has no majority yet, and again ${asks}.`)
  const cause =
    silentMs !== undefined
      ? `has not heard from ${before.leader ?? 'its leader'} for ${describeDuration(silentMs)}`
      : 'has no leader'
  return say(`${process} ${cause}, so it ${asks} (a pre-vote).`, 'warn')
}

function leaderChange({ process, reasons, state, before, received }: Situation): Sentence | undefined {
  const reason = reasons.at(-1)
  if (reason === undefined) return undefined
  const resigns = before.role === 'leader' ? 'steps down and ' : ''
  const texts: Readonly<Record<string, string>> = {
    'new-leader': `${resigns}follows ${state.leader} in term ${state.term}`,
    'higher-term': `${resigns}enters term ${state.term}, of which it learns from ${received.at(-1)?.peer ?? 'a peer'}`,
    'leader-gone': `takes ${before.leader ?? 'its leader'} for dead without waiting for a timeout, on a report that its port is closed`,
    'no-quorum': 'steps down, because no majority has responded within an election timeout',
    'disk-stalled': 'steps down, because its disk has stalled',
    removed: 'steps down, because it is no longer a voter',
    'vote-lost': `loses the election of term ${state.term}`,
  }
  const text = texts[reason] ?? `becomes a ${state.role} in term ${state.term} (${reason})`
  return say(`${process} ${text}.`, reason === 'new-leader' ? 'plain' : 'warn')
}

function tally({ process, state, received }: Situation): Sentence | undefined {
  const response = received.find(({ isGranted }) => isGranted !== undefined)
  if (response === undefined) return undefined
  const isPre = response.type === 'pre-vote-response'
  const fact = `${process} receives ${response.peer}'s ${response.isGranted ? (isPre ? 'pre-vote' : 'vote') : 'refusal'}`
  return state.role === (isPre ? 'pre-candidate' : 'candidate')
    ? say(`${fact}, and keeps waiting.`)
    : routine(`${fact}, which no longer matters.`)
}

function read({ process, state, before, read }: Situation): Sentence | undefined {
  if (read === undefined) return undefined
  const fact = `${process} allows a read at entry ${read.index}`
  if (read.confirmedBy === undefined) return routine(`${fact}, which a leader has confirmed.`)
  const { text, isMajority } = share([process, ...read.confirmedBy], state, before)
  const entryTerm = tracedTermAt(state, read.index)
  if (entryTerm !== undefined && entryTerm < state.term)
    return {
      ...routine(
        `${fact} of term ${entryTerm}, although it had not yet committed an entry of its own term ${state.term}.`,
      ),
      tone: 'bad',
    }
  if (isMajority) return routine(`${fact}, after ${text} confirmed that it still leads.`)
  return {
    ...routine(`${fact}, although only ${text} confirmed that it still leads term ${state.term}.`),
    tone: 'bad',
  }
}

/** The consistency check of the Raft paper, 5.3. */
function uncheckedAppend({
  process,
  state,
  before,
  received,
  isContinuous,
}: Situation): Sentence | undefined {
  const [append, other] = received
  if (append?.prevTerm === undefined || other || !isContinuous || state.leader !== append.peer)
    return undefined
  const { peer, index = 0, count = 0, prevTerm } = append
  const ownTerm = tracedTermAt(state, index - count)
  const isAccepted =
    state.commitIndex > before.commitIndex || tracedTermAt(state, index) !== tracedTermAt(before, index)
  if (!isAccepted || ownTerm === undefined || ownTerm === prevTerm) return undefined
  return say(
    `${process} accepts ${peer}'s ${messageLabel(append)}, although its own entry ${index - count} is from term ${ownTerm} and ${peer}'s from term ${prevTerm}.`,
    'bad',
  )
}

function conflict({ process, state, before, sent }: Situation): Sentence | undefined {
  const rejection = sent.find(({ type }) => type === 'append-rejected')
  if (rejection) {
    const why =
      (rejection.index ?? 0) > state.lastIndex
        ? `its log ends at ${state.lastIndex}`
        : 'its own entry there has another term'
    return routine(`${process} rejects ${rejection.peer}'s entries after ${rejection.index}, because ${why}.`)
  }
  const old = tracedTermAt(before, before.lastIndex)
  const current = tracedTermAt(state, before.lastIndex)
  if (state.lastIndex >= before.lastIndex && (current === undefined || current === old)) return undefined
  return say(
    `${process} discards the end of its log, with entry ${before.lastIndex} of term ${old}, and its log now ends at ${state.lastIndex}.`,
    'warn',
  )
}

function otherElectionMessage({ process, state, sent, received }: Situation): Sentence | undefined {
  const [successor] = peers(sent, 'timeout-now')
  const [deposed] = peers(sent, 'stale-term')
  if (successor)
    return say(`${process} hands over its leadership, and tells ${successor} to campaign at once.`, 'warn')
  if (deposed)
    return routine(
      `${process} rejects a message of an earlier term, and tells ${deposed} of term ${state.term}.`,
    )
  const request = received.find(({ logTerm }) => logTerm !== undefined)
  if (!request || !state.hasRecentLeader || request.term <= state.term) return undefined
  const why = state.role === 'leader' ? 'it is the leader' : `it has recently heard from ${state.leader}`
  return say(`${process} ignores ${request.peer}'s request for a ${request.type}, because ${why}.`)
}

function replication({
  process,
  state,
  before,
  sent,
  received,
  isContinuous,
}: Situation): Sentence | undefined {
  const append = received.findLast(({ count }) => count)
  const acknowledged = sent.findLast(({ type }) => type === 'append-accepted')
  const heard = received.findLast(({ type }) => type === 'append-accepted')
  const offers = sent.filter(({ count }) => count)
  if (state.lastIndex > before.lastIndex && (isContinuous || append)) {
    const added = append ? messageLabel(append) : entries(before.lastIndex + 1, state.lastIndex)
    if (append) return routine(`${process} appends ${added} from ${append.peer}.`)
    if (state.role === 'leader') return routine(`${process} appends ${added} in term ${state.term}.`)
    return routine(`${process} installs a snapshot up to entry ${state.lastIndex}.`)
  }
  if (state.role !== 'leader' && state.commitIndex > before.commitIndex)
    return tellingCommit(routine(`${process} learns that entry ${state.commitIndex} is committed.`))
  if (acknowledged)
    return routine(
      `${process} tells ${acknowledged.peer} that it has stored the log up to entry ${acknowledged.index}.`,
    )
  if (heard)
    return routine(`${process} hears that ${heard.peer} has stored the log up to entry ${heard.index}.`)
  return offers[0] && routine(`${process} sends ${messageLabel(offers[0])} to ${offers[0].peer}.`)
}

function exchange({ process, state, sent, received }: Situation): Sentence {
  const [input] = received
  const [output] = sent
  const parts = [
    input && `receives “${messageLabel(input)}” from ${input.peer}`,
    output && `sends “${messageLabel(output)}” to ${listed(peers(sent, output.type))}`,
  ].filter(Boolean)
  return routine(
    `${process} ${parts.join(', and ') || `has synced its log up to entry ${state.stableIndex}`}.`,
  )
}

/**
 * Describes which share of the voters `names` are. A turn can also change the voters, so a majority of either
 * the earlier or the later voters is enough.
 */
function share(
  names: readonly string[],
  state: TracedMemberState,
  before: TracedMemberState,
): { readonly text: string; readonly isMajority: boolean } {
  const among = (voters: readonly string[]): readonly string[] =>
    voters.filter((name) => names.includes(name))
  const isQuorum = ({ voters, outgoing }: TracedMemberState): boolean =>
    [voters, outgoing].every((set) => set.length === 0 || 2 * among(set).length > set.length)
  const { voters, outgoing } = isQuorum(before) ? before : state
  const former = outgoing.length > 0 ? `, ${among(outgoing).length} of ${outgoing.length} former ones` : ''
  return {
    text: `${listed(names)} (${among(voters).length} of ${voters.length} voters${former})`,
    isMajority: isQuorum(before) || isQuorum(state),
  }
}

export function describeVoters({ voters, outgoing }: TracedMemberState): string {
  return listed(voters) + (outgoing.length > 0 ? `, jointly with the former ${listed(outgoing)}` : '')
}

/** Raft paper 5.4.1. */
function isBehind({ logTerm = 0, index = 0 }: TracedMessage, own: TracedMemberState): boolean {
  return (logTerm - (tracedTermAt(own, own.lastIndex) ?? 0) || index - own.lastIndex) < 0
}

function logsOf({ peer, logTerm, index }: TracedMessage, own: TracedMemberState): string {
  const ownTerm = tracedTermAt(own, own.lastIndex)
  return logTerm === ownTerm
    ? `${peer}'s log ends at ${index} and its own at ${own.lastIndex}`
    : `${peer}'s log ends in term ${logTerm} and its own in term ${ownTerm}`
}

function entries(first: number, last: number): string {
  return first === last ? `entry ${last}` : `entries ${first} to ${last}`
}

function peers(messages: readonly TracedMessage[], type: string): readonly string[] {
  return messages.filter((message) => message.type === type).map(({ peer }) => peer)
}

function say(text: string, tone: Tone = 'plain'): Sentence {
  return { text, tone }
}

function routine(text: string): Sentence {
  return { text, tone: 'plain', isRoutine: true }
}
