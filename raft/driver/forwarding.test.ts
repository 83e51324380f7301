import t from 'tap'
import type { ForwardResult } from '../raft-node.ts'
import { toMemberId, toTerm } from '../types.ts'
import { SimCluster, type SimRaftMember } from './cluster.fixture.ts'
import { Forwarding, type ForwardRoute } from './forwarding.ts'

const command = (text: string) => new TextEncoder().encode(text)

async function withFollower(seed: bigint) {
  const cluster = new SimCluster({ seed, size: 3 })
  const leader = await cluster.awaitLeader()
  const others = cluster.members.filter((member) => member !== leader)
  const [follower, other] = others
  if (!follower || !other) throw new Error('no followers')
  await cluster.world.run(200)
  return { cluster, leader, follower, other }
}

function propose(member: SimRaftMember, text: string): ForwardResult[] {
  const results: ForwardResult[] = []
  member.node?.proposeOrForward(command(text), (result) => results.push(result))
  return results
}

void t.test(
  'a follower forwards a command to the leader and learns its index before applying it',
  async (t) => {
    const { cluster, leader, follower } = await withFollower(1n)
    const results = propose(follower, 'forwarded')
    t.same(results, [], 'the callback is asynchronous')
    await cluster.world.runUntil(() => results.length > 0, 100, 0.05)
    t.match(results, [{ accepted: true, term: leader.node?.status().term }])
    const [result] = results
    t.ok(result?.accepted && (follower.node?.status().appliedIndex ?? 0) < result.index)
    await cluster.world.run(100)
    for (const { stateMachine } of cluster.members) t.ok(stateMachine?.commands.includes('forwarded'))
    t.equal(propose(leader, 'own').length, 1, 'the leader responds synchronously')
  },
)

void t.test(
  'if the leader dies before responding, an unknown outcome is reported promptly and once',
  async (t) => {
    const { cluster, leader, follower } = await withFollower(2n)
    cluster.world.network.links.cut(leader.member.name, follower.member.name)
    const results = propose(follower, 'lost')
    await cluster.world.run(20)
    leader.kill()
    await cluster.world.run(2000)
    t.match(results, [{ accepted: false, reason: 'timeout' }])
  },
)

void t.test('commands wait for a leader, and fail as not written if none is elected in time', async (t) => {
  const { cluster, leader, follower, other } = await withFollower(3n)
  leader.kill()
  await cluster.world.run(20)
  const results = propose(follower, 'patient')
  await cluster.world.runUntil(() => results.length > 0, 2000, 1)
  t.match(results, [{ accepted: true }], 'a new leader was elected')
  await cluster.world.run(200)
  for (const each of [follower, other]) t.ok(each.stateMachine?.commands.includes('patient'))
  const [last, gone] = follower.isLeader ? [other, follower] : [follower, other]
  gone.kill()
  await cluster.world.run(1000)
  const late = propose(last, 'late')
  await cluster.world.run(3500)
  t.same(late, [])
  await cluster.world.run(1000)
  t.match(late, [{ accepted: false, reason: 'not-leader' }])
})

void t.test('commands wait during a leadership transfer, and each is appended once', async (t) => {
  const { cluster, leader, follower, other } = await withFollower(4n)
  const transfer = leader.node?.transferLeadership(other.node?.id)
  const results = [propose(leader, 'from the old leader'), propose(follower, 'from a follower')]
  transfer?.catch(() => {})
  await cluster.world.run(1000)
  t.ok(other.isLeader)
  t.match(results, [[{ accepted: true }], [{ accepted: true }]])
  await cluster.settle()
  cluster.check()
  const commands = other.stateMachine?.commands ?? []
  t.equal(commands.filter((text) => text.startsWith('from')).length, 2)
})

void t.test('members learn the protocol levels of their peers', async (t) => {
  const cluster = new SimCluster({ seed: 5n, size: 3, levels: { m1: 3, m2: 3, m3: 3 } })
  const leader = await cluster.awaitLeader()
  await cluster.world.run(200)
  t.same(
    leader.node?.status().peerLevels,
    Object.fromEntries(cluster.members.map(({ member }) => [member.id, 3])),
  )
  cluster.check()
})

