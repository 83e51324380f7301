import * as fc from 'fast-check'
import t from 'tap'
import { jobs } from '../../lib/api/batch/job.ts'
import { isConditionTrue } from '../../lib/api/meta/conditions.ts'
import type { Job, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { JobSpec } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs, testPod } from '../testing/objects.ts'
import { newJobPod, trackingFinalizer } from './job-pods.ts'
import { isFinished, planJob } from './plan.ts'

function jobOf(spec: Partial<JobSpec>, status: Job['status'] = {}): Job {
  return persisted<Unsaved<Job>>({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: persistedMeta({ name: 'j', namespace: 'default', uid: 'uid-j' }),
    spec: {
      completions: 3,
      parallelism: 2,
      backoffLimit: 6,
      template: { spec: { restartPolicy: 'Never', containers: [{ name: 'c' }] } },
      ...spec,
    },
    status,
  })
}

const podAt = (name: string, phase: string, more: Partial<Parameters<typeof testPod>[0]> = {}) =>
  testPod({
    name,
    phase,
    finalizers: [trackingFinalizer],
    owner: { object: jobOf({}), resource: jobs },
    ...more,
  })

function plan(job: Job, pods: readonly Pod[], nowMs = epochMs) {
  return planJob({ job, pods, mayAct: true, nowMs })
}

t.test(
  'a finished pod is recorded as uncounted before its finalizer is removed, and counted afterwards',
  (t) => {
    const ended = podAt('a', 'Succeeded')
    const first = plan(jobOf({}), [ended])
    t.same(first.status.uncountedTerminatedPods, { succeeded: ['uid-a'] })
    t.equal(first.status.succeeded, 0)
    t.same(
      first.release.map(({ metadata }) => metadata.name),
      ['a'],
    )
    const released = podAt('a', 'Succeeded', { finalizers: [] })
    const second = plan(jobOf({}, first.status), [released])
    t.same(second.status.uncountedTerminatedPods, {})
    t.equal(second.status.succeeded, 1)
    const third = plan(jobOf({}, second.status), [released])
    t.equal(third.status.succeeded, 1)
    t.end()
  },
)

t.test('a pod that was deleted before it ended counts as failed', (t) => {
  const { status } = plan(jobOf({}), [podAt('a', 'Running', { deleted: true })])
  t.same(status.uncountedTerminatedPods, { failed: ['uid-a'] })
  t.end()
})

t.test('no pods are created or deleted while a creation is uncertain', (t) => {
  const behind = planJob({ job: jobOf({}), pods: [], mayAct: false, nowMs: epochMs })
  t.same([behind.create, behind.discard, behind.terminate], [[], [], []])
  t.equal(plan(jobOf({}), []).create.length, 2)
  t.end()
})

t.test('failures delay new pods by 10 s, then 20 s', (t) => {
  const failed = [podAt('a', 'Failed')]
  const soon = plan(jobOf({}), failed, epochMs + 4000)
  t.same(soon.create, [])
  t.equal(soon.requeueAfterMs, 6000)
  t.equal(plan(jobOf({}), failed, epochMs + 10_000).create.length, 2)
  const twice = plan(jobOf({}), [...failed, podAt('b', 'Failed')], epochMs + 10_000)
  t.equal(twice.requeueAfterMs, 10_000)
  t.end()
})

t.test('beyond backoffLimit, a Job deletes its pods and becomes Failed once all are counted', (t) => {
  const pods = [podAt('a', 'Failed'), podAt('b', 'Failed'), podAt('c', 'Running')]
  const job = jobOf({ backoffLimit: 1 })
  const first = plan(job, pods)
  t.ok(isConditionTrue(first.status.conditions, 'FailureTarget'))
  t.notOk(isConditionTrue(first.status.conditions, 'Failed'))
  t.same(
    first.terminate.map(({ metadata }) => metadata.name),
    ['c'],
  )
  const gone = [podAt('a', 'Failed', { finalizers: [] }), podAt('b', 'Failed', { finalizers: [] })]
  const last = plan({ ...job, status: first.status }, gone)
  t.ok(isConditionTrue(last.status.conditions, 'Failed'))
  t.match(last.event, { reason: 'BackoffLimitExceeded' })
  t.end()
})

