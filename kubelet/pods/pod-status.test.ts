import t from 'tap'
import type { PodStatus } from '../../lib/api/types.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { PodObservation } from './pod-model.ts'
import { podStatusOf } from './pod-status.ts'
import type { KubeletPod } from './pod.ts'
import {
  testContainer,
  endedOf,
  fixtureNowMs,
  observationOf,
  podWithSpec,
  testContainerRecord,
} from '../testing/pod-fixtures.ts'

function statusOf(
  pod: KubeletPod,
  observed: Partial<PodObservation>,
  more: { previous?: PodStatus; isFinished?: boolean; atMs?: number } = {},
): PodStatus {
  return podStatusOf({
    pod,
    observed: observationOf(observed),
    nowMs: more.atMs ?? fixtureNowMs,
    monotonicMs: more.atMs ?? fixtureNowMs,
    hostIP: '192.168.0.1',
    qosClass: 'BestEffort',
    previous: more.previous,
    isFinished: more.isFinished ?? false,
  })
}

const conditions = (status: PodStatus) =>
  Object.fromEntries(
    (status.conditions ?? []).map(({ type, status: value, reason }) => [
      type,
      reason === undefined ? value : `${value} ${reason}`,
    ]),
  )
const up = { work: new Map([['c', { probeState: { isStarted: true, isReady: true } }]]) }

t.test('a pod is Pending with ContainerCreating while its container is created', async (t) => {
  const status = statusOf(podWithSpec(), {})
  t.equal(status.phase, 'Pending')
  t.same(status.containerStatuses?.[0]?.state, { waiting: { reason: 'ContainerCreating' } })
  t.same(conditions(status), {
    PodReadyToStartContainers: 'True',
    Initialized: 'True',
    Ready: 'False ContainersNotReady',
    ContainersReady: 'False ContainersNotReady',
  })
})

t.test('a running, ready pod has its addresses and is Ready', async (t) => {
  const status = statusOf(podWithSpec(), { containers: [testContainerRecord('c')], ...up })
  t.equal(status.phase, 'Running')
  t.equal(status.podIP, '10.244.0.2')
  t.equal(status.hostIP, '192.168.0.1')
  t.equal(conditions(status).Ready, 'True')
  t.match(status.containerStatuses?.[0], {
    ready: true,
    started: true,
    restartCount: 0,
    state: { running: { startedAt: formatTime(fixtureNowMs) } },
  })
})

t.test('a pod is finished only when its sidecars have exited too', async (t) => {
  const pod = podWithSpec({
    restartPolicy: 'Never',
    initContainers: [testContainer('side', { restartPolicy: 'Always' })],
  })
  t.equal(statusOf(pod, { containers: [testContainerRecord('side'), endedOf('c', 0)] }).phase, 'Running')
  t.equal(statusOf(pod, { containers: [endedOf('side', 143), endedOf('c', 0)] }).phase, 'Succeeded')
})

t.test("a pod on the host's network has the node's address", async (t) => {
  t.equal(statusOf(podWithSpec({ hostNetwork: true }), {}).podIP, '192.168.0.1')
})

t.test('in a pod with init containers, unstarted containers wait with PodInitializing', async (t) => {
  const pod = podWithSpec({ initContainers: [testContainer('i'), testContainer('j')] })
  const status = statusOf(pod, { containers: [testContainerRecord('i', { kind: 'init' })] })
  t.equal(status.containerStatuses?.[0]?.state?.waiting?.reason, 'PodInitializing')
  t.equal(status.initContainerStatuses?.[1]?.state?.waiting?.reason, 'PodInitializing')
  t.equal(conditions(status).Initialized, 'False ContainersNotInitialized')
})

t.test('a crash loop shows its back-off and how the last run ended', async (t) => {
  const status = statusOf(podWithSpec(), {
    containers: [endedOf('c', 1, { attempt: 3 })],
    work: new Map([
      ['c', { exitedAtMs: fixtureNowMs, crashBackoff: { delayMs: 80_000, sinceMs: fixtureNowMs } }],
    ]),
  })
  const [container] = status.containerStatuses ?? []
  t.equal(container?.state?.waiting?.reason, 'CrashLoopBackOff')
  t.match(container?.state?.waiting?.message, /^back-off 1m20s restarting failed container=c pod=web_default/)
  t.match(container?.lastState?.terminated, { exitCode: 1, reason: 'Error' })
  t.equal(container?.restartCount, 3)
})

t.test('restartCount rises when the container runs again, and not before', async (t) => {
  const containers = [endedOf('c', 1, { attempt: 1 }), testContainerRecord('c', { attempt: 2 })]
  const crashBackoff = { delayMs: 10_000, sinceMs: fixtureNowMs }
  const work = new Map([['c', { crashBackoff, exitedAtMs: fixtureNowMs, operation: 'starting' as const }]])
  const atMs = fixtureNowMs + 11_000
  const [starting] = statusOf(podWithSpec(), { containers, work }, { atMs }).containerStatuses ?? []
  t.equal(starting?.restartCount, 1)
  t.equal(starting?.state?.waiting?.reason, 'CrashLoopBackOff')
  const [running] = statusOf(podWithSpec(), { containers }, { atMs }).containerStatuses ?? []
  t.match(running, { restartCount: 2, state: { running: {} }, lastState: { terminated: { exitCode: 1 } } })
})

