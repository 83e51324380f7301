import t from 'tap'
import { renderStatus } from '../../cli/output/status-text.ts'
import type { Impairment } from '../../lib/faults/impairments/impairment.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import type { PeerSilences } from '../../store/startup/peer-probes.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import type { EtcdEndpointView } from '../state/store/etcd-engine.ts'
import { clusterStatus } from './cluster-status.ts'
import type { ProcessObservation } from './observation.ts'

const cluster = planCluster({
  name: 'skedia',
  id: 'abc123',
  token: 't',
  createdAt: '2026-01-01T00:00:00Z',
  skediaVersion: '0.1.0',
  shape: { members: 3, apiservers: 1, nodes: 1, fakeNodes: 0 },
  basePort: 6443,
  runtime: { kind: 'fake', reason: 'runc missing' },
  networkIndex: undefined,
})

interface Seen {
  readonly role?: string
  readonly term?: number
  readonly leaderId?: string
  readonly applied?: number
  readonly commit?: number
  readonly voterCount?: number
  readonly behind?: readonly string[]
  readonly silentPeers?: PeerSilences
  readonly isPaused?: boolean
  readonly isCut?: boolean
}

/** A member without a role does not respond. */
function member(name: string, seen: Seen): ProcessObservation {
  const isDown = seen.role === undefined && !seen.isPaused
  return {
    view: {
      name,
      kind: 'store',
      phase: isDown ? 'down' : 'running',
      pid: isDown ? undefined : 7,
      isPaused: seen.isPaused ?? false,
      restarts: 0,
      lastExit: undefined,
      startedMs: isDown ? undefined : 1000,
      failuresInRow: 0,
    },
    health:
      seen.role === undefined
        ? undefined
        : {
            name,
            ready: true,
            leading: seen.role === 'leader',
            detail: {
              id: name,
              role: seen.role,
              term: seen.term ?? 2,
              leaderId: seen.leaderId,
              commitIndex: seen.commit ?? 10,
              appliedIndex: seen.applied ?? 10,
              voterCount: seen.voterCount,
              behind: seen.behind,
              silentPeers: seen.silentPeers,
              fsyncP99Ms: 0.4,
              lastChange: 'won',
            },
          },
    isCut: seen.isCut ?? false,
  }
}

function statusOf(observations: readonly ProcessObservation[], ...impairments: readonly Impairment[]) {
  return clusterStatus({
    impairments: impairments.map((one, id) => ({ ...one, id })),
    cluster,
    dir: '/d',
    endpoint: 'https://127.0.0.1:6443',
    kubeconfig: '/d/kubeconfig',
    observations,
    nowMs: 61_000,
  })
}

void t.test('three of three members tolerate one failure', async (t) => {
  const status = statusOf([
    member('m1', { role: 'follower', leaderId: 'm2', applied: 8 }),
    member('m2', { role: 'leader', leaderId: 'm2' }),
    member('m3', { role: 'follower', leaderId: 'm2' }),
  ])
  t.equal(status.quorum, true)
  t.equal(status.toleratesLosing, 1)
  t.equal(status.leader, 'm2')
  t.equal(status.members[0]?.lag, 2)
  t.match(renderStatus(status), /m2 leads term 2 · 3 of 3 members up · can lose 1 more member/)
})

void t.test('a member that does not vote yet adds no fault tolerance', async (t) => {
  const leader = member('m1', { role: 'leader', leaderId: 'm1', voterCount: 1 })
  t.equal(statusOf([leader, member('m2', { role: 'follower', leaderId: 'm1' })]).toleratesLosing, 0)
})

void t.test('two of three members are a quorum that tolerates no failure', async (t) => {
  const status = statusOf([
    member('m1', {}),
    member('m2', { role: 'leader', leaderId: 'm2' }),
    member('m3', { role: 'follower', leaderId: 'm2' }),
  ])
  t.equal(status.quorum, true)
  t.equal(status.toleratesLosing, 0)
  t.match(renderStatus(status), /skedia start m1 --dir \/d/)
})

void t.test('one of three: no quorum, and a fix is suggested', async (t) => {
  const status = statusOf([
    member('m1', {}),
    member('m2', { isPaused: true }),
    member('m3', { role: 'follower' }),
  ])
  t.equal(status.quorum, false)
  t.equal(status.toleratesLosing, 0)
  const text = renderStatus(status)
  t.match(text, /no quorum: 1 of 3 members up/)
  t.match(text, /skedia start m1/)
  t.match(text, /skedia resume m2/)
})

void t.test('a partitioned former leader does not count', async (t) => {
  const status = statusOf([
    member('m1', { role: 'leader', leaderId: 'm1', term: 2, isCut: true }),
    member('m2', { role: 'leader', leaderId: 'm2', term: 3 }),
    member('m3', { role: 'follower', leaderId: 'm2', term: 3 }),
  ])
  t.equal(status.leader, 'm2')
  t.equal(status.toleratesLosing, 0)
})

