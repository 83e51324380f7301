import t from 'tap'
import { leases } from '../lib/api/coordination/lease.ts'
import { nodes } from '../lib/api/core/node.ts'
import { pods } from '../lib/api/core/pod.ts'
import { conflict, serviceUnavailable } from '../lib/api/meta/status.ts'
import type { Pod } from '../lib/api/persisted.ts'
import { TestWorld } from '../lib/client/testing/world.ts'
import type { SimProcess } from '../lib/platform/sim/index.ts'
import { defaultSchedulerSettings } from './configuration/plugin-selection.ts'
import { type Scheduler, startScheduler } from './scheduler.ts'
import { nodeOfShape, podOfShape } from './testing/objects.ts'
import { decideAgain } from './why.ts'

interface Replica {
  readonly process: SimProcess
  readonly scheduler: Scheduler
}

async function replica(world: TestWorld, identity: string): Promise<Replica> {
  const { process, client } = world.client(identity)
  return { process, scheduler: await startScheduler(process.platform, { identity, client }) }
}

/** Binds every pod to n1 but responds with a Conflict, as a retrying proxy might. */
function loseBindResponses(world: TestWorld): string[] {
  const bound: string[] = []
  world.api.intercept = ({ method, target }) => {
    if (method !== 'POST' || target.subresource !== 'binding') return undefined
    const name = target.name ?? ''
    const pod = world.api.get(pods, target.namespace, name)
    if (pod && !pod.spec.nodeName) {
      bound.push(name)
      world.api.set(pods, {
        ...pod,
        spec: { ...pod.spec, containers: pod.spec.containers, nodeName: 'n1' },
      })
    }
    return { type: 'refuse', error: conflict(pods, name, 'the response was lost') }
  }
  return bound
}

void t.test('only the leader binds, and the standby takes over when it is killed', async (t) => {
  const world = await new TestWorld(1n).serve()
  const bound = loseBindResponses(world)
  world.api.set(nodes, nodeOfShape({ name: 'n1' }))
  const replicas = [await replica(world, 's1'), await replica(world, 's2')]
  world.api.set(pods, podOfShape({ name: 'first' }))
  await world.until(() => bound.includes('first'), 'the first pod is bound')
  const leader = replicas.find(({ scheduler }) => scheduler.isLeading())
  t.equal(replicas.filter(({ scheduler }) => scheduler.isLeading()).length, 1)
  if (leader) world.kill(leader.process)
  world.api.set(pods, podOfShape({ name: 'second' }))
  await world.until(() => bound.includes('second'), 'the second pod is bound')
  t.same(bound, ['first', 'second'])
  t.same(world.violations, [])
})

void t.test('a closed scheduler releases its Lease within seconds and stops binding', async (t) => {
  const world = await new TestWorld(2n).serve()
  const bound = loseBindResponses(world)
  world.api.set(nodes, nodeOfShape({ name: 'n1' }))
  const first = await replica(world, 's1')
  await world.until(() => first.scheduler.isLeading(), 'the first leads')
  const second = await replica(world, 's2')
  await world.settle(first.scheduler.close())
  const sinceMs = world.nowMs
  world.api.set(pods, podOfShape({ name: 'late' }))
  await world.until(() => bound.includes('late'), 'the second takes over')
  t.ok(second.scheduler.isLeading())
  t.ok(world.nowMs - sinceMs < 6000)
})

void t.test('a scheduler that has lost its Lease stops writing events', async (t) => {
  const world = await new TestWorld(3n).serve()
  const leaderElection = { leaseDurationMs: 900, renewDeadlineMs: 600, retryPeriodMs: 200 }
  const { process, client } = world.client('s1')
  const scheduler = await startScheduler(process.platform, { identity: 's1', client, leaderElection })
  let eventCount = 0
  // From the first event on, all writes fail: the event is retried, and the Lease is lost.
  world.api.intercept = ({ target }) => {
    if (target.kind.resource === 'events') eventCount += 1
    return eventCount > 0 ? { type: 'refuse', error: serviceUnavailable('try again') } : undefined
  }
  world.api.set(pods, podOfShape({ name: 'pending' }))
  await world.until(() => eventCount > 0 && !scheduler.isLeading(), 'the Lease is lost')
  await world.run(10)
  const countAtLoss = eventCount
  await world.run(30_000)
  t.equal(eventCount, countAtLoss)
})

void t.test('a pod that names another scheduler is left alone', async (t) => {
  const world = await new TestWorld(3n).serve()
  const bound = loseBindResponses(world)
  world.api.set(nodes, nodeOfShape({ name: 'n1' }))
  await replica(world, 's1')
  world.api.set(pods, podOfShape({ name: 'foreign', spec: { schedulerName: 'other' } }))
  world.api.set(pods, podOfShape({ name: 'ours' }))
  await world.until(() => bound.includes('ours'), 'our pod is bound')
  await world.run(5000)
  t.same(bound, ['ours'])
})

void t.test('without leader election it schedules and takes no Lease', async (t) => {
  const world = await new TestWorld(4n).serve()
  const bound = loseBindResponses(world)
  const { process, client } = world.client('s1')
  world.api.set(nodes, nodeOfShape({ name: 'n1' }))
  world.api.set(pods, podOfShape({ name: 'p' }))
  const scheduler = await startScheduler(process.platform, {
    identity: 's1',
    client,
    leaderElection: { isEnabled: false },
  })
  await world.until(() => bound.includes('p'), 'the pod is bound')
  await world.settle(scheduler.close())
  t.same([world.api.all(leases), world.violations], [[], []])
})

void t.test('a dry run does not count a scheduled pod against itself, and does not preempt', async (t) => {
  const world = await new TestWorld(5n).serve()
  const { process, client } = world.client('cli')
  world.api.set(nodes, nodeOfShape({ name: 'n1' }))
  world.api.set(pods, podOfShape({ name: 'placed', nodeName: 'n1', cpu: '4' }))
  const before = world.api.all(pods)
  const explain = (pod: Pod) =>
    world.settle(
      decideAgain(
        process.platform,
        { client, settings: defaultSchedulerSettings(), pod },
        new AbortController().signal,
      ),
    )
  t.match(await Promise.all(before.map(explain)), [{ chosen: 'n1' }])
  t.match(await explain(podOfShape({ name: 'urgent', cpu: '1', priority: 9 })), {
    refused: [{ node: 'n1', reason: 'Insufficient cpu' }],
  })
  t.equal(await explain(podOfShape({ name: 'foreign', spec: { schedulerName: 'other' } })), undefined)
  t.same(world.api.all(pods), before)
})