t.test('a Job is requeued for its deadline, and fails after it', (t) => {
  const job = jobOf({ activeDeadlineSeconds: 30 }, { startTime: '2026-01-01T00:00:00Z' })
  t.equal(plan(job, [], epochMs + 10_000).requeueAfterMs, 20_001)
  const late = plan(job, [], epochMs + 30_000)
  t.match(late.status.conditions, [{ type: 'FailureTarget', reason: 'DeadlineExceeded' }, { type: 'Failed' }])
  t.end()
})

t.test('suspending deletes pods without counting them, and resuming resets the start time', (t) => {
  const suspended = plan(jobOf({ suspend: true }), [podAt('a', 'Running')])
  t.same(
    suspended.discard.map(({ metadata }) => metadata.name),
    ['a'],
  )
  t.equal(suspended.status.startTime, undefined)
  t.ok(isConditionTrue(suspended.status.conditions, 'Suspended'))
  const resumed = plan(jobOf({}, suspended.status), [], epochMs + 60_000)
  t.notOk(isConditionTrue(resumed.status.conditions, 'Suspended'))
  t.equal(resumed.status.startTime, '2026-01-01T00:01:00Z')
  t.match(resumed.event, { reason: 'Resumed' })
  t.end()
})

t.test('an indexed pod carries its index as name, label, annotation, host name and variable', (t) => {
  const pod = newJobPod(jobOf({ completionMode: 'Indexed' }), 4)
  t.match(pod, {
    metadata: {
      generateName: 'j-4-',
      labels: { 'batch.kubernetes.io/job-completion-index': '4', 'batch.kubernetes.io/job-name': 'j' },
      annotations: { 'batch.kubernetes.io/job-completion-index': '4' },
      finalizers: [trackingFinalizer],
    },
    spec: { hostname: 'j-4', containers: [{ env: [{ name: 'JOB_COMPLETION_INDEX' }] }] },
  })
  t.end()
})

const exitedWith = (pod: Pod, exitCode: number): Pod => ({
  ...pod,
  status: {
    ...pod.status,
    containerStatuses: [
      {
        name: 'c',
        ready: false,
        restartCount: 0,
        image: '',
        imageID: '',
        state: { terminated: { exitCode, finishedAt: '2026-01-01T00:00:00Z' } },
      },
    ],
  },
})

t.test('podFailurePolicy can ignore a failure, count it or fail the Job, by exit code or condition', (t) => {
  const podFailurePolicy = {
    rules: [
      { action: 'FailJob', onExitCodes: { containerName: 'c', operator: 'In', values: [42] } },
      { action: 'Ignore', onPodConditions: [{ type: 'DisruptionTarget' }] },
      { action: 'Count', onExitCodes: { operator: 'NotIn', values: [42] } },
    ],
  }
  const job = jobOf({ podFailurePolicy, backoffLimit: 0 })
  const failed = podAt('a', 'Failed')
  t.match(plan(job, [exitedWith(failed, 42)]).status.conditions, [
    {
      type: 'FailureTarget',
      reason: 'PodFailurePolicy',
      message: 'Container c for pod default/a failed with exit code 42 matching FailJob rule at index 0',
    },
  ])
  const conditions = [{ type: 'DisruptionTarget', status: 'True' }]
  const evicted = plan(job, [{ ...failed, status: { ...failed.status, conditions } }])
  t.same([evicted.status.uncountedTerminatedPods, evicted.status.conditions], [{}, undefined])
  t.equal(evicted.release.length, 1, 'ignored, and its finalizer is removed')
  t.match(plan(job, [exitedWith(failed, 1)]).status.conditions, [{ reason: 'BackoffLimitExceeded' }])
  t.end()
})

