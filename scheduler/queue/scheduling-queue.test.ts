import * as fc from 'fast-check'
import t from 'tap'
import { runs } from '../../lib/platform/testing/runs.ts'
import { type PodInfo, podInfoOf } from '../cache/pod-info.ts'
import type { ClusterChange, QueueingHint } from '../framework/cluster-change.ts'
import type { SchedulingRejection } from '../framework/rejection.ts'
import { prioritySort } from '../plugins/priority-sort.ts'
import { ManualClock } from '../testing/manual-clock.ts'
import { nodeOfShape, podOfShape, type PodShape } from '../testing/objects.ts'
import type { QueuedPod } from './queued-pod.ts'
import { SchedulingQueue } from './scheduling-queue.ts'

const nodeAdded: ClusterChange = { resource: 'node', action: 'add', next: nodeOfShape({ name: 'n1' }) }
const podGone: ClusterChange = {
  resource: 'assignedPod',
  action: 'delete',
  previous: podOfShape({ name: 'x' }),
}
const byNode = { rejectedBy: new Set(['NeedsNode']), pendingOn: new Set<string>() }
const byError = { rejectedBy: new Set<string>(), pendingOn: new Set<string>() }

interface Setup {
  readonly clock: ManualClock
  readonly queue: SchedulingQueue
}

function setup(
  options: {
    hints?: readonly (readonly [string, readonly QueueingHint[]])[]
    preEnqueue?: (pod: PodInfo) => SchedulingRejection | undefined
    changesInFlightMax?: number
  } = {},
): Setup {
  const clock = new ManualClock()
  const { less } = prioritySort()
  const hints = options.hints ?? [
    ['NeedsNode', [{ resource: 'node', actions: ['add'] }]],
    ['NeedsRoom', [{ resource: 'assignedPod', actions: ['delete'] }]],
  ]
  const queue = new SchedulingQueue({
    clock,
    less: (a, b) => less?.(a, b) ?? false,
    preEnqueue: options.preEnqueue ?? (() => undefined),
    hintsOf: (_pod, plugin) => new Map(hints).get(plugin) ?? [],
    ...(options.changesInFlightMax === undefined ? {} : { changesInFlightMax: options.changesInFlightMax }),
  })
  return { clock, queue }
}

function info(shape: PodShape): PodInfo {
  return podInfoOf(podOfShape(shape))
}

function popped(queue: SchedulingQueue): QueuedPod {
  const pod = queue.pop()
  if (pod === undefined) throw new Error('the queue gave no pod')
  return pod
}

void t.test('pods are popped by priority, then in arrival order', (t) => {
  const { queue, clock } = setup()
  queue.add(info({ name: 'old', priority: 0 }))
  clock.advance(5)
  queue.add(info({ name: 'young', priority: 0 }))
  queue.add(info({ name: 'important', priority: 7 }))
  t.same(
    [popped(queue), popped(queue), popped(queue)].map((pod) => pod.info.name),
    ['important', 'old', 'young'],
  )
  t.equal(queue.pop(), undefined)
  t.end()
})

