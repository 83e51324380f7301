import t from 'tap'
import { selectorFromLabels } from '../lib/api/meta/selector.ts'
import { type SchedulingExplanation, explanationReason, recordedExplanation } from './explanation.ts'
import { configuredCluster } from './testing/configured-cluster.ts'
import type { SchedulerTestCluster } from './testing/core-cluster.ts'
import { nodeOfShape, podOfShape, type PodShape } from './testing/objects.ts'

/** Schedules the pod and returns the recorded explanation. */
async function decide(
  cluster: SchedulerTestCluster,
  shape: PodShape,
): Promise<SchedulingExplanation | undefined> {
  cluster.setPod(podOfShape(shape))
  await cluster.runUntilIdle()
  const found = cluster.events.findLast(
    ({ pod, event }) => pod === `default/${shape.name}` && event.annotations,
  )
  return recordedExplanation({ metadata: { annotations: found?.event.annotations } })
}

function withArgs(plugin: string, args: string): string {
  return `profiles: [{pluginConfig: [{name: ${plugin}, args: {${args}}}]}]`
}

function addBusyAndIdleNode(cluster: SchedulerTestCluster): void {
  for (const name of ['busy', 'idle']) cluster.setNode(nodeOfShape({ name }))
  cluster.setPod(podOfShape({ name: 'old', nodeName: 'busy', cpu: '2', memory: '4Gi' }))
}

const quarter = { cpu: '1', memory: '2Gi' }

void t.test('each pod is placed by the profile that it names', async (t) => {
  const cluster = configuredCluster(
    t,
    `
profiles:
- schedulerName: default-scheduler
- schedulerName: pack
  pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: MostAllocated}}}]`,
  )
  addBusyAndIdleNode(cluster)
  await decide(cluster, { name: 'packed', ...quarter, spec: { schedulerName: 'pack' } })
  await decide(cluster, { name: 'spread', ...quarter })
  await decide(cluster, { name: 'foreign', spec: { schedulerName: 'other' } })
  t.same(
    ['packed', 'spread', 'foreign'].map((name) => cluster.nodeOf(name)),
    ['busy', 'idle', undefined],
  )
})

void t.test('RequestedToCapacityRatio scores along its shape', async (t) => {
  const shape = '[{utilization: 30, score: 1}, {utilization: 50, score: 10}, {utilization: 100, score: 2}]'
  const cluster = configuredCluster(
    t,
    withArgs(
      'NodeResourcesFit',
      `scoringStrategy: {type: RequestedToCapacityRatio, requestedToCapacityRatio: {shape: ${shape}}}`,
    ),
  )
  addBusyAndIdleNode(cluster)
  const explanation = await decide(cluster, { name: 'p', ...quarter })
  t.equal(explanation?.plugins[1]?.name, 'NodeResourcesFit')
  t.same(
    explanation?.fitting.map(({ node, scores }) => `${node} ${scores[1]}`),
    ['busy 60', 'idle 10'],
  )
})

void t.test("a profile's added affinity applies to a pod without affinity", async (t) => {
  const terms = 'nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: Exists}]}]'
  const cluster = configuredCluster(
    t,
    withArgs('NodeAffinity', `addedAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {${terms}}}`),
  )
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  t.match(await decide(cluster, { name: 'p' }), { refused: [{ reason: /scheduler-enforced/ }] })
  cluster.setNode(nodeOfShape({ name: 'n1', labels: { pool: 'a' } }))
  await cluster.runUntilIdle()
  t.equal(cluster.nodeOf('p'), 'n1')
})

void t.test("a profile's default constraints keep a replica waiting until the skew allows it", async (t) => {
  const constraint = '{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}'
  const cluster = configuredCluster(
    t,
    withArgs('PodTopologySpread', `defaultingType: List, defaultConstraints: [${constraint}]`),
  )
  const labels = { app: 'web' }
  cluster.selectorOf = () => selectorFromLabels(labels)
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setNode(nodeOfShape({ name: 'n2', unschedulable: true }))
  await decide(cluster, { name: 'a', labels })
  t.match(await decide(cluster, { name: 'b', labels }), {
    refused: [{ node: 'n1', plugin: 'PodTopologySpread' }],
  })
  cluster.removePod('default', 'a')
  await cluster.runUntilIdle()
  t.equal(cluster.nodeOf('b'), 'n1')
})

void t.test(
  "a profile's percentageOfNodesToScore overrides the global one, and the record stays small",
  async (t) => {
    const cluster = configuredCluster(
      t,
      'percentageOfNodesToScore: 30\nprofiles: [{schedulerName: default-scheduler}, {schedulerName: all, percentageOfNodesToScore: 100}]',
    )
    for (let index = 0; index < 400; index += 1)
      cluster.setNode(nodeOfShape({ name: `node-with-a-long-name-${index}` }))
    t.match(await decide(cluster, { name: 'a' }), {
      counts: { all: 400, fitting: 120, refused: 0 },
      fitting: { length: 20 },
    })
    t.match(await decide(cluster, { name: 'b', spec: { schedulerName: 'all' } }), {
      counts: { fitting: 400 },
    })
    t.match(cluster.messagesOf('b', explanationReason), [
      /^.{800,980} For 38\d more node\(s\) see "skedia why"\.$/,
    ])
  },
)

void t.test('an event explains why each node was selected or rejected', async (t) => {
  const cluster = configuredCluster(t, '')
  addBusyAndIdleNode(cluster)
  cluster.setNode(nodeOfShape({ name: 'small', cpu: '500m' }))
  await decide(cluster, { name: 'p', ...quarter })
  t.same(cluster.messagesOf('p', explanationReason), [
    'idle was chosen with score 475 (NodeResourcesFit 75x1). busy fits with score 425 (NodeResourcesFit 25x1). small was refused by NodeResourcesFit: Insufficient cpu.',
  ])
})

void t.test('a malformed record is ignored', async (t) => {
  for (const text of ['{', '7', '{"counts":{},"plugins":[],"fitting":[null],"refused":[]}'])
    t.equal(
      recordedExplanation({ metadata: { annotations: { 'skedia.dev/nodes-considered': text } } }),
      undefined,
    )
})

void t.test('deleting a nominated pod immediately requeues a pod that it blocked', async (t) => {
  const cluster = configuredCluster(t, '')
  cluster.graceMs = 100_000
  cluster.setNode(nodeOfShape({ name: 'n1' }))
  cluster.setPod(podOfShape({ name: 'victim', nodeName: 'n1', cpu: '1' }))
  cluster.setPod(podOfShape({ name: 'large', cpu: '4', priority: 9 }))
  cluster.setPod(podOfShape({ name: 'small', cpu: '1' }))
  await cluster.run(1000)
  t.equal(cluster.nodeOf('small'), undefined)
  cluster.removePod('default', 'large')
  await cluster.run(1000)
  t.equal(cluster.nodeOf('small'), 'n1')
})