void t.test(
  'under faults, a forwarded command is applied at most once, and exactly once if its entry survives',
  async (t) => {
    for (let seed = 10n; seed < 14n; seed += 1n) {
      const cluster = new SimCluster({ seed, size: 3 })
      await cluster.awaitLeader()
      const random = cluster.world.startProcess({ name: 'r', machine: cluster.world.machine('r') }).platform
        .random
      let count = 0
      let accepted = 0
      for (let i = 0; i < 15 && cluster.world.violations.length === 0; i += 1) {
        for (let k = 0; k < 30; k += 1) {
          count += 1
          const member = cluster.members[count % 3]
          member?.node?.proposeOrForward(command(`f${count}`), (result) => {
            if (result.accepted) accepted += 1
          })
          await cluster.world.run(5)
        }
        await cluster.injectFault(random)
      }
      await cluster.settle()
      cluster.check()
      t.ok(accepted > 100, `${accepted} of ${count} were appended`)
    }
  },
)

void t.test('commands beyond the queue limit are rejected as busy', async (t) => {
  const cluster = new SimCluster({ seed: 6n, size: 1 })
  const { clock } = cluster.world.startProcess({ name: 'c', machine: cluster.world.machine('c') }).platform
  const route: ForwardRoute = { to: 'leader', id: toMemberId('2'), term: toTerm(1) }
  let isKnown = false
  const forwarding = new Forwarding({
    self: toMemberId('1'),
    clock,
    timeoutMs: () => 1000,
    firstRequestId: 7,
    route: () => (isKnown ? route : { to: 'wait' }),
    propose: () => ({ accepted: false, reason: 'not-leader', leaderId: undefined }),
  })
  const outcomes: string[] = []
  const add = (data: Uint8Array) =>
    forwarding.add(data, (result) => outcomes.push(result.accepted ? 'ok' : result.reason))
  for (let i = 0; i < 4; i += 1) add(new Uint8Array(16 * 1024 * 1024))
  add(command('one more'))
  t.same(outcomes, ['busy'])
  isKnown = true
  const [first, second] = forwarding.flush()
  t.equal(first?.requestId, 8)
  // An unsent command is retried under a new id, and a response to the old id is ignored.
  forwarding.notSent(8)
  t.equal(forwarding.flush()[0]?.requestId, 12)
  const response = { from: toMemberId('2'), to: toMemberId('1'), term: toTerm(1), type: 'forwarded' as const }
  forwarding.handleResponse({
    ...response,
    requestId: 8,
    result: { accepted: false, reason: 'busy', leaderId: undefined },
  })
  t.same(outcomes, ['busy'])
  forwarding.handleResponse({
    ...response,
    requestId: second?.requestId ?? 0,
    result: { accepted: false, reason: 'not-leader', leaderId: undefined },
  })
  t.ok(forwarding.hasQueued, 'a command rejected by a former leader is sent to the new leader')
  forwarding.close()
  t.same(outcomes, ['busy', 'closing', 'timeout', 'timeout', 'timeout'])
})

void t.test('a lost command expires by the current timeout, not the one when it was sent', async (t) => {
  const { world } = new SimCluster({ seed: 7n, size: 1 })
  let timeoutMs = 32_000
  const forwarding = new Forwarding({
    self: toMemberId('1'),
    clock: world.startProcess({ name: 'c', machine: world.machine('c') }).platform.clock,
    timeoutMs: () => timeoutMs,
    firstRequestId: 7,
    route: () => ({ to: 'leader', id: toMemberId('2'), term: toTerm(1) }),
    propose: () => ({ accepted: false, reason: 'not-leader', leaderId: undefined }),
  })
  const results: ForwardResult[] = []
  forwarding.add(command('lost'), (result) => results.push(result))
  forwarding.flush()
  await world.run(5000)
  forwarding.expire()
  t.same(results, [])
  timeoutMs = 4000
  forwarding.expire()
  t.match(results, [{ accepted: false, reason: 'timeout' }])
})
