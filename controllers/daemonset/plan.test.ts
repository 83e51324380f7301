import * as fc from 'fast-check'
import t from 'tap'
import { daemonSets } from '../../lib/api/apps/daemon-set.ts'
import type { DaemonSet, Node, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs, testNode, testPod } from '../testing/objects.ts'
import { daemonPod, fitOf, targetNode } from './node-fit.ts'
import { planDaemonSet } from './plan.ts'

function setOf(
  rollingUpdate: { maxSurge?: number | string; maxUnavailable?: number | string } = {},
): DaemonSet {
  return persisted<Unsaved<DaemonSet>>({
    apiVersion: 'apps/v1',
    kind: 'DaemonSet',
    metadata: persistedMeta({ name: 'agent', namespace: 'default', uid: 'uid-agent', generation: 1 }),
    spec: {
      selector: { matchLabels: { app: 'agent' } },
      template: { metadata: { labels: { app: 'agent' } }, spec: { containers: [{ name: 'c' }] } },
      updateStrategy: { type: 'RollingUpdate', rollingUpdate },
    },
  })
}

const tainted = (name: string, key: string, effect: string): Node =>
  testNode(name, { taints: { taints: [{ key, effect }] } })

t.test('node name, labels and taints decide placement, and NoSchedule keeps an existing pod', (t) => {
  const set = setOf()
  t.same(fitOf(set, testNode('n1')), { shouldRun: true, mayStay: true })
  t.same(fitOf(set, tainted('n1', 'team', 'NoSchedule')), { shouldRun: false, mayStay: true })
  t.same(fitOf(set, tainted('n1', 'team', 'NoExecute')), { shouldRun: false, mayStay: false })
  for (const key of ['unschedulable', 'memory-pressure']) {
    t.ok(fitOf(set, tainted('n1', `node.kubernetes.io/${key}`, 'NoSchedule')).shouldRun)
  }
  t.ok(fitOf(set, tainted('n1', 'node.kubernetes.io/unreachable', 'NoExecute')).shouldRun)
  const template = { spec: { containers: [], nodeSelector: { disk: 'ssd' } } }
  const selective = persisted<Unsaved<DaemonSet>>({ ...set, spec: { ...set.spec, template } })
  t.notOk(fitOf(selective, testNode('n1')).shouldRun)
  t.end()
})

t.test('a pod targets its node by affinity and carries its revision hash', (t) => {
  const pod = daemonPod(setOf(), { nodeName: 'n7', hash: 'h1' })
  t.equal(targetNode(pod), 'n7')
  t.equal(pod.metadata.labels?.['controller-revision-hash'], 'h1')
  t.ok(pod.spec?.tolerations?.some(({ key }) => key === 'node.kubernetes.io/unschedulable'))
  t.end()
})

/** Models nodes and kubelets: a pod starts, or finishes terminating, in one step. */
class Model {
  pods: Pod[] = []
  nodes: readonly Node[]
  hash = 'h1'
  #created = 0
  readonly set: DaemonSet
  constructor(set: DaemonSet, nodes: readonly Node[]) {
    this.set = set
    this.nodes = nodes
  }

  plan() {
    const { set, nodes, pods, hash } = this
    return planDaemonSet({ set, nodes, pods, hash, nowMs: epochMs + 1000, mayReplaceFailed: () => true })
  }

