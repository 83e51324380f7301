/**
 * The bounds within which TLC checks each specification. A scope must hold with all rules, and have a
 * counterexample for each rule that it `shows`. Every rule is shown by some scope.
 */
import type { TlcModel } from './tlc.ts'

export interface TlcScope {
  readonly name: string
  /** The bounds in words. */
  readonly bounds: string
  readonly model: TlcModel
  /** Rules that are off throughout, to get a variant of the protocol. */
  readonly variant?: readonly string[]
  readonly shows: readonly string[]
}

interface RaftBounds {
  readonly members?: number
  readonly founders?: string
  /** For each term, the numbers of the members that may campaign, or `*`. */
  readonly terms: string
  /** For each term, the members that its messages reach. Default: all. */
  readonly reached?: string
  /** The number of terms, from the first, in which leaders propose. Default: all. */
  readonly busy?: number
  readonly proposals?: number
  /** Voters, and after `+` the outgoing voters, or after `~` the learners. */
  readonly confs?: readonly string[]
  readonly changes?: number
  /** 0 makes syncs atomic. */
  readonly pending?: number
  readonly features?: readonly ('crashes' | 'snapshots' | 'reads' | 'step-downs' | 'commits' | 'any-order')[]
}

export const raftInvariants: readonly string[] = [
  'ElectionSafety',
  'LogMatching',
  'LeaderCompleteness',
  'StateMachineSafety',
  'LinearizableReads',
]

const everything = ['crashes', 'snapshots', 'reads', 'step-downs', 'commits', 'any-order'] as const

