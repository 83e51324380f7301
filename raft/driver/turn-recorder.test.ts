/** Tests the turns that complete members record, and the failovers that the player derives from them. */
import t from 'tap'
import { arrowsOf } from '../../lib/trace/arrows.ts'
import { beliefsAt } from '../../lib/trace/beliefs.ts'
import type { TraceEvent } from '../../lib/trace/events.ts'
import { failoversOf } from '../../lib/trace/failovers.ts'
import { traceStepsOf } from '../../lib/trace/steps.ts'
import { emptyTrace } from '../../lib/trace/trace.ts'
import { SimCluster } from './cluster.fixture.ts'
import { turnsMax } from './turn-recorder.ts'

async function setUp(size = 3) {
  const events: TraceEvent[] = []
  const recorder = {
    isComplete: false,
    record: (event: object) => events.push(JSON.parse(JSON.stringify(event))),
  }
  const cluster = new SimCluster({ seed: 1n, size, recorder })
  const leader = await cluster.awaitLeader()
  await cluster.load(500, 10)
  const trace = { ...emptyTrace, events }
  const story = () =>
    traceStepsOf(trace)
      .map(({ text }) => text)
      .join('\n')
  return { cluster, leader, followers: cluster.members.filter((one) => one !== leader), events, trace, story }
}

t.test(
  'a cluster with a leader records nothing, and its events are those of one that does not record',
  async (t) => {
    const { cluster, events, trace } = await setUp()
    const control = new SimCluster({ seed: 1n, size: 3 })
    await control.awaitLeader()
    await control.load(500, 10)
    const count = events.length
    for (const each of [cluster, control]) {
      await each.load(500, 5)
      await each.world.run(10_000)
    }
    t.equal(events.length, count)
    t.equal(cluster.world.loop.traceHash, control.world.loop.traceHash)
    t.same(failoversOf(trace), [])
  },
)

t.test('a power cut gives a failover in three phases, lost messages and an old state', async (t) => {
  const { cluster, leader, trace, story } = await setUp()
  const from = leader.member.name
  const cutMs = cluster.world.nowMs
  leader.cutPower()
  await cluster.load(2_000, 10)
  const to = cluster.leader()?.member.name
  t.match(
    story(),
    new RegExp(
      `${from} is killed.*${to} has not heard from ${from} for \\d+ ms.*votes for ${to} in term 2.*${to} becomes the leader of term 2.*first commit of term 2`,
      's',
    ),
  )
  const [failover, ...others] = failoversOf(trace)
  t.match(failover, {
    from,
    to,
    term: 2,
    phases: [{ name: 'detection' }, { name: 'election' }, { name: 'first write' }],
  })
  t.same([Math.round((failover?.startMs ?? 0) - cutMs), others], [0, []])
  const lost = arrowsOf(trace).filter(({ fate, sender }) => fate === 'lost' && sender.atMs > cutMs)
  t.same([...new Set(lost.map(({ message }) => message.peer))], [from])
  const beliefs = beliefsAt(trace, { atMs: failover?.phases[1]?.endMs ?? 0 })
  t.match(
    beliefs.filter(({ isOld }) => isOld),
    { length: 1, 0: { name: from, role: 'leader', absence: 'down' } },
  )
})

t.test('a message is not shown as lost merely because the record of its receiver is missing', async (t) => {
  const { leader, events } = await setUp()
  const { name } = leader.member
  const own = events.filter(({ process }) => process === name)
  const starts = events.filter((event) => event.type === 'raft' && event.reasons.includes('start'))
  const faults = [{ label: 'slow disk', targets: [name], startMs: 0 }]
  for (const known of [own, [...own, ...starts.map((event) => ({ ...event, atMs: 60_000 }))]])
    t.same(
      [...new Set(arrowsOf({ ...emptyTrace, faults, events: known }).map(({ fate }) => fate))],
      ['unknown'],
    )
})

t.test('a refusal names both logs', async (t) => {
  const {
    cluster,
    leader,
    followers: [behind, ahead],
    story,
  } = await setUp()
  if (!behind || !ahead) throw new Error('no followers')
  cluster.isolate(behind)
  await cluster.load(500, 10)
  leader.kill()
  await cluster.world.run(20)
  const short = behind.node?.status().lastIndex
  const long = ahead.node?.status().lastIndex
  if (ahead.process) cluster.world.pause(ahead.process)
  cluster.heal()
  await cluster.world.run(200)
  if (ahead.process) cluster.world.resume(ahead.process)
  await cluster.awaitLeader()
  t.match(story(), `because ${behind.member.name}'s log ends at ${short} and its own at ${long}.`)
})

t.test('a minute without a quorum leaves a bounded record, which says what it omits', async (t) => {
  const { cluster, leader, followers, events, story, trace } = await setUp(5)
  const count = events.length
  for (const member of [leader, ...followers.slice(2)]) member.kill()
  await cluster.world.run(60_000)
  t.ok(events.length - count <= 3 + 2 * turnsMax)
  leader.start()
  await cluster.awaitLeader()
  t.match(story(), /earlier steps of m\d omitted.*becomes the leader of term/s)
  t.ok(failoversOf(trace).some(({ startMs, endMs }) => endMs - startMs > 60_000))
})