void t.test('a follower of another leader does not count towards the quorum', async (t) => {
  const status = statusOf([
    member('m1', { role: 'leader', leaderId: 'm1' }),
    member('m2', { role: 'candidate' }),
    member('m3', { role: 'follower', leaderId: 'm2' }),
  ])
  t.equal(status.quorum, false)
})

void t.test('the fake runtime is reported', async (t) => {
  t.match(
    renderStatus(statusOf([member('m1', { role: 'leader', leaderId: 'm1' })])),
    /SIMULATED by the fake runtime \(runc missing\)/,
  )
})

void t.test('external etcd members are shown without skedia commands as fixes', async (t) => {
  const status = (id: string, role: string): MemberStatus => ({
    id,
    name: id,
    role,
    leaderId: 'e1',
    term: 3,
    commitIndex: 20,
    appliedIndex: 20,
    revision: 12,
    compactRevision: 0,
    dbSizeBytes: 1,
    fsyncP99Ms: 0,
    version: '3.4.23',
    lastChange: '',
    dbSizeInUseBytes: 1,
    quotaBytes: 0,
    alarms: [],
    isLearner: false,
    level: 0,
    changes: [],
  })
  const etcdStatus = (etcd: readonly EtcdEndpointView[]) =>
    clusterStatus({
      cluster,
      dir: '/x',
      endpoint: 'https://x',
      kubeconfig: '/k',
      observations: [],
      etcd,
      nowMs: 0,
    })
  const two = etcdStatus([
    { endpoint: '10.0.0.1:2379', status: status('e1', 'leader') },
    { endpoint: '10.0.0.2:2379', status: status('e2', 'follower') },
    { endpoint: '10.0.0.3:2379', error: 'connect ECONNREFUSED' },
  ])
  t.match(two, { store: 'etcd', quorum: true, toleratesLosing: 0, leader: '10.0.0.1:2379' })
  const text = renderStatus(two)
  t.match(text, /10\.0\.0\.1:2379 leads term 3/)
  t.match(text, /10\.0\.0\.3:2379 +unreachable/)
  t.notMatch(text, /fix +skedia/)
  const one = etcdStatus([
    { endpoint: '10.0.0.1:2379', status: status('e1', 'leader') },
    { endpoint: '10.0.0.2:2379', error: 'connect ECONNREFUSED' },
    { endpoint: '10.0.0.3:2379', error: 'connect ECONNREFUSED' },
  ])
  t.equal(one.quorum, false)
})

const leading = member('m1', { role: 'leader', leaderId: 'm1' })
const following = member('m2', { role: 'follower', leaderId: 'm1' })

void t.test('a member that its peers refuse is reported and does not count', async (t) => {
  const lastErrorCode = 'E_RAFT_OTHER_STORE'
  const status = statusOf([leading, following, { ...member('m3', { role: 'follower' }), lastErrorCode }])
  t.match(status, { toleratesLosing: 0, problems: [{ code: 'member-refused' }] })
  t.notMatch(renderStatus(status), '✓')
})

void t.test('only the code of an error shows that a member has lost its data', async (t) => {
  const failing = (lastError: string, lastErrorCode: string) => {
    const one = member('m3', {})
    return statusOf([
      leading,
      following,
      { ...one, view: { ...one.view, phase: 'waiting' }, lastError, lastErrorCode },
    ])
  }
  t.match(failing('/srv/identity/data/m3 is in use', 'locked').problems, [{ code: 'member-unavailable' }])
  t.match(failing('segment 2 is missing', 'E_WAL_CORRUPT').problems, [{ code: 'member-corrupt' }])
})

void t.test('a missing scheduler leader is the headline', async (t) => {
  const down = member('s1', {})
  const status = statusOf([leading, { ...down, view: { ...down.view, kind: 'scheduler' } }])
  t.match(renderStatus(status), /^ ✗ no scheduler is the leader.*\n +fix +skedia start s1/)
})

const advice = (...members: readonly ProcessObservation[]) =>
  statusOf(members).problems.flatMap(({ fixes }) =>
    fixes.map(({ command }) => command.replace(' --dir /d', '')),
  )
const survivor = member('m1', { role: 'candidate' })
const wiped = (name: string) => ({ ...member(name, {}), hasData: false })

void t.test('a recovery is advised only when a majority is known to have lost its data', async (t) => {
  t.same(advice(survivor, wiped('m2'), wiped('m3')), ['skedia recover'])
  t.same(advice(survivor, wiped('m2'), member('m3', {})), ['skedia start m3', 'skedia start m3'])
  t.same(advice(survivor, wiped('m2'), { ...member('m3', {}), isUnreachable: true }), ['skedia status'])
  t.same(advice(survivor, member('m2', { role: 'candidate' }), wiped('m3')), ['skedia status'])
  t.same(advice(wiped('m1')), ['skedia down', 'skedia up --restore FILE'])
})