export const scopes: readonly TlcScope[] = [
  raft('elections', { terms: '* * *' }, ['one-vote', 'vote-for-newer-log', 'refuse-old-term']),
  raft('figure-8', { terms: '1 2 13 23' }, ['commit-own-term']),
  raft('replication', { terms: '1 2 1', busy: 1, proposals: 1 }, [
    'compare-terms-first',
    'check-previous',
    'cut-only-conflicts',
  ]),
  raft('commits', { terms: '* *', features: ['commits', 'step-downs'] }, ['commit-verified']),
  raft('snapshots', { terms: '1 3', busy: 1, proposals: 1, features: ['snapshots', 'commits'] }, [
    'snapshot-keeps-log',
  ]),
  raft('reads', { terms: '* *', features: ['reads'] }, [
    'read-after-commit',
    'read-quorum',
    'fresh-read-round',
  ]),
  raft('one-term-of-crashes', { terms: '12', pending: 2, features: ['crashes'] }, ['sync-before-vote']),
  raft('crashes', { terms: '1 2', pending: 2, features: ['crashes'] }, [
    'sync-before-ack',
    'leader-syncs-too',
    'sync-before-request',
  ]),
  raft('removals', { terms: '1 2', busy: 1, proposals: 1, confs: ['12', '1'], changes: 2 }, [
    'one-change',
    'joint-consensus',
    'apply-before-campaign',
    'commit-with-change',
  ]),
  raft('joint', { terms: '1 2', busy: 1, proposals: 1, confs: ['1+123', '1'], changes: 2 }, [
    'both-majorities',
  ]),
  raft(
    'learners',
    {
      founders: '2',
      terms: '2 1 2',
      reached: '123 123 2',
      busy: 1,
      confs: ['12~3'],
      changes: 1,
      features: ['crashes'],
    },
    ['learners-do-not-count'],
  ),
  {
    ...raft(
      'erratum',
      { members: 4, terms: '1 2 1', reached: '134 234 13', busy: 2, confs: ['123', '124'], changes: 1 },
      ['change-after-commit'],
    ),
    variant: ['change-when-applied'],
  },
  simulated('five-members', {
    members: 5,
    terms: '* * * * *',
    proposals: 2,
    pending: 3,
    features: everything,
  }),
  simulated('membership', {
    ...{ members: 5, founders: '123', terms: '* * * * * *', proposals: 1, pending: 3, features: everything },
    confs: ['123~4', '1234', '123', '12', '234', '345+123', '345', '23', '2'],
    changes: 4,
  }),
  election('lost-member', { terms: '1 2' }, { lost: 1 }, [
    'pre-vote',
    'recent-leader',
    'reject-stale-leader',
  ]),
  election('transfer', { terms: '1' }, { hasTransfer: true }, [
    'transfer-catches-up',
    'transfer-skips-pre-vote',
  ]),
  election(
    'last-voter',
    { members: 2, terms: '1', proposals: 1, confs: ['1', '2'], changes: 1, features: ['crashes'] },
    {},
    ['commit-in-response', 'persist-commit'],
  ),
  election(
    'promotion',
    { founders: '12', terms: '1', proposals: 1, confs: ['123'], changes: 1 },
    { lost: 1 },
    ['commit-in-request'],
  ),
  election('removed-leader', { terms: '1', confs: ['23', '2'], changes: 2 }, {}, [
    'removed-leader-is-idle',
    'removed-leader-resigns',
  ]),
  election(
    'leaving-joint',
    { members: 2, terms: '1', confs: ['2+12'], changes: 1, features: ['crashes'] },
    {},
    ['leave-joint'],
  ),
  {
    name: 'fences',
    bounds: '3 attempts, 5 writes by others',
    model: {
      module: 'Fences',
      constants: { AttemptsMax: 3, RevisionMax: 6 },
      invariants: ['AtMostOnce', 'WrittenIsTrue', 'RefusedIsTrue'],
    },
    shows: ['compare-fence', 'unique-token', 'cancel', 'admit-unknown', 'keep-fence'],
  },
  {
    name: 'terms',
    bounds: '3 terms, 2 writes, 4 changes of the Lease',
    model: {
      module: 'Terms',
      constants: { TermsMax: 3, WritesMax: 2, RevisionMax: 5 },
      invariants: ['NoDeposedWrite', 'SuccessorKnowsAll', 'OneOutsideCaller'],
    },
    shows: [
      ...['check-term', 'compare-lease', 'fail-closed', 'need-promise', 'bind-record', 'drain-first'],
      ...[
        'withdraw-first',
        'fresh-caches',
        'read-revision',
        'await-bookmark',
        'defer-calls',
        'inherit-overlap',
      ],
    ],
  },
  {
    name: 'barrier',
    bounds: '2 caches, 3 changes, any number of lists and reconciles',
    model: {
      module: 'Barrier',
      constants: { Kinds: '{"a", "b"}', RevisionMax: 3, SeriesMax: 1 },
      invariants: ['WritesRestOnCurrentState', 'SeriesIsBounded', 'NoLostWakeUp'],
    },
    shows: [
      ...['interrupt-run', 'confirm-further', 'own-request', 'await-revision', 'order-bookmark'],
      ...['common-revision', 'repeat-after-list', 'unserved-is-state', 'wake-hidden', 'expire-snapshot'],
    ],
  },
  {
    name: 'checkpoints',
    bounds: '4 entries, 2 snapshots, any number of power cuts',
    model: {
      module: 'Checkpoint',
      constants: { IndexMax: 4, DatabasesMax: 3 },
      invariants: ['CanStart', 'NothingIsLost'],
    },
    shows: [
      ...['apply-after-sync', 'flush-before-file', 'sync-file', 'release-checkpointed'],
      ...['marker-first', 'reset-last', 'keep-old-database'],
    ],
  },
  {
    name: 'rebuilds',
    bounds: '3 members, 2 writes, 2 recoveries or restores, any number of crashes',
    model: {
      module: 'Rebuild',
      constants: { Members: setOf('123'), Survivor: 'm1', WritesMax: 2, RebuildsMax: 2 },
      invariants: ['NoUnstatedLoss', 'NoRepeatedRevision', 'OneStorePerId'],
    },
    shows: [
      ...['force-a-copy', 'new-cluster-id', 'hold-members'],
      ...['discard-after-crash', 'finish-before-start', 'clock-revision'],
    ],
  },
]

/** The model of a scope, with these rules switched off as well. */
export function withRulesOff({ model, variant = [] }: TlcScope, rules: readonly string[]): TlcModel {
  const Off = `{${[...variant, ...rules].map((rule) => `"${rule}"`).join(', ')}}`
  return { ...model, constants: { ...model.constants, Off } }
}