t.test('successPolicy completes the Job, and the remaining pods are not counted', (t) => {
  const successPolicy = { rules: [{ succeededIndexes: '0,2', succeededCount: 1 }] }
  const job = jobOf({ completionMode: 'Indexed', successPolicy })
  const annotated = (name: string, phase: string, index: string) =>
    podAt(name, phase, { annotations: { 'batch.kubernetes.io/job-completion-index': index } })
  t.equal(plan(job, [annotated('b', 'Succeeded', '1')]).status.conditions, undefined)
  const met = plan(job, [annotated('c', 'Succeeded', '2'), annotated('a', 'Running', '0')])
  t.match(met.status.conditions, [{ type: 'SuccessCriteriaMet', reason: 'SuccessPolicy' }])
  t.match([met.terminate.length, met.status.uncountedTerminatedPods], [1, { failed: undefined }])
  t.end()
})

t.test('with backoffLimitPerIndex, indexes fail independently and replacements inherit the count', (t) => {
  const job = jobOf({
    completionMode: 'Indexed',
    backoffLimit: 100,
    backoffLimitPerIndex: 1,
    maxFailedIndexes: 1,
    parallelism: 3,
  })
  const at = (name: string, index: number, count: number) =>
    podAt(name, 'Failed', {
      annotations: {
        'batch.kubernetes.io/job-completion-index': String(index),
        'batch.kubernetes.io/job-index-failure-count': String(count),
      },
    })
  const first = plan(job, [at('a', 0, 0)], epochMs + 5000)
  t.equal(first.release.length, 0, 'it is kept until its replacement exists')
  t.same(
    first.create.map(({ index }) => index),
    [1, 2],
    'the others need not wait',
  )
  const later = plan(job, [at('a', 0, 0)], epochMs + 10_000)
  t.match(later.create[0], { index: 0, annotations: { 'batch.kubernetes.io/job-index-failure-count': '1' } })
  const lost = plan(job, [at('a', 0, 1)], epochMs + 5000)
  t.same([lost.status.failedIndexes, lost.release.length, lost.create.length], ['0', 1, 2])
  const tooMany = plan(job, [at('a', 0, 1), at('b', 1, 1)])
  t.match(tooMany.status.conditions, [{ type: 'FailureTarget', reason: 'MaxFailedIndexesExceeded' }])
  t.end()
})

t.test('with podReplacementPolicy Failed, a terminating pod is not replaced yet', (t) => {
  const terminating = [podAt('a', 'Running', { deleted: true })]
  t.equal(plan(jobOf({ parallelism: 1, podReplacementPolicy: 'Failed' }), terminating).create.length, 0)
  const soon = epochMs + 60_000
  t.equal(plan(jobOf({ parallelism: 1 }), terminating, soon).create.length, 1)
  t.end()
})

t.test('pods with a duplicate or out-of-range index are deleted', (t) => {
  const at = (name: string, index: number, ready: boolean) =>
    podAt(name, 'Running', {
      ready,
      annotations: { 'batch.kubernetes.io/job-completion-index': String(index) },
    })
  const pods = [at('a', 0, true), at('b', 0, false), at('c', 9, true)]
  const { discard } = plan(jobOf({ completionMode: 'Indexed', parallelism: 3 }), pods)
  t.same(discard.map(({ metadata }) => metadata.name).sort(), ['b', 'c'])
  t.end()
})

