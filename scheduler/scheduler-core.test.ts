import * as fc from 'fast-check'
import t from 'tap'
import { labelSelectorFrom } from '../lib/api/meta/selector.ts'
import { runs } from '../lib/platform/testing/runs.ts'
import { podAmounts } from './cache/amounts.ts'
import { configuredCluster } from './testing/configured-cluster.ts'
import { type BindResult, SchedulerTestCluster } from './testing/core-cluster.ts'
import { bindingsMax } from './scheduler-core.ts'
import { nodeOfShape, podOfShape } from './testing/objects.ts'

void t.test('a pod is bound within milliseconds, and the event names the node', async (t) => {
  const cluster = configuredCluster(t, undefined, 1n)
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setPod(podOfShape({ name: 'web' }))
  await cluster.run(5)
  t.equal(cluster.nodeOf('web'), 'n1')
  t.same(cluster.messagesOf('web', 'Scheduled'), ['Successfully assigned default/web to n1'])
})

void t.test('an unschedulable pod gets the upstream message', async (t) => {
  const cluster = configuredCluster(t, undefined, 2n)
  const taints = [{ key: 'k', value: 'v', effect: 'NoSchedule' }]
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '2' }))
  cluster.setNode(nodeOfShape({ name: 'n2', taints }))
  cluster.setNode(nodeOfShape({ name: 'n3', taints }))
  cluster.setPod(podOfShape({ name: 'resident', cpu: '1', nodeName: 'n1' }))
  cluster.setPod(podOfShape({ name: 'web', cpu: '1500m' }))
  await cluster.run(20)
  const text =
    '0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint {k: v}. ' +
    'preemption: 0/3 nodes are available: 1 No preemption victims found for incoming pod, ' +
    '2 Preemption is not helpful for scheduling.'
  t.same(cluster.messagesOf('web'), [text])
  const condition = cluster.pod('web')?.status.conditions?.[0]
  t.match(condition, { type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message: text })
})

void t.test('three full nodes produce the upstream message', async (t) => {
  const cluster = configuredCluster(t, undefined, 3n)
  for (const name of ['n1', 'n2', 'n3']) {
    cluster.setNode(nodeOfShape({ name, cpu: '1' }))
    cluster.setPod(podOfShape({ name: `on-${name}`, cpu: '1', nodeName: name }))
  }
  cluster.setPod(podOfShape({ name: 'web', cpu: '1' }))
  await cluster.run(20)
  t.same(cluster.messagesOf('web'), [
    '0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: ' +
      '3 No preemption victims found for incoming pod.',
  ])
})

void t.test('a pod created before any node is bound as soon as one is added', async (t) => {
  const cluster = configuredCluster(t, undefined, 4n)
  cluster.setPod(podOfShape({ name: 'web' }))
  await cluster.run(50)
  t.same(cluster.messagesOf('web'), ['no nodes available to schedule pods'])
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  await cluster.run(5)
  t.equal(cluster.nodeOf('web'), 'n1')
})

void t.test('a pod with scheduling gates waits until the last one is gone', async (t) => {
  const cluster = configuredCluster(t, undefined, 5n)
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setPod(podOfShape({ name: 'web', spec: { schedulingGates: [{ name: 'g' }] } }))
  await cluster.run(100)
  t.equal(cluster.nodeOf('web'), undefined)
  t.equal(cluster.core.queue.lengths.gated, 1)
  cluster.setPod(podOfShape({ name: 'web', spec: { schedulingGates: [] } }))
  await cluster.run(5)
  t.equal(cluster.nodeOf('web'), 'n1')
})

void t.test('replicas of one owner spread evenly over equal nodes', async (t) => {
  const cluster = configuredCluster(t, undefined, 6n)
  const selector = labelSelectorFrom({ matchLabels: { app: 'web' } })
  cluster.selectorOf = () => selector
  for (const name of ['n1', 'n2', 'n3']) cluster.setNode(nodeOfShape({ name }))
  for (let index = 0; index < 9; index += 1) {
    cluster.setPod(podOfShape({ name: `web-${index}`, labels: { app: 'web' }, owner: 'web' }))
  }
  await cluster.run(50)
  const counts = new Map<string, number>()
  for (const { nodeName } of cluster.bindings) counts.set(nodeName, (counts.get(nodeName) ?? 0) + 1)
  t.same([...counts.values()], [3, 3, 3])
})

