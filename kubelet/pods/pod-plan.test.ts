import t from 'tap'
import * as fc from 'fast-check'
import { runs } from '../../lib/platform/testing/runs.ts'
import { type PodAction, planPod } from './pod-plan.ts'
import type { ContainerWork, PodObservation } from './pod-model.ts'
import type { KubeletPod } from './pod.ts'
import { PodSimulation } from '../testing/pod-simulation.ts'
import {
  testContainer,
  endedOf,
  fixtureNowMs,
  observationOf,
  podWithSpec,
  testContainerRecord,
  sandboxOf,
} from '../testing/pod-fixtures.ts'

function describeAction(action: PodAction): string {
  switch (action.kind) {
    case 'pull-image':
      return `pull ${action.container.name} for attempt ${action.attempt}`
    case 'start-container':
      return `start ${action.type} ${action.container.name} attempt ${action.attempt}`
    case 'kill-container':
      return `kill ${action.record.containerName} ${action.reason} in ${(action.deadlineMs - fixtureNowMs) / 1000} s`
    case 'resize-container':
      return `resize ${action.container.name}`
    case 'remove-container':
      return `remove ${action.record.id}`
    default:
      return action.kind
  }
}

function plan(pod: KubeletPod, observed: Partial<PodObservation>): readonly string[] {
  return planPod({ pod, observed: observationOf(observed), nowMs: fixtureNowMs }).actions.map(describeAction)
}

const work = (of: Readonly<Record<string, ContainerWork>>) => ({ work: new Map(Object.entries(of)) })
const hasImage: ContainerWork = { imageReadyFor: 0 }
const ready = (...names: string[]) => work(Object.fromEntries(names.map((name) => [name, hasImage])))
const started: ContainerWork = { probeState: { isStarted: true, isReady: true } }

t.test('a new pod gets its sandbox first', async (t) => {
  t.same(plan(podWithSpec(), { sandbox: undefined }), ['create-sandbox'])
})

t.test('sandbox creation is not repeated while it is in flight', async (t) => {
  t.same(plan(podWithSpec(), { sandbox: undefined, sandboxWork: { operation: 'creating' } }), [])
})

t.test('the image is pulled before the container starts', async (t) => {
  t.same(plan(podWithSpec(), {}), ['pull c for attempt 0'])
  t.same(plan(podWithSpec(), ready('c')), ['start main c attempt 0'])
})

t.test('app containers start in order, but their images are pulled concurrently', async (t) => {
  const pod = podWithSpec({ containers: [testContainer('a'), testContainer('b', { image: 'other:1' })] })
  t.same(plan(pod, {}), ['pull a for attempt 0', 'pull b for attempt 0'])
  t.same(plan(pod, ready('a', 'b')), ['start main a attempt 0'])
  t.same(plan(pod, work({ a: { ...hasImage, operation: 'starting' }, b: hasImage })), [], 'a hook runs')
  t.same(plan(pod, { ...ready('a', 'b'), containers: [testContainerRecord('a')] }), [
    'start main b attempt 0',
  ])
})

t.test('a container in backoff does not delay the others', async (t) => {
  const pod = podWithSpec({ containers: [testContainer('a'), testContainer('b')] })
  const backoff = { delayMs: 10_000, sinceMs: fixtureNowMs }
  const failure = { atMs: fixtureNowMs, backoff, waiting: { reason: 'ErrImagePull', message: '' } }
  t.same(plan(pod, work({ a: { failure }, b: hasImage })), ['start main b attempt 0'])
})

t.test('a container with an operation in flight gets no other', async (t) => {
  t.same(plan(podWithSpec(), work({ c: { ...hasImage, operation: 'starting' } })), [])
})

t.test('init containers run one by one, and main containers wait for them', async (t) => {
  const pod = podWithSpec({ initContainers: [testContainer('i1'), testContainer('i2')] })
  const images = ready('i1', 'i2', 'c')
  t.same(plan(pod, images), ['start init i1 attempt 0'])
  t.same(plan(pod, { ...images, containers: [testContainerRecord('i1')] }), [])
  t.same(plan(pod, { ...images, containers: [endedOf('i1', 0)] }), ['start init i2 attempt 0'])
  t.same(plan(pod, { ...images, containers: [endedOf('i1', 0), endedOf('i2', 0)] }), [
    'start main c attempt 0',
  ])
})

t.test('a started sidecar unblocks the next container and keeps running', async (t) => {
  const pod = podWithSpec({ initContainers: [testContainer('side', { restartPolicy: 'Always' })] })
  const images = ready('side', 'c')
  t.same(plan(pod, { ...images, containers: [testContainerRecord('side')] }), [])
  t.same(plan(pod, { ...work({ side: started, c: hasImage }), containers: [testContainerRecord('side')] }), [
    'start main c attempt 0',
  ])
})

