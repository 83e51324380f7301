import t from 'tap'
import { beliefsAt, periodsOf } from './beliefs.ts'
import type { FieldChange, TracedMemberState, EventOrigin, RaftTurn, TraceEvent } from './events.ts'
import { describeFailover, failoversOf } from './failovers.ts'
import { describeLoss, lossesOf } from './losses.ts'
import { type TracedChange, fieldsAfter, involvedObjects } from './objects.ts'
import { traceStepsOf } from './steps.ts'
import { type TracedCall, emptyTrace, type Trace } from './trace.ts'

const follower: TracedMemberState = {
  role: 'follower',
  term: 1,
  leader: 'm1',
  hasRecentLeader: false,
  commitIndex: 3,
  lastIndex: 6,
  stableIndex: 6,
  terms: [[1, 1]],
  voters: ['m1', 'm2', 'm3'],
  outgoing: [],
}
const complete = { startMs: 0, endMs: 100_000 }

function turn(
  atMs: number,
  state: Partial<TracedMemberState> = {},
  rest: Partial<RaftTurn> = {},
): RaftTurn & EventOrigin {
  return {
    type: 'raft',
    id: 'm2',
    process: 'm2',
    atMs,
    received: [],
    sent: [],
    reasons: [],
    state: { ...follower, ...state },
    ...rest,
  }
}

function change(
  revision: number,
  process: string,
  verb: TracedChange['verb'],
  ...fields: readonly FieldChange[]
): TracedChange {
  return { type: 'object', atMs: revision, revision, process, verb, author: 'user', fields }
}

const told = (trace: Partial<Trace>) =>
  traceStepsOf({ ...emptyTrace, ...trace })
    .filter(({ isRoutine }) => !isRoutine)
    .map(({ tone, text }) => `${tone}: ${text}`)
const failovers = (events: readonly TraceEvent[]) =>
  failoversOf({ ...emptyTrace, events }).map(describeFailover)

/** m2 gives up on m1 at 400 ms, and wins at `wonMs`. */
function election(wonMs: number): readonly TraceEvent[] {
  const grant = (type: string) => [{ type, peer: 'm3', term: 2, isGranted: true }]
  const leader = {
    role: 'leader',
    leader: 'm2',
    vote: 'm2',
    term: 2,
    lastIndex: 8,
    stableIndex: 8,
    terms: [
      [1, 1],
      [7, 2],
    ],
  } as const
  return [
    turn(0),
    { type: 'status', process: 'm1', atMs: 100, status: 'paused' },
    turn(
      400,
      { role: 'pre-candidate', leader: undefined },
      { reasons: ['timeout'], silentMs: 300, sent: [{ type: 'pre-vote', peer: 'm3', term: 2 }] },
    ),
    turn(
      wonMs - 5,
      { role: 'candidate', leader: undefined, term: 2, vote: 'm2' },
      { reasons: ['pre-vote-won'], received: grant('pre-vote-response') },
    ),
    turn(wonMs, leader, { reasons: ['won'], received: grant('vote-response') }),
    turn(wonMs + 30, { ...leader, commitIndex: 8, matches: [['m3', 8]] }),
  ]
}

t.test('an election is told in one sentence for each turn', async (t) => {
  t.same(told({ events: election(420), complete }), [
    'warn: m1 is paused.',
    'warn: m2 has not heard from m1 for 300 ms, so it asks whether m3 would vote for it (a pre-vote).',
    'warn: m2 wins the pre-vote with m3, so it starts term 2 and votes for itself.',
    'good: m2 becomes the leader of term 2, elected by m2 and m3 (2 of 3 voters), and appends the empty entry 7.',
    'good: m2 commits entry 8, which is stored on m2 and m3 (2 of 3 voters); with this first commit of term 2 it can serve clients.',
  ])
})

t.test('a turn that breaks a rule of Raft is blamed', async (t) => {
  const request = (index: number) => ({
    received: [{ type: 'vote', peer: 'm3', term: 1, logTerm: 1, index }],
  })
  const cases = {
    'although it has voted for m1': [turn(0, { vote: 'm1' }), turn(1, { vote: 'm3' }, request(6))],
    "although m3's log ends at 5 and its own at 6": [turn(0), turn(1, { vote: 'm3' }, request(5))],
    'although only m2 (1 of 3 voters) voted': [turn(0), turn(1, { role: 'leader' }, { reasons: ['won'] })],
    'that is no majority': [turn(0, { role: 'leader' }), turn(1, { role: 'leader', commitIndex: 6 })],
  }
  for (const [reason, events] of Object.entries(cases))
    t.match(
      told({ events, complete }).find((text) => text.startsWith('bad')),
      reason,
    )
})