for (const [what, status, attempts] of [
  ['a nomination', { nominatedNodeName: 'n1' }, 2],
  ['an error', { conditions: [{ type: 'PodScheduled', status: 'False', reason: 'SchedulerError' }] }, 2],
  [
    'a rejection',
    { conditions: [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable' }] },
    undefined,
  ],
] as const)
  void t.test(`a rejected pod whose status shows ${what} late is ${attempts ? '' : 'not '}retried`, (t) => {
    const { queue, clock } = setup()
    const cached = info({ name: 'a' })
    queue.add(cached)
    queue.requeue(popped(queue), cached, byNode)
    queue.update(cached, podInfoOf({ ...cached.pod, status }))
    clock.advance(10_000)
    t.equal(queue.pop()?.attempts, attempts)
    t.end()
  })

void t.test('a rejected pod waits for a change that its plugin registered for', (t) => {
  const { queue } = setup()
  queue.add(info({ name: 'a' }))
  queue.requeue(popped(queue), info({ name: 'a' }), byNode)
  queue.move(podGone)
  t.equal(queue.pop(), undefined)
  queue.move(nodeAdded)
  t.equal(popped(queue).info.name, 'a')
  t.end()
})

void t.test('a change between pop and requeue is not missed', (t) => {
  const { queue } = setup()
  queue.add(info({ name: 'a' }))
  const pod = popped(queue)
  queue.move(nodeAdded)
  queue.requeue(pod, info({ name: 'a' }), byNode)
  t.equal(popped(queue).info.name, 'a')
  t.end()
})

void t.test('a change before pop does not count', (t) => {
  const { queue } = setup()
  queue.add(info({ name: 'other' }))
  popped(queue)
  queue.move(nodeAdded)
  queue.add(info({ name: 'a' }))
  queue.requeue(popped(queue), info({ name: 'a' }), byNode)
  t.equal(queue.pop(), undefined)
  t.end()
})

void t.test('a hint can skip a change that is irrelevant to the pod', (t) => {
  const shouldRequeue = (pod: PodInfo) => pod.name === 'b'
  const { queue } = setup({ hints: [['NeedsNode', [{ resource: 'node', actions: ['add'], shouldRequeue }]]] })
  for (const name of ['a', 'b']) {
    queue.add(info({ name }))
    queue.requeue(popped(queue), info({ name }), byNode)
  }
  queue.move(nodeAdded)
  t.equal(popped(queue).info.name, 'b')
  t.equal(queue.pop(), undefined)
  t.end()
})

void t.test('errors back off for 1 s, 2 s, 4 s, 8 s, 10 s, 10 s', (t) => {
  const { queue, clock } = setup()
  queue.add(info({ name: 'a' }))
  for (const seconds of [1, 2, 4, 8, 10, 10]) {
    queue.requeue(popped(queue), info({ name: 'a' }), byError)
    clock.advance(seconds * 1000 - 1)
    t.equal(queue.pop(), undefined, `not before ${seconds} s`)
    clock.advance(1)
    t.equal(queue.lengths.active, 1, `after ${seconds} s`)
  }
  t.end()
})

void t.test('a rejected pod is popped from backoff early only when the active queue is empty', (t) => {
  const { queue } = setup()
  queue.add(info({ name: 'a' }))
  queue.requeue(popped(queue), info({ name: 'a' }), byNode)
  queue.move(nodeAdded)
  t.equal(queue.lengths.backoff, 1)
  queue.add(info({ name: 'b' }))
  t.equal(popped(queue).info.name, 'b')
  t.equal(popped(queue).info.name, 'a')
  t.end()
})

void t.test('an unschedulable pod is retried after five minutes without a relevant change', (t) => {
  const { queue, clock } = setup()
  queue.add(info({ name: 'a' }))
  queue.requeue(popped(queue), info({ name: 'a' }), byNode)
  clock.advance(299_000)
  t.equal(queue.lengths.unschedulable, 1)
  clock.advance(31_000)
  t.equal(queue.lengths.active, 1)
  t.end()
})

void t.test('a gated pod is never popped until it is ungated', (t) => {
  let isOpen = false
  const hints = [['Gate', [{ resource: 'ownPod', actions: ['updateGates'] }]]] as const
  const preEnqueue = (): SchedulingRejection | undefined =>
    isOpen ? undefined : { code: 'unresolvable', plugin: 'Gate', reasons: ['closed'] }
  const { queue, clock } = setup({ hints, preEnqueue })
  const gated = info({ name: 'a', spec: { schedulingGates: [{ name: 'g' }] } })
  queue.add(gated)
  queue.move(nodeAdded)
  queue.activate(gated.uid)
  clock.advance(600_000)
  t.equal(queue.pop(), undefined)
  isOpen = true
  queue.update(gated, info({ name: 'a' }))
  t.equal(popped(queue).info.name, 'a')
  t.end()
})

void t.test('when the change list overflows, in-flight pods are retried unconditionally', (t) => {
  const { queue, clock } = setup({ changesInFlightMax: 3 })
  queue.add(info({ name: 'a' }))
  const pod = popped(queue)
  for (let index = 0; index < 4; index += 1) queue.move(podGone)
  queue.requeue(pod, info({ name: 'a' }), byNode)
  clock.advance(1000)
  t.equal(popped(queue).info.name, 'a')
  t.end()
})

void t.test('whenReady resolves when a pod is added', async (t) => {
  const { queue } = setup()
  const waiting = queue.whenReady(new AbortController().signal)
  queue.add(info({ name: 'a' }))
  await waiting
  t.equal(popped(queue).info.name, 'a')
  const closing = queue.whenReady(new AbortController().signal)
  queue.close()
  await closing
  t.end()
})

const operation = fc.oneof(
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('add' as const), pod: fc.nat(5) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('pop' as const) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('requeue' as const),
      which: fc.nat(5),
      by: fc.constantFrom('NeedsNode', 'NeedsRoom', undefined),
    }),
  },
  fc.record({ kind: fc.constant('done' as const), which: fc.nat(5) }),
  fc.record({ kind: fc.constant('delete' as const), pod: fc.nat(5) }),
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('node' as const, 'room' as const, 'activate' as const),
      pod: fc.nat(5),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('advance' as const), ms: fc.nat(4000) }) },
)