void t.test('a pod that another scheduler has bound is not bound again', async (t) => {
  const cluster = configuredCluster(t, undefined, 7n)
  cluster.informerDelayMs = 1000
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setNode(nodeOfShape({ name: 'n2', unschedulable: true }))
  cluster.setPod(podOfShape({ name: 'web' }))
  await cluster.run(999)
  cluster.setPod(podOfShape({ name: 'web', nodeName: 'n2' }))
  await cluster.run(5000)
  t.same(cluster.bindings, [])
  t.equal(cluster.core.cache.nodeOf('uid-web'), 'n2')
  t.same(cluster.core.queue.lengths, { active: 0, backoff: 0, unschedulable: 0, gated: 0, inFlight: 0 })
})

void t.test('after a lost bind response, the pod is read back instead of bound again', async (t) => {
  const cluster = configuredCluster(t, undefined, 8n)
  cluster.outcomeOf = () => 'lost after'
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setNode(nodeOfShape({ name: 'n2' }))
  cluster.setPod(podOfShape({ name: 'web' }))
  await cluster.run(5000)
  t.equal(cluster.bindings.length, 1)
  t.same(cluster.messagesOf('web'), [])
  t.equal(cluster.messagesOf('web', 'Scheduled').length, 1)
})

void t.test('a bind request that was lost is repeated without the backoff of the queue', async (t) => {
  const cluster = configuredCluster(t, undefined, 8n)
  const outcomes: BindResult[] = ['lost before']
  cluster.outcomeOf = () => outcomes.shift() ?? 'ok'
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setPod(podOfShape({ name: 'web' }))
  await cluster.run(500)
  t.equal(cluster.nodeOf('web'), 'n1')
})

void t.test('a pod deleted during binding releases its resources', async (t) => {
  const cluster = configuredCluster(t, undefined, 9n)
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '1' }))
  cluster.setPod(podOfShape({ name: 'web', cpu: '1' }))
  await cluster.run(1)
  cluster.removePod('default', 'web')
  await cluster.run(100)
  t.equal(cluster.core.cache.nodeOf('uid-web'), undefined)
  cluster.setPod(podOfShape({ name: 'next', cpu: '1' }))
  await cluster.run(100)
  t.equal(cluster.nodeOf('next'), 'n1')
})

void t.test('preemption deletes the lower-priority pod and schedules the preemptor', async (t) => {
  const cluster = configuredCluster(t, undefined, 10n)
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '1' }))
  cluster.setPod(podOfShape({ name: 'low', cpu: '1', priority: 1, nodeName: 'n1' }))
  await cluster.run(10)
  cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100 }))
  await cluster.run(2000)
  t.equal(cluster.pod('low'), undefined)
  t.equal(cluster.nodeOf('high'), 'n1')
  t.same(cluster.messagesOf('low', 'Preempted'), ['Preempted by pod uid-high on node n1'])
  t.equal(cluster.messagesOf('high')[0], '0/1 nodes are available: 1 Insufficient cpu.')
})

void t.test('a preemptor does not preempt again while its victims terminate', async (t) => {
  for (const informerDelayMs of [0, 5, 700]) {
    const cluster = configuredCluster(t, undefined, 12n)
    cluster.graceMs = 3000
    for (const name of ['n1', 'n2', 'n3']) {
      cluster.setNode(nodeOfShape({ name, cpu: '1' }))
      cluster.setPod(podOfShape({ name: `low-${name}`, cpu: '1', priority: 1, nodeName: name }))
    }
    await cluster.run(10)
    cluster.informerDelayMs = informerDelayMs
    cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100 }))
    await cluster.run(1500)
    cluster.setNode(nodeOfShape({ name: 'n4', cpu: '500m' }))
    await cluster.run(6000)
    t.equal(cluster.events.filter(({ event }) => event.reason === 'Preempted').length, 1)
    t.equal(cluster.pods().length, 3)
    t.ok(cluster.nodeOf('high'))
  }
})

void t.test('a victim that terminates anyway is preempted once, although the cache is late', async (t) => {
  const cluster = configuredCluster(t, undefined, 12n)
  const low = podOfShape({ name: 'low', cpu: '1', priority: 1, nodeName: 'n1' })
  const deletion = { deletionTimestamp: '2026-01-01T00:01:00Z', deletionGracePeriodSeconds: 30 }
  cluster.graceMs = 3000
  cluster.informerDelayMs = 700
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '1' }))
  cluster.setPod({ ...low, metadata: { ...low.metadata, ...deletion } })
  await cluster.run(10)
  cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100 }))
  await cluster.run(6000)
  t.same([cluster.messagesOf('low', 'Preempted').length, cluster.nodeOf('high')], [1, 'n1'])
})

