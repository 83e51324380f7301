import t from 'tap'
import { StoreError } from '../client/store-client.ts'
import type { MemberInfo } from './member-info.ts'
import {
  checkAdd,
  checkPromote,
  checkRemove,
  checkUrls,
  type MembershipView,
  promotionBlocker,
} from './rules.ts'

function member(id: string, options: Partial<MemberInfo> = {}): MemberInfo {
  return { id, name: `m${id}`, peerUrls: [`http://m${id}:1`], clientUrls: [], isLearner: false, ...options }
}

/** `connected` gives each member's connection age in seconds. Absent members are disconnected. */
function view(
  members: readonly MemberInfo[],
  connected: Readonly<Record<string, number>> = {},
): MembershipView {
  const connectedMs = (id: string) => {
    const seconds = connected[id]
    return seconds === undefined ? undefined : seconds * 1000
  }
  return { self: '1', members, connectedMs, isStrict: true, learnersMax: 1 }
}

function codeOf(check: () => void): string {
  try {
    check()
    return 'ok'
  } catch (error) {
    if (error instanceof StoreError) return error.code
    throw error
  }
}

const add = (v: MembershipView, isLearner = false) =>
  codeOf(() => checkAdd(v, { peerUrls: ['http://new:1'], isLearner }))
const remove = (v: MembershipView, id: string) => codeOf(() => checkRemove(v, id))
const unstarted = { name: '' }

void t.test(
  'adding a voter requires a quorum of the new size to have been connected for five seconds',
  async (t) => {
    const three = [member('1'), member('2'), member('3')]
    t.equal(add(view(three, { 2: 5, 3: 6 })), 'ok')
    t.equal(add(view(three, { 2: 4.9, 3: 6 })), 'unhealthy')
    t.equal(add(view(three, { 2: 5 })), 'unhealthy')
    t.equal(add({ ...view(three), isStrict: false }), 'ok')
    const five = [...three, member('4'), member('5')]
    t.equal(add(view(five, { 2: 5, 3: 5, 4: 5 })), 'ok', 'four of six')
    t.equal(add(view(five, { 2: 5, 3: 5 })), 'unhealthy', 'three of six')
  },
)

void t.test(
  'adding a voter requires a quorum of started members, assuming that it never starts',
  async (t) => {
    t.equal(add(view([member('1')])), 'ok', 'from one to two')
    t.equal(add(view([member('1'), member('2', unstarted)], { 2: 9 })), 'member-not-enough-started')
    t.equal(
      add(view([member('1'), member('2'), member('3', unstarted)], { 2: 9, 3: 9 })),
      'member-not-enough-started',
    )
    t.equal(add(view([member('1'), member('2'), member('3')], { 2: 9, 3: 9 })), 'ok')
  },
)

void t.test('the learner limit is configurable', async (t) => {
  const members = [member('1'), member('2', { isLearner: true })]
  t.equal(add(view(members), true), 'too-many-learners')
  t.equal(add({ ...view(members), learnersMax: 2 }, true), 'ok')
})

void t.test('by default one learner is allowed, regardless of connectivity', async (t) => {
  const three = [member('1'), member('2'), member('3')]
  t.equal(add(view(three), true), 'ok')
  t.equal(add(view([...three, member('4', { isLearner: true })]), true), 'too-many-learners')
})

void t.test('a peer URL must be unique and have only a scheme, host and port', async (t) => {
  t.equal(
    codeOf(() => checkAdd(view([member('1')]), { peerUrls: ['http://x:1', 'http://m1:1'], isLearner: true })),
    'peer-url-exists',
  )
  const urls = (...given: string[]) => codeOf(() => checkUrls(given))
  t.equal(urls('http://a:1', 'https://[::1]:2380', 'http://10.0.0.1:65535/'), 'ok')
  for (const bad of [
    '',
    'a:1',
    'http://a',
    'http://a:0',
    'http://a:65536',
    'http://a:1/x',
    'ftp://a:1',
    'unix://a:1',
  ])
    t.equal(urls(bad), 'member-bad-urls', bad)
  t.equal(urls(), 'member-bad-urls')
})

void t.test(
  'removing a live voter requires a healthy remaining quorum; a dead one can always be removed',
  async (t) => {
    const three = [member('1'), member('2'), member('3')]
    t.equal(remove(view(three, { 2: 9, 3: 9 }), '2'), 'ok')
    t.equal(remove(view(three, { 2: 9 }), '2'), 'unhealthy', 'the other one is down')
    t.equal(remove(view(three, { 2: 9 }), '3'), 'ok', 'the one that is down')
    t.equal(remove(view(three, { 2: 9, 3: 9 }), '1'), 'ok', 'the leader too')
    t.equal(remove(view([member('1'), member('2')], { 2: 9 }), '2'), 'ok')
    t.equal(remove(view([member('1')]), '1'), 'member-not-enough-started', 'the last one')
    t.equal(remove(view([...three, member('4', { isLearner: true })]), '4'), 'ok', 'a learner')
    t.equal(remove(view(three), '9'), 'member-not-found')
  },
)

void t.test('a recently connected voter can be removed if the remaining voters form a quorum', async (t) => {
  const four = [member('1'), member('2'), member('3'), member('4')]
  t.equal(remove(view(four, { 2: 9, 3: 1, 4: 1 }), '4'), 'ok')
  t.equal(remove(view(four, { 2: 9, 3: 1, 4: 1 }), '2'), 'unhealthy', 'it is needed')
  t.equal(
    remove(view(four, { 2: 1, 3: 1, 4: 1 }), '4'),
    'unhealthy',
    'no remaining peer is known to be healthy',
  )
})

void t.test('promotion requires 90% of the log and contact within the last second', async (t) => {
  const members = [member('1'), member('2', { isLearner: true })]
  const promote = (id: string, matchIndex: number, silentMs = 0, isFollowing = true) =>
    codeOf(() => checkPromote(view(members), id, { isFollowing, matchIndex, silentMs, leaderIndex: 1000 }))
  t.equal(promote('2', 900), 'ok')
  t.equal(promote('2', 899), 'learner-not-ready')
  t.equal(promote('2', 1000, 1001), 'learner-not-ready')
  t.equal(promote('2', 1000, 0, false), 'learner-not-ready', 'it may need a snapshot first')
  t.equal(promote('1', 1000), 'member-not-learner')
  t.equal(promote('9', 1000), 'member-not-found')
  t.match(promotionBlocker(undefined), /progress is unknown/)
})
