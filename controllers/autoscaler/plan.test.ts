import * as fc from 'fast-check'
import t from 'tap'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { HorizontalPodAutoscaler, Pod, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { HorizontalPodAutoscalerSpec, MetricSpec } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { epochMs, testPod } from '../testing/objects.ts'
import { decideReplicas, emptyHistory, type ScaleHistory, withScaleEvent } from './behavior.ts'
import { planAutoscaler } from './plan.ts'
import { replicasByShare } from './replicas.ts'
import type { Reading } from './proposal.ts'

const nowMs = epochMs + 3_600_000
const cpu: MetricSpec = {
  type: 'Resource',
  resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } },
}

function autoscalerOf(spec: Partial<HorizontalPodAutoscalerSpec> = {}): HorizontalPodAutoscaler {
  return persisted<Unsaved<HorizontalPodAutoscaler>>({
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    metadata: persistedMeta({ name: 'web', namespace: 'default' }),
    spec: {
      minReplicas: 1,
      maxReplicas: 100,
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
      metrics: [cpu],
      ...spec,
    },
  })
}

/** A pod that requests a whole CPU and has been ready for an hour. */
function podAt(index: number, more: Partial<Parameters<typeof testPod>[0]> = {}): Pod {
  const pod = testPod({
    name: `p${index}`,
    spec: { containers: [{ name: 'c', resources: { requests: { cpu: '1' } } }] },
    ...more,
  })
  return { ...pod, status: { ...pod.status, startTime: formatApiTime(more.createdMs ?? epochMs) } }
}

const podsOf = (count: number) => Array.from({ length: count }, (_, index) => podAt(index))

/** CPU usage in millicores per pod; undefined for a pod without a metric. */
function usage(...millis: readonly (number | undefined)[]): Reading {
  const readings = millis
    .map((milli, index) =>
      milli === undefined
        ? undefined
        : ([`p${index}`, { milli: BigInt(milli), atMs: nowMs, windowMs: 30_000 }] as const),
    )
    .filter(isDefined)
  return { type: 'pods', readings: new Map(readings) }
}

function plan(
  pods: readonly Pod[],
  readings: readonly Reading[],
  options: { spec?: Partial<HorizontalPodAutoscalerSpec>; replicas?: number; history?: ScaleHistory } = {},
) {
  const { spec, replicas = pods.length, history = emptyHistory } = options
  const scale = { specReplicas: replicas, statusReplicas: replicas }
  return planAutoscaler({ autoscaler: autoscalerOf(spec), scale, pods, readings, history, nowMs })
}

const reasonOf = ({ status }: ReturnType<typeof plan>, type: string) =>
  findCondition(status.conditions, type)?.reason

t.test(
  'usage above the target scales up, below it scales down, and within the tolerance does nothing',
  (t) => {
    const up = plan(podsOf(2), [usage(900, 700)])
    t.same(up.rescale, {
      replicas: 4,
      reason: 'cpu resource utilization (percentage of request) above target',
    })
    t.match(up.status.currentMetrics, [
      { type: 'Resource', resource: { current: { averageUtilization: 80, averageValue: '800m' } } },
    ])
    t.equal(plan(podsOf(2), [usage(540, 540)]).rescale, undefined)
    const tolerant = { spec: { behavior: { scaleUp: { tolerance: '700m' } } } }
    t.equal(plan(podsOf(2), [usage(900, 700)], tolerant).rescale, undefined, 'a tolerance is a quantity')
    t.same(plan(podsOf(4), [usage(100, 100, 100, 100)]).rescale, {
      replicas: 1,
      reason: 'All metrics below target',
    })
    t.end()
  },
)

t.test('a target at zero is not scaled, and one out of bounds is clamped without reading metrics', (t) => {
  const off = plan([], [], { replicas: 0 })
  t.same([off.rescale, reasonOf(off, 'ScalingActive')], [undefined, 'ScalingDisabled'])
  t.equal(plan([], [], { replicas: 200 }).rescale?.replicas, 100)
  t.equal(plan([], [], { replicas: 1, spec: { minReplicas: 3 } }).rescale?.replicas, 3)
  t.end()
})

t.test('pods without a metric count as idle for scale-up and as busy for scale-down', (t) => {
  t.equal(plan(podsOf(3), [usage(1000, 1000, undefined)]).rescale?.replicas, 4, '2000m over 3 pods of 500m')
  t.equal(plan(podsOf(3), [usage(100, 100, undefined)]).rescale, undefined, '(100 + 100 + 1000)m is enough')
  t.end()
})

t.test('the CPU usage of starting pods does not cause a scale-up', (t) => {
  const fresh = podAt(1, { createdMs: nowMs - 20_000, ready: false })
  const found = plan([podAt(0), fresh], [usage(700, 5000)])
  t.equal(found.rescale, undefined, '700m by one pod, and the other counts as idle')
  t.equal(found.status.currentMetrics?.[0]?.resource?.current.averageUtilization, 70)
  t.end()
})

t.test('the highest recommendation wins, and an unavailable metric prevents scale-down', (t) => {
  const queue: MetricSpec = {
    type: 'External',
    external: { metric: { name: 'queue' }, target: { type: 'AverageValue', averageValue: '10' } },
  }
  const spec = { metrics: [cpu, queue] }
  const both = plan(podsOf(2), [usage(500, 500), { type: 'value', milli: 55_000n }], { spec })
  t.match(
    both.rescale,
    { replicas: 4, reason: /^external metric queue/ },
    'six are recommended, four are allowed',
  )
  t.equal(reasonOf(both, 'ScalingLimited'), 'ScaleUpLimit')
  const unknown: Reading = { type: 'error', message: 'no adapter' }
  const idle = plan(podsOf(2), [usage(10, 10), unknown], { spec })
  t.equal(idle.rescale, undefined)
  t.equal(reasonOf(idle, 'ScalingActive'), 'FailedGetExternalMetric')
  t.same(
    idle.events.map(({ reason }) => reason),
    ['FailedGetExternalMetric', 'FailedComputeMetricsReplicas'],
  )
  t.equal(plan(podsOf(2), [usage(1000, 1000), unknown], { spec }).rescale?.replicas, 4)
  t.end()
})