function raft(name: string, bounds: RaftBounds, shows: readonly string[]): TlcScope {
  const isSymmetric = !/\d/.test(bounds.terms) && bounds.confs === undefined
  const model = {
    module: 'RaftScope',
    constants: constantsOf(bounds),
    invariants: raftInvariants,
    view: 'View',
  }
  return {
    name,
    bounds: describe(bounds),
    model: isSymmetric ? { ...model, symmetry: 'Symmetry' } : model,
    shows,
  }
}

function simulated(name: string, bounds: RaftBounds): TlcScope {
  const simulation = { behaviours: 200, depth: 100 }
  const model = {
    module: 'RaftScope',
    constants: constantsOf(bounds),
    invariants: raftInvariants,
    simulation,
  }
  return { name, bounds: `${describe(bounds)}; 200 random behaviours of 100 steps`, model, shows: [] }
}

function election(
  name: string,
  bounds: RaftBounds,
  { lost = 0, hasTransfer = false }: { readonly lost?: number; readonly hasTransfer?: boolean },
  shows: readonly string[],
): TlcScope {
  const TermsMax = bounds.terms.split(' ').length + 3
  const model = {
    module: 'Election',
    specification: 'ElectionSpec',
    constants: {
      ...constantsOf(bounds),
      LostMax: lost,
      TermsMax,
      HasTransfer: hasTransfer ? 'TRUE' : 'FALSE',
    },
    invariants: raftInvariants,
    properties: ['LeaderStays', hasTransfer ? 'TransferEnds' : 'LeaderEmerges'],
  }
  const then = [...(lost > 0 ? [`${lost} member is lost`] : []), ...(hasTransfer ? ['a transfer'] : [])]
  return { name, bounds: `${describe(bounds)}; then ${['calm', ...then].join(', ')}`, model, shows }
}

function constantsOf(bounds: RaftBounds): TlcModel['constants'] {
  const { members = 3, terms, proposals = 0, confs = [], changes = 0, pending = 0, features = [] } = bounds
  const all = '123456789'.slice(0, members)
  const confOf = (text: string): string => {
    const [, voters = '', outgoing = '', learners = ''] = /^(\d+)(?:\+(\d+))?(?:~(\d+))?$/.exec(text) ?? []
    return `[voters |-> ${setOf(voters)}, outgoing |-> ${setOf(outgoing)}, learners |-> ${setOf(learners)}]`
  }
  return {
    Members: setOf(all),
    Founders: setOf(bounds.founders ?? all),
    Candidates: `<<${terms.split(' ').map((term) => setOf(term === '*' ? all : term))}>>`,
    Reached: `<<${(bounds.reached ?? terms.replaceAll(/\S+/g, all)).split(' ').map(setOf)}>>`,
    BusyTerms: `1..${bounds.busy ?? terms.split(' ').length}`,
    ProposalsMax: proposals,
    Confs: `{${confs.map(confOf).join(', ')}}`,
    ChangesMax: changes,
    PendingMax: pending,
    IsSyncAtomic: pending === 0 ? 'TRUE' : 'FALSE',
    Features: `{${features.map((feature) => `"${feature}"`).join(', ')}}`,
  }
}

function describe({
  members = 3,
  terms,
  reached,
  busy,
  proposals,
  changes,
  pending,
  features = [],
}: RaftBounds): string {
  const count = terms.split(' ').length
  return [
    `${members} members`,
    `${count} ${count === 1 ? 'term' : 'terms'}${/\d/.test(terms) ? ' with chosen candidates' : ''}`,
    ...(reached ? ['chosen partitions'] : []),
    ...(proposals ? [`${proposals + 1} entries ${busy ? 'in the first' : 'a term'}`] : []),
    ...(changes ? [`${changes} membership ${changes === 1 ? 'change' : 'changes'}`] : []),
    ...(pending ? [`${pending} pending ${pending === 1 ? 'write' : 'writes'}`] : []),
    ...features,
  ].join(', ')
}

function setOf(numbers: string): string {
  return `{${Array.from(numbers, (number) => `m${number}`).join(', ')}}`
}