t.test('an ephemeral container runs once, regardless of the other containers', async (t) => {
  const pod = podWithSpec({
    initContainers: [testContainer('i')],
    ephemeralContainers: [testContainer('debug')],
  })
  const stuck = { ...ready('debug'), containers: [testContainerRecord('i', { kind: 'init' })] }
  t.same(plan(pod, stuck), ['start ephemeral debug attempt 0'])
  const over = { ...stuck, containers: [...stuck.containers, endedOf('debug', 1, { kind: 'ephemeral' })] }
  t.same(plan(pod, over), [])
})

t.test('a failed init container fails a pod with restartPolicy Never', async (t) => {
  const pod = podWithSpec({ restartPolicy: 'Never', initContainers: [testContainer('i')] })
  t.same(plan(pod, { containers: [endedOf('i', 1)] }), ['remove-sandbox'])
})

t.test('restartPolicy decides which containers restart', async (t) => {
  for (const [restartPolicy, exitCode, runsAgain] of [
    ['Always', 0, true],
    ['Always', 1, true],
    ['OnFailure', 0, false],
    ['OnFailure', 1, true],
    ['Never', 0, false],
    ['Never', 1, false],
  ] as const) {
    const observed = { containers: [endedOf('c', exitCode)], ...work({ c: { imageReadyFor: 1 } }) }
    const expected = runsAgain ? ['start main c attempt 1'] : ['remove-sandbox']
    t.same(
      plan(podWithSpec({ restartPolicy }), observed),
      expected,
      `${restartPolicy} after exit ${exitCode}`,
    )
  }
})

t.test('a crash backoff delays the restart and sets the wake time', async (t) => {
  const observed = observationOf({
    containers: [endedOf('c', 1, { attempt: 1 })],
    ...work({
      c: { exitedAtMs: fixtureNowMs, crashBackoff: { delayMs: 10_000, sinceMs: fixtureNowMs - 1000 } },
    }),
  })
  const waiting = planPod({ pod: podWithSpec(), observed, nowMs: fixtureNowMs })
  t.same(waiting.actions, [])
  t.equal(waiting.wakeAtMs, fixtureNowMs + 10_000)
  const later = planPod({ pod: podWithSpec(), observed, nowMs: fixtureNowMs + 10_000 })
  t.same(later.actions.map(describeAction), ['pull c for attempt 2'])
})

t.test('a failed pull is retried after its backoff', async (t) => {
  const failure = {
    atMs: fixtureNowMs,
    backoff: { delayMs: 10_000, sinceMs: fixtureNowMs },
    waiting: { reason: 'ErrImagePull', message: '' },
  }
  const observed = observationOf(work({ c: { failure } }))
  t.equal(planPod({ pod: podWithSpec(), observed, nowMs: fixtureNowMs }).wakeAtMs, fixtureNowMs + 10_000)
  t.same(
    planPod({ pod: podWithSpec(), observed, nowMs: fixtureNowMs + 10_000 }).actions.map(describeAction),
    ['pull c for attempt 0'],
  )
})

t.test("a failed liveness probe kills with the probe's grace period", async (t) => {
  const failure = { probe: 'liveness', message: 'no', graceSeconds: 3 } as const
  const unhealthy = work({ c: { probeState: { isStarted: true, isReady: false, failure } } })
  t.same(plan(podWithSpec(), { containers: [testContainerRecord('c')], ...unhealthy }), [
    'kill c Unhealthy in 3 s',
  ])
})

t.test('an image change restarts the container', async (t) => {
  const pod = podWithSpec({ containers: [testContainer('c', { image: 'skedia.local/web:2' })] })
  t.same(plan(pod, { containers: [testContainerRecord('c')] }), ['kill c SpecChanged in 30 s'])
})

t.test('a resize is in place unless resizePolicy requires a restart', async (t) => {
  const requests = { cpu: '100m' }
  const containers = [testContainerRecord('c', { resources: { requests } })]
  const requesting = (cpu: string, more = {}) =>
    podWithSpec({ containers: [testContainer('c', { resources: { requests: { cpu } }, ...more })] })
  t.same(plan(requesting('0.1'), { containers }), [], 'equal quantities are not a change')
  t.same(plan(requesting('200m'), { containers }), ['resize c'])
  const resizePolicy = [{ resourceName: 'cpu', restartPolicy: 'RestartContainer' }]
  t.same(plan(requesting('200m', { resizePolicy }), { containers }), ['kill c Resized in 30 s'])
})

t.test('a container that was created but never started is discarded', async (t) => {
  t.same(plan(podWithSpec(), { containers: [testContainerRecord('c', { state: 'created' })] }), [
    'kill c NeverStarted in 0 s',
  ])
})