void t.test('members that are silent for lack of CPU are not blamed', async (t) => {
  const silent = (name: string) => ({ ...member(name, { role: 'follower' }), health: undefined })
  const members = [survivor, silent('m2'), silent('m3')]
  t.match(statusOf(members).problems, [{ code: 'no-quorum' }])
  t.same(statusOf(members.map((one) => ({ ...one, isStarved: true }))).problems, [])
})

void t.test('a process that answers but cannot work is named, and does not count', async (t) => {
  const problems = [{ code: 'stalled', severity: 'warning', message: 'its disk hangs', fixes: [] }] as const
  const hung = member('m3', { role: 'follower', leaderId: 'm2' })
  const status = statusOf([
    member('m1', { role: 'follower', leaderId: 'm2' }),
    member('m2', { role: 'leader', leaderId: 'm2' }),
    { ...hung, health: { ...hung.health, name: 'm3', ready: false, problems } },
    {
      view: { ...hung.view, name: 's1', kind: 'scheduler' },
      health: { name: 's1', ready: false, leading: true },
      isCut: false,
    },
  ])
  t.match(status, { quorum: true, toleratesLosing: 0 })
  const text = renderStatus(status)
  t.match(text, '✗ the leading scheduler s1 is not ready, so new pods stay Pending')
  t.match(text, '! m3: its disk hangs')
  t.notMatch(text, '✓')
})

t.test('a member that cannot take new entries does not count towards the tolerance', async (t) => {
  const status = statusOf([
    member('m1', { role: 'leader', leaderId: 'm1', commit: 70, behind: ['m3'] }),
    member('m2', { role: 'follower', leaderId: 'm1', commit: 70 }),
    member('m3', { role: 'follower', leaderId: 'm1' }),
  ])
  t.match(status, { quorum: true, toleratesLosing: 0, problems: [{ message: /^m3 has not caught up/ }] })
})

void t.test('the tolerance counts only members that could elect a leader among themselves', async (t) => {
  const five = [1, 2, 3, 4, 5].map((n) =>
    member(`m${n}`, { role: n === 1 ? 'leader' : 'follower', leaderId: 'm1' }),
  )
  const three = five.slice(0, 3)
  const cut: Impairment = { kind: 'cut', links: [['m2', 'm3']] }
  t.match(statusOf(three, cut), { quorum: true, toleratesLosing: 0 })
  t.match(
    renderStatus(statusOf(three, cut)),
    /^ ! links are cut: m2→m3\n +fix +skedia heal m2 --dir \/d\n {3}skedia:/,
  )
  t.equal(statusOf(five, cut).toleratesLosing, 1)
  t.equal(statusOf(three, { kind: 'hung-disk', member: 'm3' }).toleratesLosing, 0)
  t.equal(statusOf(three, { kind: 'slow-disk', member: 'm3', delayMs: 100 }).toleratesLosing, 1)
})

void t.test('a fix of two problems is printed once', async (t) => {
  const text = renderStatus(
    statusOf([member('m1', {}), member('m2', {}), member('m3', { role: 'candidate' })]),
  )
  t.same(text.match(/skedia start m\d/g), ['skedia start m1', 'skedia start m2'])
})

void t.test('a forked member does not count as up', async (t) => {
  const roles = ['leader', 'follower', 'forked']
  const status = statusOf(roles.map((role, at) => member(`m${at + 1}`, { role, leaderId: 'm1' })))
  t.match(renderStatus(status), '2 of 3 members up')
})

void t.test('a link is blocked if each end that probes it has lost its probes', async (t) => {
  const cases: readonly (readonly [string, Seen, readonly Impairment[], number, string?])[] = [
    ['both ends', { silentPeers: { m2: 'unreachable' } }, [], 0, 'member-link-blocked'],
    ['an older release', {}, [], 0, 'member-link-blocked'],
    ['a member that has just restarted', { silentPeers: { m2: 'pending' } }, [], 1],
    ['a link that has just returned', { silentPeers: {} }, [], 1],
    ['an injected fault', {}, [{ kind: 'cut', links: [['m3', 'm2']] }], 0, 'fault-injected'],
  ]
  for (const [name, seen, impairments, tolerance, ...codes] of cases) {
    const members = [
      member('m1', { role: 'leader', leaderId: 'm1' }),
      member('m2', { role: 'follower', leaderId: 'm1', silentPeers: { m3: 'unreachable' } }),
      member('m3', { role: 'follower', leaderId: 'm1', ...seen }),
    ]
    const { toleratesLosing, problems } = statusOf(members, ...impairments)
    t.same([toleratesLosing, problems.map(({ code }) => code)], [tolerance, codes], name)
  }
})