/** Runs a Job against a model with generated pod outcomes and cache delays. */
function runModel(options: { job: Job; outcomes: readonly boolean[]; stale: readonly boolean[] }) {
  let job = options.job
  let pods: Pod[] = []
  const counted = { succeeded: 0, failed: 0 }
  let nowMs = epochMs
  let created = 0
  let most = 0
  for (let step = 0; step < 400 && !isFinished(job); step += 1) {
    nowMs += 700_000
    const decision = plan(job, pods, nowMs)
    // A rejected status write has no effect, and the step is repeated.
    if (options.stale[step % options.stale.length]) continue
    job = { ...job, status: decision.status }
    const release = new Set([...decision.release, ...decision.discard].map(({ metadata }) => metadata.name))
    const end = new Set([...decision.terminate, ...decision.discard].map(({ metadata }) => metadata.name))
    pods = pods
      .map((pod) => {
        const finalizers = release.has(pod.metadata.name) ? [] : pod.metadata.finalizers
        if (end.has(pod.metadata.name) && finalizers?.length === 0) return undefined
        const metadata = { ...pod.metadata, finalizers }
        return end.has(pod.metadata.name)
          ? { ...pod, metadata: { ...metadata, deletionTimestamp: '2026-01-01T00:00:00Z' } }
          : { ...pod, metadata }
      })
      .filter(isDefined)
    for (const { index, annotations: own } of decision.create) {
      created += 1
      const annotations: Record<string, string> =
        index === undefined ? {} : { 'batch.kubernetes.io/job-completion-index': String(index), ...own }
      pods.push(podAt(`p${created}`, 'Running', { annotations }))
    }
    most = Math.max(
      most,
      pods.filter(({ status, metadata }) => status.phase === 'Running' && !metadata.deletionTimestamp).length,
    )
    const running = pods.find(({ status }) => status.phase === 'Running')
    if (running) {
      const isGood = options.outcomes[created % options.outcomes.length] ?? true
      counted[isGood ? 'succeeded' : 'failed'] += 1
      pods = pods.map((pod) =>
        pod === running ? { ...pod, status: { ...pod.status, phase: isGood ? 'Succeeded' : 'Failed' } } : pod,
      )
    }
  }
  return { job, counted, most }
}

t.test(
  'however pods end, a Job finishes, never exceeds its parallelism, and counts each pod once',
  async (t) => {
    await fc.assert(
      fc.property(
        fc.record({
          completions: fc.integer({ min: 1, max: 8 }),
          parallelism: fc.integer({ min: 1, max: 4 }),
          backoffLimit: fc.integer({ min: 0, max: 5 }),
          completionMode: fc.constantFrom('NonIndexed', 'Indexed'),
          backoffLimitPerIndex: fc.constantFrom(undefined, undefined, 0, 2),
          podReplacementPolicy: fc.constantFrom('Failed', 'TerminatingOrFailed'),
        }),
        fc.array(fc.boolean(), { minLength: 1, maxLength: 12 }),
        fc.array(fc.boolean(), { minLength: 1, maxLength: 6 }).map((stale) => [...stale, false]),
        ({ backoffLimitPerIndex, ...plain }, outcomes, stale) => {
          const isPerIndex = plain.completionMode === 'Indexed' && backoffLimitPerIndex !== undefined
          const spec = isPerIndex ? { ...plain, backoffLimit: 1000, backoffLimitPerIndex } : plain
          const { job, counted, most } = runModel({ job: jobOf(spec), outcomes, stale })
          const { succeeded = 0, failed = 0 } = job.status
          if (!isFinished(job)) throw new Error(`not finished: ${JSON.stringify(job.status)}`)
          if (most > spec.parallelism) throw new Error(`${most} ran at once`)
          const isComplete = isConditionTrue(job.status.conditions, 'Complete')
          if (isComplete && succeeded < spec.completions) throw new Error(`complete with ${succeeded}`)
          if (isPerIndex && isComplete !== (job.status.failedIndexes === '')) throw new Error('lost indexes')
          if (!isPerIndex && !isComplete && failed <= spec.backoffLimit)
            throw new Error(`failed with ${failed}`)
          if (succeeded > counted.succeeded)
            throw new Error(`${succeeded} counted of ${counted.succeeded} that succeeded`)
        },
      ),
      { numRuns: runs(300) },
    )
    t.pass('300 jobs')
  },
)