  step(): boolean {
    const plan = this.plan()
    this.pods = this.pods.filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    this.pods = this.pods.map((pod) => ({ ...pod, status: testPod({ name: 'x' }).status }))
    const gone = new Set(plan.delete.map(({ metadata }) => metadata.uid))
    this.pods = this.pods.map((pod) =>
      gone.has(pod.metadata.uid)
        ? { ...pod, metadata: { ...pod.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }
        : pod,
    )
    for (const nodeName of plan.create) {
      this.#created += 1
      this.pods.push(
        testPod({
          name: `agent-${this.#created}`,
          phase: 'Pending',
          nodeName,
          labels: { 'controller-revision-hash': this.hash },
          owner: { object: this.set, resource: daemonSets },
        }),
      )
    }
    return plan.create.length + plan.delete.length > 0
  }

  settle(): void {
    for (let round = 0; round < 100; round += 1) {
      const isChanged = this.step()
      const isMoving = this.pods.some(
        ({ metadata, status }) => metadata.deletionTimestamp !== undefined || status.phase === 'Pending',
      )
      if (!isChanged && !isMoving) return
    }
    throw new Error('not converged after 100 rounds')
  }

  available(): number {
    return new Set(
      this.pods
        .filter(
          ({ metadata, status }) => metadata.deletionTimestamp === undefined && status.phase === 'Running',
        )
        .map(targetNode),
    ).size
  }
}

const nodesOf = (count: number) => Array.from({ length: count }, (_, index) => testNode(`n${index}`))

t.test('every node gets one pod, and the pod of a deleted node is removed', (t) => {
  const model = new Model(setOf(), nodesOf(3))
  model.settle()
  t.same(model.pods.map(targetNode), ['n0', 'n1', 'n2'])
  model.nodes = nodesOf(4)
  model.settle()
  t.equal(model.pods.length, 4)
  t.match(model.plan().status, {
    desiredNumberScheduled: 4,
    numberAvailable: 4,
    updatedNumberScheduled: 4,
    numberUnavailable: 0,
  })
  t.end()
})

t.test('a failed pod is replaced, and reported', (t) => {
  const model = new Model(setOf(), nodesOf(1))
  model.pods = [testPod({ name: 'bad', phase: 'Failed', nodeName: 'n0' })]
  const plan = model.plan()
  t.same(
    plan.delete.map(({ metadata }) => metadata.name),
    ['bad'],
  )
  t.match(plan.failed, [{ nodeName: 'n0' }])
  t.end()
})

t.test('a rollout reaches every node and never leaves more than maxUnavailable without a pod', async (t) => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 9 }),
      fc.oneof(fc.integer({ min: 1, max: 4 }), fc.constantFrom('20%', '50%', '100%')),
      (count, maxUnavailable) => {
        const model = new Model(setOf({ maxUnavailable }), nodesOf(count))
        model.settle()
        model.hash = 'h2'
        const limit =
          typeof maxUnavailable === 'number'
            ? maxUnavailable
            : Math.ceil((count * Number.parseInt(maxUnavailable, 10)) / 100)
        for (let round = 0; round < 60; round += 1) {
          model.step()
          if (count - model.available() > limit)
            throw new Error(`${model.available()} of ${count} with ${limit}`)
        }
        const { status } = model.plan()
        if (status.updatedNumberScheduled !== count || status.numberAvailable !== count)
          throw new Error(JSON.stringify(status))
        if (model.pods.length !== count) throw new Error(`${model.pods.length} pods`)
      },
    ),
    { numRuns: runs(100) },
  )
  t.pass('100 rollouts')
})

t.test('with surge every node has a pod throughout the rollout', (t) => {
  const model = new Model(setOf({ maxSurge: 2, maxUnavailable: 0 }), nodesOf(5))
  model.settle()
  model.hash = 'h2'
  for (let round = 0; round < 40; round += 1) {
    model.step()
    t.equal(model.available(), 5)
  }
  t.equal(model.plan().status.updatedNumberScheduled, 5)
  t.equal(model.pods.length, 5)
  t.end()
})

t.test('with surge, broken pods are all replaced at once', async (t) => {
  const names = ['n1', 'n2', 'n3', 'n4']
  const plan = planDaemonSet({
    set: setOf({ maxSurge: 1, maxUnavailable: 0 }),
    nodes: names.map((name) => testNode(name)),
    pods: names.map((name, index) => testPod({ name, nodeName: name, ready: index < 2 })),
    hash: 'new',
    nowMs: epochMs + 1000,
    mayReplaceFailed: () => true,
  })
  t.same(plan.create, ['n3', 'n4', 'n1'])
})

t.test('with surge, the available one of two equally old and outdated pods is kept', async (t) => {
  const plan = planDaemonSet({
    set: setOf({ maxSurge: 1, maxUnavailable: 0 }),
    nodes: [testNode('n1')],
    pods: ['a', 'b'].map((name) => testPod({ name, nodeName: 'n1', ready: name === 'b' })),
    hash: 'new',
    nowMs: epochMs + 1000,
    mayReplaceFailed: () => true,
  })
  t.same(
    plan.delete.map(({ metadata }) => metadata.name),
    ['a'],
  )
})