void t.test('a refused deletion of a victim is repeated once a second', async (t) => {
  const cluster = configuredCluster(t, undefined, 12n)
  let attempts = 0
  cluster.onRemove = () => {
    attempts += 1
    if (attempts < 5) throw new Error('a webhook denied the request')
  }
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '1' }))
  cluster.setPod(podOfShape({ name: 'low', cpu: '1', priority: 1, nodeName: 'n1' }))
  await cluster.run(10)
  cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100 }))
  await cluster.run(2500)
  t.equal(attempts, 3)
  await cluster.run(2500)
  t.equal(cluster.nodeOf('high'), 'n1')
})

void t.test('no pod is preempted for room that only a stale cache lacks', async (t) => {
  const cluster = configuredCluster(t, undefined, 11n)
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '2' }))
  cluster.setPod(podOfShape({ name: 'low', cpu: '1', priority: 1, nodeName: 'n1' }))
  cluster.setPod(podOfShape({ name: 'peer', cpu: '1', priority: 100, nodeName: 'n1' }))
  await cluster.run(10)
  cluster.informerDelayMs = 1000
  cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100 }))
  await cluster.run(500)
  cluster.removePod('default', 'peer')
  await cluster.runUntilIdle()
  t.same([cluster.nodeOf('low'), cluster.nodeOf('high')], ['n1', 'n1'])
})

void t.test('hung bindings are limited in number and do not block shutdown', async (t) => {
  const cluster = configuredCluster(t, undefined, 13n)
  cluster.outcomeOf = () => 'hangs'
  for (let index = 0; index < 4; index += 1) cluster.setNode(nodeOfShape({ name: `n${index}` }))
  for (let index = 0; index < bindingsMax + 20; index += 1) cluster.setPod(podOfShape({ name: `p${index}` }))
  await cluster.run(1000)
  t.equal(cluster.core.queue.lengths.inFlight, bindingsMax)
  t.equal(cluster.core.queue.lengths.active, 20)
  await cluster.close()
  t.ok(cluster.hasEnded)
})

void t.test('a pod with preemptionPolicy Never preempts nothing and reports why', async (t) => {
  const cluster = configuredCluster(t, undefined, 11n)
  cluster.setNode(nodeOfShape({ name: 'n1', cpu: '1' }))
  cluster.setPod(podOfShape({ name: 'low', cpu: '1', priority: 1, nodeName: 'n1' }))
  await cluster.run(10)
  cluster.setPod(podOfShape({ name: 'high', cpu: '1', priority: 100, spec: { preemptionPolicy: 'Never' } }))
  await cluster.run(2000)
  t.equal(cluster.nodeOf('low'), 'n1')
  t.match(
    cluster.messagesOf('high')[0],
    /Insufficient cpu\. preemption: not eligible due to preemptionPolicy=Never\./,
  )
})

const podPlan = fc.record({
  cpu: fc.integer({ min: 1, max: 12 }),
  atMs: fc.integer({ min: 0, max: 3000 }),
  livesMs: fc.option(fc.integer({ min: 1, max: 4000 }), { nil: undefined }),
  priority: fc.constantFrom(0, 0, 0, 10),
})
const bindResults = fc.array(
  fc.constantFrom<BindResult[]>('ok', 'ok', 'refused', 'lost before', 'lost after'),
  {
    maxLength: 30,
  },
)
const smallPod = { cpu: 1, atMs: 0, livesMs: undefined, priority: 0 } as const
/** The fourth pod's binding fails often enough for 45 s of total backoff. */
const sevenRefusals: BindResult[] = ['ok', 'ok', 'ok', ...Array<BindResult>(7).fill('refused')]

