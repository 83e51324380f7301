/**
 * A specification of Raft that follows Figure 2 of the paper and cites its section numbers. It shares no code
 * with `raft/`. An action is enabled whenever all its rules hold.
 *
 * The state contains only durable data and history, so a crash does not change it. There are no messages: a
 * server may act on anything that another has ever done, which covers loss, delay, duplication and
 * reordering. Timeouts and pre-votes only choose among enabled actions, and are omitted.
 */
import { unreachable } from '../../lib/platform/assert.ts'
import { emptyLog, extendLog, isUpToDate, type SpecLog, logPrefix, specTermAt } from './log.ts'

type ByTerm<T> = Readonly<Record<number, T>>

export interface SpecServer {
  readonly currentTerm: number
  readonly votedFor: ByTerm<string>
  readonly log: SpecLog
  /** The server's log at the start of each of its campaigns. */
  readonly campaigns: ByTerm<SpecLog>
  /** How much of each leader's log the server has stored in that leader's term. */
  readonly matchIndex: ByTerm<number>
}

export interface Leader {
  readonly server: string
  readonly term: number
  /** The leader's log at its election, followed by an unbounded number of entries of its own term. */
  readonly log: SpecLog
  readonly commitIndex: number
}

export interface SpecState {
  readonly servers: Readonly<Record<string, SpecServer>>
  /** All past and present leaders, by term. */
  readonly leaders: readonly Leader[]
}

/** The voter sets that must each have a majority: one, or two during joint consensus (6). */
export type Configuration = readonly (readonly string[])[]

export type SpecAction = { readonly server: string } & (
  | { readonly type: 'campaign'; readonly term: number }
  | { readonly type: 'vote'; readonly term: number; readonly candidate: string }
  | { readonly type: 'lead'; readonly term: number; readonly configuration: Configuration }
  /** Stores entry `index` of the leader of `term`. Leaders use this action for their own entries too. */
  | { readonly type: 'append'; readonly term: number; readonly index: number }
  | {
      readonly type: 'commit'
      readonly term: number
      readonly index: number
      readonly configuration: Configuration
    }
  | { readonly type: 'install-snapshot' | 'apply'; readonly index: number }
)

export const initialSpecState: SpecState = { servers: {}, leaders: [] }
const newServer: SpecServer = { currentTerm: 0, votedFor: {}, log: emptyLog, campaigns: {}, matchIndex: {} }
const endless = 2 ** 30

/** Each rule of an action, and whether it holds. */
export function rulesOf(state: SpecState, action: SpecAction): Readonly<Record<string, boolean>> {
  const self = serverOf(state, action.server)
  switch (action.type) {
    case 'campaign':
      return { 'a candidate begins a new term (5.2)': action.term > self.currentTerm }
    case 'vote': {
      const candidateLog = serverOf(state, action.candidate).campaigns[action.term]
      return {
        'the candidate has campaigned (5.2)': candidateLog !== undefined,
        'a request of an old term is refused (5.1)': action.term >= self.currentTerm,
        'a server votes once in a term (5.2)': self.votedFor[action.term] === undefined,
        "the candidate's log is at least as up to date (5.4.1)": isUpToDate(
          candidateLog ?? emptyLog,
          self.log,
        ),
      }
    }
    case 'lead':
      return {
        'a campaign is won once (5.2)': leaderOfTerm(state, action.term)?.server !== action.server,
        'a majority has voted for it (5.2)': isQuorum(
          state,
          action.configuration,
          ({ votedFor }) => votedFor[action.term] === action.server,
        ),
      }
    case 'append': {
      const leader = leaderOfTerm(state, action.term)
      return {
        'entries come from a leader (5.3)': leader !== undefined,
        'a request of an old term is refused (5.1)': action.term >= self.currentTerm,
        "the entry before matches the leader's (5.3)": areMatching(
          self.log,
          leader?.log ?? emptyLog,
          action.index - 1,
        ),
      }
    }
    case 'commit': {
      const { term, index, configuration } = action
      const leader = leaderOfTerm(state, term)
      return {
        'only the leader commits (5.3)': leader?.server === action.server,
        "the entry is of the leader's own term (5.4.2)": specTermAt(leader?.log ?? emptyLog, index) === term,
        'a majority has stored the entry (5.3)': isQuorum(
          state,
          configuration,
          ({ matchIndex }) => (matchIndex[term] ?? 0) >= index,
        ),
      }
    }
    case 'install-snapshot':
      return {
        'a snapshot holds committed entries only (7)': action.index <= committedLog(state).lastIndex,
        "a log that has the snapshot's last entry is kept (7)": !areMatching(
          self.log,
          committedLog(state),
          action.index,
        ),
      }
    case 'apply':
      return {
        'only committed entries are applied (5.3)': areMatching(self.log, committedLog(state), action.index),
      }
    default:
      return unreachable(action)
  }
}

