import t from 'tap'
import type { ContainerStop, PodLife } from '../../../lib/trace/step-chart.ts'
import type { CallAttempt } from '../application-record.ts'
import { verdictOf } from '../verdict.ts'
import { causesOf } from './step-causes.ts'
import type { StepLimits, StepRecord, StepsRecord } from './step-record.ts'
import { type LostWrite, stepResultsOf } from './step-results.ts'
import { withStepResults } from './step-verdict.ts'

const limits: StepLimits = { lostWrites: 0, failedRequests: 0, outageMs: 10_000, stepTimeMs: 300_000 }

/** A period without any step until 3 s, and a restart until 63 s. */
function recordOf(step: Partial<StepRecord> = {}, rest: Partial<StepsRecord> = {}): StepsRecord {
  const shared = { limits, tookMs: 1_000, missing: [] }
  const baseline = { ...shared, label: 'no step', kinds: [], startMs: 0, endMs: 3_000 }
  const restart = {
    ...shared,
    label: 'restart all',
    kinds: ['restart' as const],
    startMs: 3_000,
    endMs: 63_000,
    ...step,
  }
  return {
    clients: 'http',
    endpointLagMs: 1_000,
    steps: [baseline, restart],
    pods: [],
    starved: [],
    notes: [],
    ...rest,
  }
}

/** A request every 100 ms. Those within `failing` fail. */
function requests(failing: readonly [number, number] = [0, 0], client = 'new connections'): CallAttempt[] {
  return Array.from({ length: 630 }, (_, index) => {
    const callMs = 100 * index
    const isFailed = failing[0] <= callMs && callMs < failing[1]
    const result = isFailed
      ? ({ outcome: 'failed', error: 'ECONNREFUSED' } as const)
      : ({ outcome: 'acknowledged' } as const)
    return { client, isWrite: false, callMs, returnMs: callMs + 1, hasResponse: !isFailed, ...result }
  })
}

const lossViolation = { checker: 'lost-writes', message: 'lost', atMs: 5_000, operations: [] }
const lostWrite: LostWrite = { value: '7', client: 'client', acknowledgedMs: 1_000 }

function judge(
  record: StepsRecord,
  attempts: readonly CallAttempt[],
  lost: readonly LostWrite[] = [],
): string {
  const ofData = verdictOf(lost.length > 0 ? [lossViolation] : [])
  const { result, violations } = withStepResults(ofData, stepResultsOf(record, attempts, lost))
  return [result, ...violations.map(({ checker }) => checker)].join(' ')
}

t.test('each limit allows exactly its value', async (t) => {
  const within = (own: Partial<StepLimits>) => recordOf({ limits: { ...limits, ...own } })
  t.equal(judge(recordOf(), requests()), 'held')
  t.equal(judge(within({ failedRequests: 5 }), requests([5_000, 5_500])), 'held')
  t.equal(judge(within({ failedRequests: 4 }), requests([5_000, 5_500])), 'violated failed-requests')
  t.equal(judge(within({ failedRequests: 'any', outageMs: 600 }), requests([5_000, 5_500])), 'held')
  t.equal(
    judge(within({ failedRequests: 'any', outageMs: 599 }), requests([5_000, 5_500])),
    'violated outage',
  )
  t.equal(judge(within({ lostWrites: 1 }), requests(), [lostWrite]), 'held')
  t.equal(judge(recordOf(), requests(), [lostWrite]), 'violated lost-writes')
})

t.test('an outage that never ends is measured to the last failure', async (t) => {
  const record = recordOf({ limits: { ...limits, failedRequests: 'any' } })
  t.equal(judge(record, requests([50_000, Infinity])), 'violated outage')
})

t.test(
  'the success of one client hides no outage of another, unless they are the writers of replicas',
  async (t) => {
    const step = { limits: { ...limits, failedRequests: 'any' as const } }
    const attempts = [...requests([5_000, 30_000]), ...requests([0, 0], 'other')]
    t.equal(judge(recordOf(step), attempts), 'violated outage')
    t.equal(judge(recordOf(step, { clients: 'replicas' }), attempts), 'held')
  },
)

t.test('a lost write counts for the step after which it was missing, whenever it was written', async (t) => {
  const record = recordOf({ missing: ['7'] })
  const later = { ...record.steps[1], startMs: 63_000, endMs: 64_000, missing: [] } as StepRecord
  const results = stepResultsOf({ ...record, steps: [...record.steps, later] }, requests(), [lostWrite])
  t.same(
    results.map(({ lost }) => lost.length),
    [0, 1, 0],
  )
})

