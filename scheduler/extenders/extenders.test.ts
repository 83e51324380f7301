import t, { type Test } from 'tap'
import { sleep } from '../../lib/platform/clock.ts'
import type { HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import { readAllText } from '../../lib/platform/async/read-all.ts'
import { configuredCluster } from '../testing/configured-cluster.ts'
import { nodeOfShape, podOfShape } from '../testing/objects.ts'

const responseDelayMs = 200

/** Three nodes, and an extender that returns `answers` by verb, or 500 for other verbs. */
async function setup(t: Test, fields: string, responses: Record<string, unknown>) {
  const cluster = configuredCluster(t, `extenders: [{urlPrefix: "http://x:8888/api/", ${fields}}]`)
  const { network, clock } = cluster.startProcess({ name: 'x' }).platform
  const calls: unknown[] = []
  const request = async ({ url, body, signal }: HttpRequest): Promise<HttpResponse> => {
    calls.push(JSON.parse(await readAllText(body, { sizeBytesMax: 1e6, signal })))
    await sleep(clock, responseDelayMs)
    const response = responses[url.replace('/api/', '')]
    return { status: response === undefined ? 500 : 200, headers: {}, body: JSON.stringify(response ?? null) }
  }
  await network.listenHttp({ address: { host: 'x', port: 8888 }, tls: undefined, handler: { request } })
  for (const name of ['n1', 'n2', 'n3']) cluster.setNode(nodeOfShape({ name }))
  return { cluster, calls }
}

void t.test('an extender filters, scores and binds', async (t) => {
  const { cluster, calls } = await setup(
    t,
    'filterVerb: f, prioritizeVerb: p, bindVerb: b, weight: 2, nodeCacheCapable: true',
    {
      f: { nodenames: ['n2', 'n3', 'unknown'], failedNodes: { n1: 'no licence' }, error: '' },
      p: [{ host: 'n3', score: 7 }],
      b: {},
    },
  )
  cluster.setPod(podOfShape({ name: 'p' }))
  await cluster.runUntilIdle()
  t.match(calls, [
    { Pod: { metadata: { name: 'p' } }, NodeNames: ['n1', 'n2', 'n3'] },
    { NodeNames: ['n2', 'n3'] },
    { PodName: 'p', PodNamespace: 'default', PodUID: 'uid-p', Node: 'n3' },
  ])
  t.same(cluster.bindings, [], 'the default binder is not used')
  t.match(cluster.messagesOf('p', 'NodesConsidered'), [
    /n3 was chosen .*Extender1 70x2.* n1 was refused by Extender: no licence/,
  ])
})

void t.test(
  'only pods with a managed resource are sent, and a rejected pod is retried when a node changes',
  async (t) => {
    const responses: Record<string, unknown> = {
      f: { FailedAndUnresolvableNodes: { n1: 'cold', n2: 'cold', n3: 'cold' } },
    }
    const { cluster, calls } = await setup(
      t,
      'filterVerb: f, managedResources: [{name: x.test/gpu, ignoredByScheduler: true}]',
      responses,
    )
    cluster.setPod(podOfShape({ name: 'plain' }))
    cluster.setPod(
      podOfShape({
        name: 'gpu',
        spec: { containers: [{ name: 'c', resources: { requests: { 'x.test/gpu': '1' } } }] },
      }),
    )
    await cluster.runUntilIdle()
    t.match(calls, [{ Pod: { metadata: { name: 'gpu' } }, Nodes: { items: { length: 3 } } }])
    t.match(cluster.messagesOf('gpu'), [/3 cold\. .* 3 Preemption is not helpful/])
    const node = nodeOfShape({ name: 'n2' })
    responses['f'] = { Nodes: { items: [node] } }
    cluster.setNode({ ...node, metadata: { ...node.metadata, annotations: { warm: 'yes' } } })
    await cluster.runUntilIdle()
    t.equal(cluster.nodeOf('gpu'), 'n2')
  },
)

void t.test('filtering continues if an extender rejects the entire first sample', async (t) => {
  const { cluster } = await setup(t, 'filterVerb: f', { f: { NodeNames: ['n250'] } })
  for (let index = 4; index <= 250; index += 1) cluster.setNode(nodeOfShape({ name: `n${index}` }))
  cluster.setPod(podOfShape({ name: 'p' }))
  await cluster.runUntilIdle()
  t.equal(cluster.nodeOf('p'), 'n250')
})

void t.test('an extender failure keeps the pod pending, unless the extender is ignorable', async (t) => {
  const failures: readonly (readonly [string, unknown, RegExp])[] = [
    ['filterVerb: f', undefined, /^extender http:\/\/x:8888\/api\/f: .* 500/],
    ['filterVerb: f', { Error: 'not today' }, /not today/],
    ['filterVerb: f', { NodeNames: 3 }, /3 in place of a list/],
    ['filterVerb: f, httpTimeout: 100ms', {}, /timed out after 100 ms/],
  ]
  for (const [fields, f, message] of failures) {
    for (const isIgnorable of [false, true]) {
      const { cluster } = await setup(
        t,
        `${fields}, ignorable: ${isIgnorable}, prioritizeVerb: broken, weight: 1`,
        { f },
      )
      cluster.setPod(podOfShape({ name: 'p' }))
      await cluster.run(900)
      t.equal(cluster.nodeOf('p') !== undefined, isIgnorable)
      if (!isIgnorable) t.match(cluster.pod('p')?.status.conditions, [{ reason: 'SchedulerError', message }])
    }
  }
})

void t.test(
  'an extender selects victims, and none are evicted for a pod that was deleted meanwhile',
  async (t) => {
    const { cluster, calls } = await setup(t, 'preemptVerb: e', {
      e: { NodeNameToMetaVictims: { n3: { Pods: [{ UID: 'uid-on-n3' }] } } },
    })
    for (const priority of [1, 2, 3])
      cluster.setPod(podOfShape({ name: `on-n${priority}`, nodeName: `n${priority}`, cpu: '4', priority }))
    cluster.setPod(podOfShape({ name: 'brief', cpu: '4', priority: 9 }))
    await cluster.run(responseDelayMs / 2)
    cluster.removePod('default', 'brief')
    await cluster.runUntilIdle()
    t.match(calls, [{ NodeNameToVictims: { n1: { Pods: [{ metadata: { name: 'on-n1' } }] } } }])
    t.equal(cluster.pods().length, 3)
    cluster.setPod(podOfShape({ name: 'p', cpu: '4', priority: 9 }))
    await cluster.runUntilIdle()
    t.equal(cluster.nodeOf('p'), 'n3')
  },
)

void t.test('a pod that is bound elsewhere during an extender call is not bound again', async (t) => {
  const { cluster } = await setup(t, 'filterVerb: f', { f: { NodeNames: ['n1'] } })
  cluster.setPod(podOfShape({ name: 'p' }))
  await cluster.run(responseDelayMs / 2)
  cluster.setPod(podOfShape({ name: 'p', nodeName: 'n2' }))
  await cluster.runUntilIdle()
  t.same([cluster.core.cache.nodeOf('uid-p'), cluster.bindings], ['n2', []])
})