t.test('a step that changes a commit index says so', async (t) => {
  const events = [
    turn(0),
    turn(
      1,
      { commitIndex: 6 },
      { sent: [{ type: 'pre-vote-response', peer: 'm3', term: 2, isGranted: true }] },
    ),
  ]
  t.same(told({ events, complete }), [
    'plain: m2 replies that it would vote for m3 in term 2. Its commit index moves from 3 to 6.',
  ])
  t.match(told({ events }), ['Since its last recorded step, its commit index has moved from 3 to 6.'])
})

t.test('a failover has the same time whether or not its first write has been seen', async (t) => {
  const start = 'store: m2 took over from m1 in 320 ms (detection 300 ms, election 20 ms'
  t.same(failovers(election(420)), [`${start}; first write 30 ms later)`])
  t.same(failovers(election(420).slice(0, -1)), [`${start})`])
})

t.test('the wait for a quorum is not called an election', async (t) => {
  const events = election(52_400).toSpliced(
    3,
    0,
    { type: 'status', process: 'm3', atMs: 401, status: 'killed' },
    { type: 'status', process: 'm3', atMs: 52_000, status: 'started' },
  )
  t.match(failovers(events), ['in 52 s (no quorum 52 s, election 400 ms;'])
  t.match(failovers(election(52_400)), ['(detection 300 ms, election 52 s;'])
})

t.test('a member that is still starting does not count towards a quorum', async (t) => {
  const restart = (backMs: number) =>
    election(backMs + 100).toSpliced(
      3,
      0,
      { type: 'status', process: 'm3', atMs: 401, status: 'killed' },
      { type: 'status', process: 'm3', atMs: 450, status: 'started' },
      { ...turn(backMs, { leader: undefined }, { reasons: ['start'] }), process: 'm3' },
    )
  t.match(failovers(restart(6_000)), ['(no quorum 5.9 s, election 100 ms;'])
  t.match(failovers(restart(900)), ['(no quorum 800 ms, election 100 ms;'])
})

t.test('campaigns that nobody answers show a lost quorum, even if no fault was recorded', async (t) => {
  const sent = [{ type: 'pre-vote', peer: 'm3', term: 2 }]
  const again = turn(900, { role: 'pre-candidate', leader: undefined }, { sent })
  t.match(failovers(election(6_105).toSpliced(3, 0, again)), ['(no quorum 6.0 s, election 5.0 ms;'])
})

t.test('a power-off is one step, in whichever order its processes were frozen and killed', async (t) => {
  const targets = ['m1', 'a1', 'c1']
  const all = (status: 'paused' | 'killed') => targets.map((process) => ({ process, status }))
  const alternating = all('paused').flatMap((pause) => [pause, { ...pause, status: 'killed' } as const])
  for (const order of [alternating, [...all('paused'), ...all('killed')]]) {
    const events: readonly TraceEvent[] = [
      ...order.map((one, at) => ({ ...one, type: 'status', atMs: 10 * at }) as const),
      { type: 'faults', process: 'supervisor', atMs: 60, active: [{ label: 'n1 has no power', targets }] },
      ...all('killed').map((one) => ({ ...one, type: 'status', atMs: 150 }) as const),
    ]
    t.same(told({ events }), ['warn: Fault: n1 has no power.\na1, c1 and m1 are killed.'])
  }
  const events = (['paused', 'killed'] as const).map(
    (status, at) => ({ type: 'status', process: 'm1', status, atMs: 500 * at }) as const,
  )
  t.same(told({ events }), ['warn: m1 is paused.', 'warn: m1 is killed.'])
})

t.test('at a fault, the logs are those of that moment and not those of the last election', async (t) => {
  const timeout = { role: 'pre-candidate', leader: undefined, lastIndex: 219, commitIndex: 218 }
  const trace: Trace = {
    ...emptyTrace,
    events: [
      { ...turn(0, { role: 'leader' }), process: 'm1' },
      turn(1),
      { type: 'status', process: 'm1', atMs: 30_000, status: 'killed' },
      turn(30_300, timeout, { silentMs: 320 }),
    ],
  }
  t.match(beliefsAt(trace, { atMs: 30_000 }), [
    { name: 'm1', absence: 'down', isLogFromFollowers: true, state: { lastIndex: 219, commitIndex: 218 } },
    { name: 'm2', role: 'follower', isOld: false, state: { leader: 'm1', lastIndex: 219 } },
  ])
  t.match(beliefsAt(trace, { atMs: 20_000 }), [{ commitIndex: 3 }, { commitIndex: 3, isOld: true }])
})