/** A reference model of which pods are queued and which are in flight. */
class Model {
  readonly waiting = new Set<string>()
  readonly out = new Map<string, QueuedPod>()

  pick(which: number): QueuedPod | undefined {
    const pods = Array.from(this.out.values())
    return pods.length === 0 ? undefined : pods[which % pods.length]
  }
}

void t.test('no pod is lost or popped twice, and every pod is eventually popped', async (t) => {
  const property = fc.property(fc.array(operation, { maxLength: 80 }), (operations) => {
    const { queue, clock } = setup()
    const model = new Model()
    for (const step of operations) {
      applyStep({ queue, clock }, model, step)
      const { active, backoff, unschedulable, gated, inFlight } = queue.lengths
      if (active + backoff + unschedulable + gated !== model.waiting.size)
        throw new Error('a waiting pod was lost or duplicated')
      if (inFlight !== model.out.size) throw new Error('a pod in flight was lost')
    }
    for (const pod of model.out.values()) queue.done(pod.info.uid)
    model.out.clear()
    for (let turn = 0; turn < 12; turn += 1) {
      clock.advance(60_000)
      for (let pod = queue.pop(); pod; pod = queue.pop()) model.waiting.delete(pod.info.uid)
    }
    if (model.waiting.size > 0) throw new Error(`never popped: ${[...model.waiting].join(' ')}`)
  })
  await t.resolves(fc.assert(property, { numRuns: runs(500) }))
})

function applyStep(
  { queue, clock }: Setup,
  model: Model,
  step: typeof operation extends fc.Arbitrary<infer T> ? T : never,
): void {
  switch (step.kind) {
    case 'add': {
      const pod = info({ name: `p${step.pod}` })
      queue.add(pod)
      if (!model.out.has(pod.uid)) model.waiting.add(pod.uid)
      return
    }
    case 'pop': {
      const pod = queue.pop()
      if (pod === undefined) return
      if (!model.waiting.delete(pod.info.uid)) throw new Error(`${pod.info.name} was popped twice`)
      model.out.set(pod.info.uid, pod)
      return
    }
    case 'requeue': {
      const pod = model.pick(step.which)
      if (pod === undefined) return
      model.out.delete(pod.info.uid)
      model.waiting.add(pod.info.uid)
      queue.requeue(pod, pod.info, { rejectedBy: new Set(step.by ? [step.by] : []), pendingOn: new Set() })
      return
    }
    case 'done': {
      const pod = model.pick(step.which)
      if (pod === undefined) return
      model.out.delete(pod.info.uid)
      queue.done(pod.info.uid)
      return
    }
    case 'delete':
      queue.delete(`uid-p${step.pod}`)
      model.waiting.delete(`uid-p${step.pod}`)
      return
    case 'node':
      queue.move(nodeAdded)
      return
    case 'room':
      queue.move(podGone)
      return
    case 'activate':
      queue.activate(`uid-p${step.pod}`)
      return
    default:
      clock.advance(step.ms)
  }
}

void t.test('a retried pod waits out its backoff, even if the queue is otherwise empty', async (t) => {
  const { clock, queue } = setup()
  const info = podInfoOf(podOfShape({ name: 'a' }))
  queue.add(info)
  const popped = queue.pop()
  if (popped) queue.requeue(popped, info, byNode)
  queue.retry(info.uid)
  t.equal(queue.pop(), undefined)
  clock.advance(1000)
  t.equal(queue.pop()?.info, info)
})