t.test('a container that cannot be started ends with StartError, 128', async (t) => {
  const message = 'exec: "bsh": executable file not found in $PATH'
  const containers = [endedOf('c', 128, { hasNotStarted: true, terminationMessage: message })]
  const job = statusOf(podWithSpec({ restartPolicy: 'Never' }), { containers })
  t.equal(job.phase, 'Failed')
  t.match(job.containerStatuses?.[0]?.state?.terminated, { exitCode: 128, reason: 'StartError', message })
  const [again] = statusOf(podWithSpec(), { containers }).containerStatuses ?? []
  t.match(again, {
    state: { waiting: { reason: 'RunContainerError', message } },
    lastState: { terminated: { reason: 'StartError' } },
  })
})

t.test('a failed pull is first an error and then a back-off', async (t) => {
  const failure = {
    atMs: fixtureNowMs,
    backoff: { delayMs: 10_000, sinceMs: fixtureNowMs },
    waiting: { reason: 'ErrImagePull', message: 'not found' },
  }
  const work = new Map([['c', { failure }]])
  const reasonAt = (atMs: number) =>
    statusOf(podWithSpec(), { work }, { atMs }).containerStatuses?.[0]?.state?.waiting?.reason
  t.equal(reasonAt(fixtureNowMs), 'ErrImagePull')
  t.equal(reasonAt(fixtureNowMs + 3000), 'ImagePullBackOff')
})

t.test('termination reasons are Completed, Error, OOMKilled and ContainerStatusUnknown', async (t) => {
  const reasonOf = (exitCode: number, more = {}) =>
    statusOf(podWithSpec({ restartPolicy: 'Never' }), { containers: [endedOf('c', exitCode, more)] })
      .containerStatuses?.[0]?.state?.terminated?.reason
  t.equal(reasonOf(0), 'Completed')
  t.equal(reasonOf(2), 'Error')
  t.equal(reasonOf(137, { wasOomKilled: true }), 'OOMKilled')
  t.equal(reasonOf(137, { isExitUnknown: true }), 'ContainerStatusUnknown')
})

t.test('a pod that never restarts ends Succeeded or Failed', async (t) => {
  const pod = podWithSpec({ restartPolicy: 'Never', containers: [testContainer('a'), testContainer('b')] })
  const phaseOf = (a: number, b: number) =>
    statusOf(pod, { containers: [endedOf('a', a), endedOf('b', b)] }).phase
  t.equal(phaseOf(0, 0), 'Succeeded')
  t.equal(phaseOf(0, 1), 'Failed')
  t.equal(statusOf(pod, { containers: [endedOf('a', 0), testContainerRecord('b')] }).phase, 'Running')
})

t.test('a pod is Pending until each of its containers has been started', async (t) => {
  const pod = podWithSpec({ containers: [testContainer('a'), testContainer('b')] })
  t.equal(statusOf(pod, { containers: [testContainerRecord('a')] }).phase, 'Pending')
  t.equal(statusOf(pod, { containers: [testContainerRecord('a'), endedOf('b', 1)] }).phase, 'Running')
})

t.test('a container that never ran in a terminated pod is ContainerStatusUnknown', async (t) => {
  const failure = { reason: 'DeadlineExceeded', message: 'late' }
  const termination = { graceSeconds: 30, startedAtMs: fixtureNowMs, failure }
  const status = statusOf(podWithSpec(), { termination, sandbox: undefined }, { isFinished: true })
  t.equal(status.phase, 'Failed')
  t.match(status.containerStatuses?.[0]?.state, { terminated: { reason: 'ContainerStatusUnknown' } })
})

t.test('the phase never regresses', async (t) => {
  const running = statusOf(podWithSpec(), { containers: [testContainerRecord('c')] })
  t.equal(statusOf(podWithSpec(), { containers: [] }, { previous: running }).phase, 'Running')
  const failed = { ...running, phase: 'Failed' }
  t.equal(
    statusOf(podWithSpec(), { containers: [testContainerRecord('c')] }, { previous: failed }).phase,
    'Failed',
  )
})

t.test('a pod past its deadline is Failed once nothing runs', async (t) => {
  const failure = { reason: 'DeadlineExceeded', message: 'too long' }
  const termination = { graceSeconds: 1, startedAtMs: fixtureNowMs, failure }
  const alive = statusOf(podWithSpec(), { termination, containers: [testContainerRecord('c')] })
  t.equal(alive.phase, 'Running')
  const over = statusOf(
    podWithSpec(),
    { termination, containers: [endedOf('c', 143)], sandbox: undefined },
    { previous: alive, isFinished: true },
  )
  t.match(over, { phase: 'Failed', reason: 'DeadlineExceeded', message: 'too long' })
})

t.test('lastTransitionTime changes only with the status', async (t) => {
  const first = statusOf(podWithSpec(), {})
  const second = statusOf(
    podWithSpec(),
    { containers: [testContainerRecord('c')], ...up },
    { previous: first, atMs: fixtureNowMs + 60_000 },
  )
  const timeOf = (type: string) =>
    second.conditions?.find((condition) => condition.type === type)?.lastTransitionTime
  t.equal(timeOf('Initialized'), formatTime(fixtureNowMs))
  t.equal(timeOf('Ready'), formatTime(fixtureNowMs + 60_000))
  t.equal(second.startTime, formatTime(fixtureNowMs))
})

t.test('a readiness gate holds the pod back until its condition is true', async (t) => {
  const gated = podWithSpec({ readinessGates: [{ conditionType: 'example.com/ok' }] })
  const observed = { containers: [testContainerRecord('c')], ...up }
  t.equal(conditions(statusOf(gated, observed)).Ready, 'False ReadinessGatesNotReady')
  const open = { ...gated, status: { conditions: [{ type: 'example.com/ok', status: 'True' }] } }
  t.equal(conditions(statusOf(open, observed)).Ready, 'True')
})