t.test('a gap is a step, and no failover is measured across it', async (t) => {
  const events = election(60_000).toSpliced(3, 0, { type: 'gap', process: 'm2', atMs: 400, endMs: 50_400 })
  t.match(told({ events })[2], 'The next 50 s are missing from the record of m2')
  t.same(failovers(events), [])
  const restarted = events.toSpliced(4, 0, { type: 'status', process: 'm2', atMs: 900, status: 'started' })
  t.match(periodsOf(restarted).get('m2')?.[2], { role: 'unrecorded', endMs: 59_995 })
})

t.test('lost writes are grouped by client and period', async (t) => {
  const write = (client: string, callMs: number): TracedCall => ({
    client,
    callMs,
    returnMs: callMs,
    outcome: 'ok',
    isWrite: true,
    text: '',
  })
  const calls = [write('b', 0), ...[0, 100, 200, 300, 5000, 9000].map((atMs) => write('a', atMs))]
  t.same(lossesOf(calls, [0, 1, 3, 5, 6]).map(describeLoss), [
    'a lost 2 of 3 writes acknowledged from 0.0 s to 0.2 s',
    'a lost 2 of 2 writes acknowledged from 5.0 s to 9.0 s',
    'b lost 1 of 1 write acknowledged from 0.0 s to 0.0 s',
  ])
})

t.test("a pod's restart and its rare lines are steps, and its usual lines are routine", async (t) => {
  const pod = { type: 'pod', process: 'pod/db-0', status: 'Running', node: 'n1' } as const
  const line = (text: string, atMs: number): TraceEvent => ({ type: 'log', process: pod.process, atMs, text })
  const events = [
    { ...pod, atMs: 0, isReady: true, restarts: 0 },
    ...[1, 2, 3, 4, 5].map((atMs) => line(`request ${atMs}`, atMs)),
    line('2026-01-01 10:00:00.5+00:00 [error] no quorum', 6),
    { ...pod, atMs: 7, isReady: false, restarts: 1, reason: 'db last exited with code 1' },
  ]
  t.same(told({ events }).slice(3), [
    'plain: pod/db-0 │ request 3',
    'warn: pod/db-0 │ [error] no quorum',
    'warn: pod/db-0 has restarted, and is not ready (Running, on n1, 1 restart): db last exited with code 1.',
  ])
})

t.test("the changes that a suspect's watch had not delivered are marked", async (t) => {
  const request = { sender: 'c1', sentMs: 3, text: '', apiserver: 'a1', delivered: { Job: 1 }, reads: [] }
  const own = [
    change(1, 'Job n/a', 'creates', ['spec.ttl', null, '0']),
    change(2, 'Job n/a', 'updates', ['spec.ttl', '0', '9']),
  ]
  const removal = { ...change(4, 'Job n/a', 'removes'), author: 'cleaner', request }
  const finding = {
    atMs: 4,
    title: 'ttl',
    message: 'early',
    calls: [],
    entries: [],
    objects: ['Job n/a'],
    revision: 4,
  }
  t.same(told({ events: [...own, change(3, 'Job n/other', 'creates'), removal], findings: [finding] }), [
    'plain: user creates Job n/a (revision 1).\nspec.ttl = 0',
    'warn: user updates Job n/a (revision 2). Not delivered to c1 before the suspect write.\nspec.ttl 0 → 9',
    'bad: cleaner removes Job n/a (revision 4).',
    'bad: ttl: early',
  ])
  t.same([fieldsAfter(own)?.get('spec.ttl'), fieldsAfter([...own, removal])], ['9', undefined])
})

t.test('objects are involved through owners and selectors, within their namespace', async (t) => {
  const label: FieldChange = ['metadata.labels.app', null, '"x"']
  const changes = [
    change(1, 'Service n/web', 'creates', ['spec.selector.app', null, '"x"']),
    change(2, 'Pod n/selected', 'creates', label),
    change(3, 'Pod other/selected', 'creates', label),
    change(4, 'Pod n/unrelated', 'creates', ['spec.containers[0].name', null, '"web"']),
    change(5, 'EndpointSlice n/web-1', 'creates', ['metadata.ownerReferences[0].name', null, '"web"']),
  ]
  t.same(involvedObjects(changes, ['EndpointSlice n/web-1']), [
    'EndpointSlice n/web-1',
    'Service n/web',
    'Pod n/selected',
  ])
})