/** The state after an action. */
export function perform(state: SpecState, action: SpecAction): SpecState {
  const { server } = action
  const self = serverOf(state, server)
  const become = (changed: Partial<SpecServer>): SpecState => ({
    servers: { ...state.servers, [server]: { ...self, ...changed } },
    leaders: state.leaders,
  })
  switch (action.type) {
    case 'campaign':
      return become({
        currentTerm: action.term,
        votedFor: { ...self.votedFor, [action.term]: server },
        campaigns: { ...self.campaigns, [action.term]: self.log },
      })
    case 'vote':
      return become({
        currentTerm: action.term,
        votedFor: { ...self.votedFor, [action.term]: action.candidate },
      })
    case 'lead': {
      const { term } = action
      const log = extendLog(self.campaigns[term] ?? emptyLog, { term, index: endless })
      return {
        ...state,
        leaders: [...state.leaders, { server, term, log, commitIndex: 0 }].sort((a, b) => a.term - b.term),
      }
    }
    case 'append': {
      const { term, index } = action
      const entry = { index, term: specTermAt(leaderOfTerm(state, term)?.log ?? emptyLog, index) ?? 0 }
      // A conflict truncates the log. An entry that is already present changes nothing.
      const log =
        specTermAt(self.log, index) === entry.term
          ? self.log
          : extendLog(logPrefix(self.log, index - 1), entry)
      return become({
        currentTerm: term,
        log,
        matchIndex: { ...self.matchIndex, [term]: Math.max(index, self.matchIndex[term] ?? 0) },
      })
    }
    case 'commit': {
      const advance = (leader: Leader): Leader => ({
        ...leader,
        commitIndex: Math.max(leader.commitIndex, action.index),
      })
      return {
        ...state,
        leaders: state.leaders.map((leader) => (leader.term === action.term ? advance(leader) : leader)),
      }
    }
    case 'install-snapshot':
      return become({ log: logPrefix(committedLog(state), action.index) })
    case 'apply':
      return state
    default:
      return unreachable(action)
  }
}

export function serverOf(state: SpecState, server: string): SpecServer {
  return state.servers[server] ?? newServer
}

export function leaderOfTerm(state: SpecState, term: number): Leader | undefined {
  return state.leaders.findLast((leader) => leader.term === term)
}

/** The longest log that any leader has committed. */
export function committedLog({ leaders }: SpecState): SpecLog {
  const last = leaders.findLast(({ commitIndex }) => commitIndex > 0)
  return last ? logPrefix(last.log, last.commitIndex) : emptyLog
}

function areMatching(a: SpecLog, b: SpecLog, index: number): boolean {
  return index <= a.lastIndex && specTermAt(a, index) === specTermAt(b, index)
}

function isQuorum(
  state: SpecState,
  configuration: Configuration,
  agrees: (server: SpecServer) => boolean,
): boolean {
  return configuration.every(
    (voters) => 2 * voters.filter((voter) => agrees(serverOf(state, voter))).length > voters.length,
  )
}