t.test('starvation makes a step inconclusive, whether it passes or fails', async (t) => {
  const stalled = recordOf(
    {},
    {
      starved: [
        { startMs: 20_000, endMs: 21_000 },
        { startMs: 21_000, endMs: 22_000 },
      ],
    },
  )
  t.equal(judge(stalled, requests()), 'unknown')
  t.equal(judge(stalled, requests([5_000, 40_000])), 'unknown')
  t.equal(judge(stalled, requests(), [lostWrite]), 'unknown')
  t.equal(judge(recordOf({ stuck: 'a is Pending' }, { starved: stalled.starved }), requests()), 'unknown')
})

t.test(
  'a stall shortly before a step spoils it for a database, which may still distrust its timers',
  async (t) => {
    const starved = [{ startMs: 0, endMs: 2_500 }]
    t.equal(judge(recordOf({}, { starved, clients: 'commands' }), requests([5_000, 5_500])), 'unknown')
    t.equal(judge(recordOf({}, { starved }), requests([5_000, 5_500])), 'violated failed-requests')
  },
)

t.test('a brief starvation excuses only the failures that it overlaps', async (t) => {
  const brief = recordOf({}, { starved: [{ startMs: 20_000, endMs: 21_000 }] })
  t.equal(judge(brief, requests()), 'held')
  const starved = Array.from({ length: 6 }, (_, at) => ({
    startMs: 10_000 + 5_000 * at,
    endMs: 11_000 + 5_000 * at,
  }))
  t.equal(judge(recordOf({}, { starved }), requests()), 'unknown', 'unless it recurs')
  t.equal(judge(brief, requests([20_200, 20_600])), 'unknown')
  t.equal(judge(brief, requests([5_000, 5_500])), 'violated failed-requests')
})

t.test('a run holds only if its clients work without any step, and each step has hit a pod', async (t) => {
  t.equal(judge(recordOf(), requests([1_000, 5_000])), 'unknown')
  t.equal(judge(recordOf({ untested: 'it replaced no pod' }), requests()), 'unknown')
  t.equal(judge(recordOf(), []), 'unknown')
  t.equal(judge(recordOf({ stuck: 'a is Pending' }), requests()), 'violated stuck-step')
})

t.test('a cause is named only if the failures fall where it says', async (t) => {
  const open = { startMs: 0, service: 'web' }
  const pod = {
    createdMs: 0,
    hasReadinessProbe: true,
    hasClaim: false,
    hasPreStop: false,
    graceMs: 30_000,
    ready: [],
    primary: [],
  }
  const pods: PodLife[] = [
    {
      ...pod,
      name: 'old',
      deletedMs: 10_000,
      endpoints: [{ ...open, endMs: 10_050 }],
      containers: [{ name: 'web', signalMs: 10_020 }],
      goneMs: 11_000,
    },
    { ...pod, name: 'other', endpoints: [open], containers: [] },
    { ...pod, name: 'new', createdMs: 20_000, endpoints: [{ ...open, startMs: 21_000 }], containers: [] },
  ]
  const named = (failing: readonly [number, number]) => {
    const record = recordOf({}, { pods })
    return stepResultsOf(record, requests(failing), []).flatMap((result) =>
      causesOf(result, record).map(({ name }) => name),
    )
  }
  t.same(named([10_100, 11_000]), ['requests-after-sigterm'])
  t.same(named([22_000, 25_000]), ['ready-too-early'])
  t.same(named([40_000, 41_000]), [])
})

t.test('a step whose time is up before the SIGKILL names the pod that ignores SIGTERM', async (t) => {
  const causesWith = (...containers: ContainerStop[]): readonly string[] => {
    const pod: PodLife = {
      name: 'old',
      createdMs: 0,
      deletedMs: 3_000,
      hasReadinessProbe: true,
      hasClaim: false,
      hasPreStop: true,
      graceMs: 30_000,
      ready: [],
      endpoints: [],
      primary: [],
      containers,
    }
    const record = recordOf({ stuck: 'old is terminating', tookMs: 20_000 }, { pods: [pod] })
    return stepResultsOf(record, requests(), []).flatMap((result) =>
      causesOf(result, record).map(({ name, evidence }) => `${name}: ${evidence}`),
    )
  }
  const deaf = { name: 'db', signalMs: 8_000 }
  t.same(causesWith(deaf), [
    "sigterm-ignored: old was still running 15 s after SIGTERM, when the step's time was up.",
  ])
  t.same(causesWith({ ...deaf, exitMs: 9_000 }), [], 'not if it has exited')
  t.same(causesWith({ ...deaf, signalMs: 21_000 }), [], 'not if the signal has only just come')
  t.same(causesWith(deaf, { name: 'sidecar' }), [], 'not while a preStop hook runs')
  t.match(causesWith({ ...deaf, killedMs: 22_000 }), { length: 1, 0: /got SIGKILL/ }, 'once after a SIGKILL')
})