t.test('Object, Pods and ContainerResource metrics and value targets are supported', (t) => {
  const pods = podsOf(2)
  const wanted = (metric: MetricSpec, reading: Reading) =>
    plan(pods, [reading], { spec: { metrics: [metric] } }).rescale?.replicas
  const describedObject = { apiVersion: 'networking.k8s.io/v1', kind: 'Ingress', name: 'i' }
  const metric = { name: 'requests' }
  const object = { describedObject, metric, target: { type: 'Value', value: '100' } }
  t.equal(wanted({ type: 'Object', object }, { type: 'value', milli: 150_000n }), 3)
  const average = { type: 'AverageValue', averageValue: '200m' }
  t.equal(wanted({ type: 'Pods', pods: { metric, target: average } }, usage(300, 300)), 3)
  const containerResource = { name: 'cpu', container: 'c', target: average }
  t.equal(wanted({ type: 'ContainerResource', containerResource }, usage(300, 300)), 3)
  t.end()
})

t.test('utilization requires requests, and the condition names the container that lacks them', (t) => {
  const found = plan([testPod({ name: 'p0' })], [usage(100)])
  t.match(findCondition(found.status.conditions, 'ScalingActive'), {
    status: 'False',
    reason: 'FailedGetResourceMetric',
    message: /missing request for cpu in container c of Pod p0$/,
  })
  t.end()
})

const request = (proposedReplicas: number, currentReplicas: number, more = {}) => ({
  behavior: undefined,
  proposedReplicas,
  currentReplicas,
  minReplicas: 1,
  maxReplicas: 100,
  nowMs,
  ...more,
})

t.test('scale-down waits for the five-minute stabilization window', (t) => {
  const history = { ...emptyHistory, recommendations: [{ atMs: nowMs - 299_000, replicas: 8 }] }
  const held = decideReplicas(request(2, 10), history)
  t.same([held.replicas, held.stabilized.reason], [8, 'ScaleDownStabilized'])
  t.equal(decideReplicas(request(2, 10, { nowMs: nowMs + 2000 }), history).replicas, 2)
  t.end()
})

t.test('policies limit the change per period, including earlier changes in that period', (t) => {
  const behavior = {
    scaleUp: {
      selectPolicy: 'Max',
      stabilizationWindowSeconds: 0,
      policies: [{ type: 'Pods', value: 4, periodSeconds: 60 }],
    },
    scaleDown: { selectPolicy: 'Disabled', stabilizationWindowSeconds: 0, policies: [] },
  }
  const first = decideReplicas(request(50, 10, { behavior }), emptyHistory)
  t.same([first.replicas, first.limit.reason], [14, 'ScaleUpLimit'])
  const history = withScaleEvent(first.history, { from: 10, to: 14, nowMs }, behavior)
  t.equal(decideReplicas(request(50, 14, { behavior, nowMs: nowMs + 30_000 }), history).replicas, 14)
  t.equal(decideReplicas(request(50, 14, { behavior, nowMs: nowMs + 61_000 }), history).replicas, 18)
  t.equal(decideReplicas(request(1, 14, { behavior }), emptyHistory).replicas, 14, 'down is disabled')
  t.end()
})

t.test('the scale stays within bounds and never moves away from the recommendation', async (t) => {
  const size = fc.integer({ min: 1, max: 60 })
  const policy = fc.record({
    type: fc.constantFrom('Pods', 'Percent'),
    value: fc.integer({ min: 1, max: 200 }),
    periodSeconds: fc.integer({ min: 1, max: 120 }),
  })
  const rules = fc.record({
    selectPolicy: fc.constantFrom('Max', 'Min', 'Disabled'),
    stabilizationWindowSeconds: fc.integer({ min: 0, max: 100 }),
    policies: fc.array(policy, { minLength: 1, maxLength: 3 }),
  })
  const behaviors = fc.option(fc.record({ scaleUp: rules, scaleDown: rules }), { nil: undefined })
  await t.resolves(
    fc.assert(
      fc.property(fc.array(size, { minLength: 1, maxLength: 30 }), behaviors, (recommendations, behavior) => {
        let current = 10
        let history = emptyHistory
        for (const [index, proposedReplicas] of recommendations.entries()) {
          const at = nowMs + index * 15_000
          const bounds = { behavior, nowMs: at, minReplicas: 2, maxReplicas: 40 }
          const found = decideReplicas(request(proposedReplicas, current, bounds), history)
          if (found.replicas < 2 || found.replicas > 40) throw new Error(`out of bounds: ${found.replicas}`)
          const isUp = found.replicas > current
          if (
            isUp &&
            proposedReplicas <= current &&
            !history.recommendations.some(({ replicas }) => replicas > current)
          )
            throw new Error('scaled up without a recommendation')
          history = withScaleEvent(found.history, { from: current, to: found.replicas, nowMs: at }, behavior)
          current = found.replicas
        }
      }),
      { numRuns: runs(200) },
    ),
  )
})

t.test('within the tolerance, the surge of a rollout does not become the new size', (t) => {
  const scaled = { pods: [], currentReplicas: 10, tolerance: { up: 0.1, down: 0.1 }, nowMs: 0 }
  t.equal(replicasByShare(scaled, { milli: 100_000n, targetMilli: 10_000n, statusReplicas: 11 }).replicas, 10)
  t.end()
})
