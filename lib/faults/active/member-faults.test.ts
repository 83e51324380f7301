import t from 'tap'
import { memberFaults } from './member-faults.ts'
import { defined } from '../../platform/assert.ts'
import { ClusterFixture, putTransaction } from '../../../store/cluster.fixture.ts'
import { FaultPort } from '../impairments/fault-port.ts'
import { parseImpairment } from '../impairments/impairment.ts'

const names = ['m1', 'm2', 'm3']

/** Three simulated members behind fault ports. */
async function impairable() {
  const ports = new Map<string, FaultPort>()
  const cluster = new ClusterFixture({
    seed: 1n,
    platform: (platform, name) =>
      defined(ports.set(name, new FaultPort(platform, name)).get(name), 'port').platform,
  })
  const { world } = cluster
  const { clock } = world.startProcess({ name: 'faults', machine: world.machine('faults') }).platform
  const faults = memberFaults({
    clock,
    peers: Object.fromEntries(names.map((name) => [name, `${name}:2380`])),
    send: async (member, request) => JSON.stringify(ports.get(member)?.actions.get('impair')?.(request)),
  })
  await cluster.start()
  const leader = await cluster.waitForLeader()
  const client = cluster.client()
  const writeMs = async () => {
    const startMs = clock.monotonicMs()
    await cluster.settle(client.txn(putTransaction('k', 'v')))
    return clock.monotonicMs() - startMs
  }
  await writeMs()
  const followers = cluster.members.filter((member) => member !== leader)
  return {
    cluster,
    faults,
    ports,
    leader,
    followers,
    writeMs,
    wait: (ms: number) => world.runUntil(() => false, ms),
  }
}

t.test('a partition deposes the leader in the minority, and outlasts its restart', async (t) => {
  const { cluster, faults, leader, writeMs, wait } = await impairable()
  await faults.impair({ kind: 'partition', groups: [[leader.name]] })
  await wait(1500)
  t.not(await cluster.waitForLeader(), leader)
  cluster.kill(leader)
  await cluster.restart(leader)
  await writeMs()
  await wait(500)
  t.equal(leader.member?.status().revision, 2)
  t.ok((await faults.clear()) > 0, 'dropped frames are counted')
  await wait(2000)
  t.equal(leader.member?.status().revision, 3)
})

t.test('a cut is one-directional, and lasts until all impairments of that link have ended', async (t) => {
  const { faults, leader, followers, writeMs, wait } = await impairable()
  const follower = defined(followers[0], 'follower')
  const revisionAfterWrite = async () => {
    await writeMs()
    await wait(100)
    return follower.member?.status().revision
  }
  await faults.impair({ kind: 'cut', links: [[follower.name, leader.name]], forMs: 150 })
  t.equal(await revisionAfterWrite(), 3, 'it still receives from the leader')
  const cut = { kind: 'cut', links: [[leader.name, follower.name]] }
  const first = await faults.impair(cut)
  const second = await faults.impair(cut)
  await faults.clear([first.id])
  t.equal(await revisionAfterWrite(), 3)
  t.same(faults.impairments(), [second], 'the timed impairment has expired')
})

t.test('delayed links and slow disks increase write latency', async (t) => {
  const { faults, leader, followers, writeMs, wait } = await impairable()
  await faults.impair({ kind: 'delay', links: followers.map(({ name }) => [leader.name, name]), delayMs: 60 })
  t.ok((await writeMs()) >= 60)
  await faults.clear()
  await wait(200)
  t.ok((await writeMs()) < 60)
  for (const member of names) await faults.impair({ kind: 'slow-disk', member, delayMs: 60 })
  t.ok((await writeMs()) >= 60)
})

t.test('a clock jumps and drifts, and the monotonic one never goes back', async (t) => {
  const { faults, ports, wait } = await impairable()
  const clockOf = (name: string) => defined(ports.get(name), 'port').platform.clock
  const ahead = (read: 'wallMs' | 'monotonicMs') =>
    Math.round((clockOf('m1')[read]() - clockOf('m2')[read]()) / 100) * 100
  await faults.impair({ kind: 'clock-jump', member: 'm1', offsetMs: -5000 })
  await faults.impair({ kind: 'clock-drift', member: 'm1', ratePercent: 200 })
  await wait(300)
  t.same([ahead('wallMs'), ahead('monotonicMs')], [-5000, 300])
  await faults.clear()
  t.same([ahead('wallMs'), ahead('monotonicMs')], [0, 300])
})

t.test('an invalid impairment is refused with the reason', async (t) => {
  const cases: readonly [unknown, RegExp][] = [
    [null, /kind must be/],
    [{ kind: 'cut', links: [['m1', 'm9']] }, /members are m1, m2, m3/],
    [{ kind: 'cut', links: [['m1', 'm1']] }, /two different/],
    [{ kind: 'partition', groups: ['m1'] }, /lists of members/],
    [{ kind: 'partition', groups: [names] }, /two sides/],
    [{ kind: 'partition', groups: [['m1'], ['m1', 'm2']] }, /one group only/],
    [{ kind: 'slow-disk', member: 'm1', delayMs: -1 }, /delayMs must be/],
  ]
  for (const [given, message] of cases)
    t.throws(() => parseImpairment(given, names), { code: 'E_USAGE', message })
})