void t.test(
  'under any failures, no node is overcommitted, no pod is bound twice, and every pod that fits is bound',
  async (t) => {
    const property = fc.property(
      fc.array(podPlan, { minLength: 1, maxLength: 25 }),
      bindResults,
      fc.integer({ min: 0, max: 300 }),
      fc.bigInt({ min: 0n, max: 1n << 32n }),
      async (plans, planned, informerDelayMs, seed) => {
        const cluster = new SchedulerTestCluster(seed)
        cluster.informerDelayMs = informerDelayMs
        const left = [...planned]
        cluster.outcomeOf = () => left.shift() ?? 'ok'
        for (const name of ['n1', 'n2', 'n3']) cluster.setNode(nodeOfShape({ name, cpu: '10' }))
        plans.forEach((plan, index) => {
          const name = `p${index}`
          const { clock } = cluster.platform
          clock.setTimer(plan.atMs, () => {
            cluster.setPod(podOfShape({ name, cpu: String(plan.cpu), priority: plan.priority }))
            if (plan.livesMs !== undefined)
              clock.setTimer(plan.livesMs, () => cluster.removePod('default', name))
          })
        })
        for (let step = 0; step < 80; step += 1) {
          await cluster.run(100)
          assertNotOvercommitted(cluster)
        }
        await cluster.runUntilIdle()
        const boundTwice = cluster.bindings.filter(
          ({ pod }, index) => cluster.bindings.findIndex((b) => b.pod === pod) !== index,
        )
        if (boundTwice.length > 0) throw new Error(`bound twice: ${JSON.stringify(boundTwice)}`)
        assertNothingFits(cluster)
        await cluster.close()
      },
    )
    await fc.assert(property, {
      numRuns: runs(150),
      examples: [[[smallPod, smallPod, smallPod, smallPod], sevenRefusals, 0, 0n]],
    })
    t.pass('held')
  },
)

function usedMilliCpu(cluster: SchedulerTestCluster): ReadonlyMap<string, number> {
  const used = new Map([
    ['n1', 0],
    ['n2', 0],
    ['n3', 0],
  ])
  for (const pod of cluster.pods()) {
    const nodeName = pod.spec.nodeName
    if (nodeName) used.set(nodeName, (used.get(nodeName) ?? 0) + podAmounts(pod).milliCpu)
  }
  return used
}

function assertNotOvercommitted(cluster: SchedulerTestCluster): void {
  for (const [nodeName, milliCpu] of usedMilliCpu(cluster)) {
    if (milliCpu > 10_000) throw new Error(`${nodeName} is overcommitted: ${milliCpu} of 10000`)
  }
}

/** Asserts that no pending pod fits, even with preemption. */
function assertNothingFits(cluster: SchedulerTestCluster): void {
  for (const pod of cluster.pods()) {
    if (pod.spec.nodeName) continue
    const wanted = podAmounts(pod).milliCpu
    for (const nodeName of ['n1', 'n2', 'n3']) {
      const inTheWay = cluster
        .pods()
        .filter(({ spec }) => spec.nodeName === nodeName && (spec.priority ?? 0) >= (pod.spec.priority ?? 0))
      const free = 10_000 - inTheWay.reduce((sum, other) => sum + podAmounts(other).milliCpu, 0)
      if (wanted <= free)
        throw new Error(`${pod.metadata.name} (${wanted}m) starves; ${nodeName} has ${free}m for it`)
    }
  }
}

void t.test(
  'a resized pod keeps its allocation until it has shrunk, and an infeasible resize reserves nothing',
  async (t) => {
    const cluster = configuredCluster(t, undefined, 1n)
    const resize = async ({
      requested,
      actual,
      reason,
    }: {
      requested: string
      actual: string
      reason?: string
    }) => {
      const resources = { requests: { cpu: actual } }
      const containerStatuses = [
        { name: 'c', image: 'i', imageID: '', ready: true, restartCount: 0, resources },
      ]
      const conditions = reason ? [{ type: 'PodResizePending', status: 'True', reason }] : []
      cluster.setPod({
        ...podOfShape({ name: 'old', nodeName: 'n1', cpu: requested }),
        status: { containerStatuses, conditions },
      })
      await cluster.runUntilIdle()
      return cluster.nodeOf('new')
    }
    cluster.setNode(nodeOfShape({ name: 'n1', cpu: '4' }))
    await resize({ requested: '4', actual: '4' })
    cluster.setPod(podOfShape({ name: 'new', cpu: '2' }))
    t.equal(await resize({ requested: '1', actual: '4' }), undefined)
    t.equal(await resize({ requested: '99', actual: '1' }), undefined)
    t.equal(await resize({ requested: '99', actual: '1', reason: 'Infeasible' }), 'n1')
  },
)