t.test('a dead sandbox is replaced, and init containers run again', async (t) => {
  const pod = podWithSpec({ initContainers: [testContainer('i')] })
  const containers = [endedOf('i', 0, { kind: 'init' }), endedOf('c', 137, { isExitUnknown: true })]
  t.same(plan(pod, { sandbox: sandboxOf({ isReady: false }), containers }), ['remove-sandbox'])
  t.same(plan(pod, { sandbox: undefined, containers }), ['create-sandbox'])
  const fresh = { sandbox: sandboxOf({ id: 's2' }), containers, ...work({ i: { imageReadyFor: 1 } }) }
  t.same(plan(pod, fresh), ['start init i attempt 1'])
})

t.test('termination stops app containers, then sidecars in reverse, then the sandbox', async (t) => {
  const sidecars = ['s1', 's2'].map((name) => testContainer(name, { restartPolicy: 'Always' }))
  const pod = podWithSpec({ initContainers: sidecars })
  const termination = { graceSeconds: 20, startedAtMs: fixtureNowMs }
  const all = [testContainerRecord('s1'), testContainerRecord('s2'), testContainerRecord('c')]
  t.same(plan(pod, { termination, containers: all }), ['kill c Killing in 20 s'])
  t.same(plan(pod, { termination, containers: all.slice(0, 2) }), ['kill s2 Killing in 20 s'])
  t.same(plan(pod, { termination, containers: all.slice(0, 1) }), ['kill s1 Killing in 20 s'])
  t.same(plan(pod, { termination }), ['remove-sandbox'])
  t.equal(
    planPod({ pod, observed: observationOf({ termination, sandbox: undefined }), nowMs: fixtureNowMs })
      .isFinished,
    true,
  )
})

t.test('sidecars are killed together once the grace period has expired', async (t) => {
  const pod = podWithSpec({ initContainers: [testContainer('side', { restartPolicy: 'Always' })] })
  const termination = { graceSeconds: 1, startedAtMs: fixtureNowMs - 2000 }
  t.same(plan(pod, { termination, containers: [testContainerRecord('side'), testContainerRecord('c')] }), [
    'kill c Killing in -1 s',
    'kill side Killing in -1 s',
  ])
})

t.test('only the last two attempts are kept, and the oldest is removed first', async (t) => {
  const containers = [0, 1, 2, 3].map((attempt) => endedOf('c', 1, { attempt }))
  const waiting = work({
    c: { exitedAtMs: fixtureNowMs, crashBackoff: { delayMs: 10_000, sinceMs: fixtureNowMs } },
  })
  t.same(plan(podWithSpec(), { containers, ...waiting }), ['remove c-0'])
  t.same(plan(podWithSpec(), { containers: containers.slice(1), ...waiting }), ['remove c-1'])
  t.same(plan(podWithSpec(), { containers: containers.slice(2), ...waiting }), [])
})

const policies = fc.constantFrom('Always', 'OnFailure', 'Never')
const fails = fc.constantFrom(false, false, false, true)
// Keep deletions and reboots rare. Otherwise most runs would end before any container has run.
const events = fc.array(
  fc.oneof(
    { weight: 24, arbitrary: fc.record({ kind: fc.constant('finish' as const), pick: fc.nat(), fails }) },
    {
      weight: 6,
      arbitrary: fc.record({
        kind: fc.constant('exit' as const),
        pick: fc.nat(),
        code: fc.constantFrom(0, 1, 137),
      }),
    },
    {
      weight: 6,
      arbitrary: fc.record({ kind: fc.constant('wait' as const), ms: fc.integer({ min: 1, max: 400_000 }) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('unhealthy' as const), pick: fc.nat() }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('reboot' as const) }) },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant('delete' as const),
        graceSeconds: fc.constantFrom(0, 5, 30),
      }),
    },
  ),
  { maxLength: 80 },
)

t.test(
  'under any sequence of events, nothing runs twice, restartPolicy holds, and the pod converges',
  async (t) => {
    await fc.assert(
      fc.property(
        policies,
        fc.nat({ max: 2 }),
        fc.boolean(),
        events,
        (restartPolicy, inits, hasSidecar, events) => {
          const initContainers = [
            ...Array.from({ length: inits }, (_, index) => testContainer(`i${index}`)),
            ...(hasSidecar ? [testContainer('side', { restartPolicy: 'Always' })] : []),
          ]
          const pod = podWithSpec({
            restartPolicy,
            initContainers,
            containers: [testContainer('a'), testContainer('b')],
          })
          const simulation = new PodSimulation(pod)
          for (const event of events) simulation.applyEvent(event)
          simulation.settle()
        },
      ),
      { numRuns: runs(500) },
    )
    t.pass('held')
  },
)
