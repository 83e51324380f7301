/**
 * The HorizontalPodAutoscaler controller. Every 15 seconds it reads each target's scale and metrics, and
 * rescales it. The history is kept in memory, so a new leader starts from the current scale.
 * Source: Kubernetes pkg/controller/podautoscaler/horizontal.go.
 */
import { horizontalPodAutoscalers } from '../../lib/api/autoscaling/horizontal-pod-autoscaler.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import type { Resource } from '../../lib/api/kind.ts'
import { deepEqual, trusted } from '../../lib/api/meta/json.ts'
import { matchesLabels, parseLabelSelector, SelectorError } from '../../lib/api/meta/selector.ts'
import type { HorizontalPodAutoscaler, Named, Pod } from '../../lib/api/persisted.ts'
import type { HorizontalPodAutoscalerStatus, MetricSpec, Scale } from '../../lib/api/types.ts'
import { keyOf, splitKey } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext, ReconcileResult } from '../framework/controller.ts'
import { ignoreNotFound, catchRejection } from '../framework/errors.ts'
import { ignoreChanges } from '../framework/reads.ts'
import { findResource } from '../framework/resource-lookup.ts'
import { emptyHistory, type Reason, type ScaleHistory, withScaleEvent } from './behavior.ts'
import {
  type MetricsScope,
  readExternalMetric,
  readObjectMetric,
  readPodsMetric,
  readResourceMetric,
} from './metrics.ts'
import { type AutoscalerPlan, needsMetrics, planAutoscaler, withScale, withStatusCondition } from './plan.ts'
import type { Reading } from './proposal.ts'

const syncPeriodMs = 15_000
const component = 'horizontal-pod-autoscaler'

/**
 * The selector of each HPA's target, by the HPA's key. The selectors show whether two HPAs control the same
 * pods.
 */
type Selectors = Map<string, string>

const noHistory = (): { history?: ScaleHistory } => ({})

export const horizontalPodAutoscalerController: ControllerDefinition = {
  name: 'horizontal-pod-autoscaler-controller',
  start: (setup) => {
    const selectors: Selectors = new Map()
    setup.watch(podResource)
    setup.reconcileEach(horizontalPodAutoscalers, {
      name: 'horizontalpodautoscaler',
      // Only a change of the spec wakes an HPA early, because each reconcile adds a recommendation.
      only: ({ spec }) => spec,
      reconcile: (context, autoscaler) => reconcile({ context, selectors, autoscaler }),
    })
  },
}

/** The inputs of one reconcile. */
interface SyncContext {
  readonly context: ReconcileContext
  readonly selectors: Selectors
  readonly autoscaler: HorizontalPodAutoscaler
}

async function reconcile(syncContext: SyncContext): Promise<ReconcileResult> {
  const { context, autoscaler } = syncContext
  const status = await follow(syncContext)
  if (!deepEqual(status, autoscaler.status)) {
    const written = context.updateStatus(horizontalPodAutoscalers, { ...autoscaler, status })
    const refusal = await catchRejection(ignoreNotFound(written))
    if (refusal)
      context.recorder(component).event(autoscaler, 'Warning', 'FailedUpdateStatus', messageOf(refusal))
  }
  return { requeueAfterMs: syncPeriodMs }
}

/** Rescales the target if necessary and returns the status. Failures become conditions and events. */
async function follow(syncContext: SyncContext): Promise<HorizontalPodAutoscalerStatus> {
  const { context, selectors, autoscaler } = syncContext
  const target = await readTarget(syncContext)
  if ('failure' in target) return withoutScale(syncContext, target.failure)
  const { scale } = target
  const size = { specReplicas: scale.spec?.replicas ?? 0, statusReplicas: scale.status?.replicas ?? 0 }
  const selector = scale.status?.selector ?? ''
  const first = { ...emptyHistory, recommendations: [{ atMs: context.nowMs(), replicas: size.specReplicas }] }
  const memory = context.memory(noHistory)
  const history = (memory.history ??= first)
  selectors.set(keyOf(autoscaler), selector)
  let pods: readonly Pod[] = []
  let readings: readonly Reading[] = []
  if (needsMetrics(autoscaler, size)) {
    const selected = selectPods(syncContext, selector)
    if ('reason' in selected) return withoutPods(syncContext, scale, selected)
    pods = selected.pods
    const { namespace } = autoscaler.metadata
    const scope = { client: context.client, namespace, selector }
    readings = await Promise.all(autoscaler.spec.metrics.map((metric) => readMetric(scope, metric)))
    context.signal.throwIfAborted()
  }
  const plan = planAutoscaler({ autoscaler, scale: size, pods, readings, history, nowMs: context.nowMs() })

  const recorder = context.recorder(component)
  for (const { type, reason, message } of plan.events) recorder.event(autoscaler, type, reason, message)
  memory.history = plan.history
  return plan.rescale ? rescale(context, autoscaler, target, { plan, rescale: plan.rescale }) : plan.status
}

interface Target {
  readonly resource: Resource
  readonly scale: Named<Scale>
}

async function readTarget({
  context,
  autoscaler,
}: SyncContext): Promise<Target | { readonly failure: string }> {
  const reference = autoscaler.spec.scaleTargetRef
  try {
    const resource = await findResource(context.client, reference)
    if (!resource)
      return { failure: `no matches for kind "${reference.kind}" in "${reference.apiVersion ?? 'v1'}"` }
    const scales = context.client.resource(resource, autoscaler.metadata.namespace)
    return {
      resource,
      scale: trusted<Named<Scale>>(await scales.getSubresource(reference.name, 'scale')),
    }
  } catch (error) {
    if (context.signal.aborted) throw error
    return { failure: messageOf(error) }
  }
}

/** Reports that the target's scale cannot be read. */
function withoutScale({ context, autoscaler }: SyncContext, cause: string): HorizontalPodAutoscalerStatus {
  const reason = 'FailedGetScale'
  context.recorder(component).event(autoscaler, 'Warning', reason, cause)
  const message = `the HPA controller was unable to get the target's current scale: ${cause}`
  const { status } = autoscaler
  return withStatusCondition(status, 'AbleToScale', { isTrue: false, reason, message }, context.nowMs())
}

/** Reports that the target's selector is unusable. */
function withoutPods(
  { context, autoscaler }: SyncContext,
  scale: Scale,
  { reason, message }: Reason,
): HorizontalPodAutoscalerStatus {
  const specificReason = scale.status?.selector ? reason : 'SelectorRequired'
  for (const each of [specificReason, 'FailedComputeMetricsReplicas'])
    context.recorder(component).event(autoscaler, 'Warning', each, message)
  const status = {
    ...withScale(autoscaler, scale.spec?.replicas ?? 0, context.nowMs()),
    currentMetrics: undefined,
  }
  return withStatusCondition(status, 'ScalingActive', { isTrue: false, reason, message }, context.nowMs())
}

/** Selects the target's pods. Fails if the selector is invalid or overlaps with another HPA's. */
function selectPods(
  { context, selectors, autoscaler }: SyncContext,
  text: string,
): { readonly pods: readonly Pod[] } | { readonly reason: string; readonly message: string } {
  if (text === '')
    return { reason: 'InvalidSelector', message: "the HPA target's scale is missing a selector" }
  const { namespace } = autoscaler.metadata
  try {
    const selector = parseLabelSelector(text)
    const isSelected = ({ metadata }: Pod): boolean => matchesLabels(selector, metadata.labels)
    const pods = context.read(podResource).only(ignoreChanges).list(namespace, isSelected)
    const key = keyOf(autoscaler)
    const others = [...selectors].filter(([other, otherText]) => {
      const { namespace: otherNamespace, name } = splitKey(other)
      if (!context.read(horizontalPodAutoscalers).only(ignoreChanges).get(otherNamespace, name))
        selectors.delete(other)
      if (other === key || !selectors.get(other) || otherNamespace !== namespace) return false
      const theirs = parseLabelSelector(otherText)
      return pods.some(({ metadata }) => matchesLabels(theirs, metadata.labels))
    })
    if (others.length === 0) return { pods }
    const keys = [key, ...others.map(([other]) => other)].sort().join(' ')
    const message = `pods by selector ${text} are controlled by multiple HPAs: [${keys}]`
    return { reason: 'AmbiguousSelector', message }
  } catch (error) {
    if (!(error instanceof SelectorError)) throw error
    const message = `couldn't convert selector into a corresponding internal selector object: ${error.message}`
    return { reason: 'InvalidSelector', message }
  }
}

async function readMetric(scope: MetricsScope, metric: MetricSpec): Promise<Reading> {
  const { resource, containerResource, pods, object, external } = metric
  try {
    if (resource) return podsReading(await readResourceMetric(scope, { resource: resource.name }))
    if (containerResource) {
      const { name, container } = containerResource
      return podsReading(await readResourceMetric(scope, { resource: name, container }))
    }
    if (pods) return podsReading(await readPodsMetric(scope, pods.metric))
    if (object) {
      return { type: 'value', milli: await readObjectMetric(scope, object.metric, object.describedObject) }
    }
    if (external) return { type: 'value', milli: await readExternalMetric(scope, external.metric) }
    return { type: 'error', message: `unknown metric source type "${metric.type}"` }
  } catch (error) {
    return { type: 'error', message: messageOf(error) }
  }
}

function podsReading(readings: Awaited<ReturnType<typeof readResourceMetric>>): Reading {
  return { type: 'pods', readings }
}

/** Updates the scale and returns the resulting status. */
async function rescale(
  context: ReconcileContext,
  autoscaler: HorizontalPodAutoscaler,
  { resource, scale }: Target,
  { plan, rescale: wanted }: { plan: AutoscalerPlan; rescale: { replicas: number; reason: string } },
): Promise<HorizontalPodAutoscalerStatus> {
  const { replicas, reason } = wanted
  const nowMs = context.nowMs()
  const recorder = context.recorder(component)
  const size = `New size: ${replicas}; reason: ${reason}`
  const from = scale.spec?.replicas ?? 0
  try {
    const next = { ...scale, spec: { ...scale.spec, replicas } }
    await context.updateSubresource(resource, 'scale', next)
  } catch (error) {
    if (context.signal.aborted) throw error
    recorder.event(autoscaler, 'Warning', 'FailedRescale', `${size}; error: ${messageOf(error)}`)
    const message = `the HPA controller was unable to update the target scale: ${messageOf(error)}`
    const failed = { isTrue: false, reason: 'FailedUpdateScale', message }
    const status = { ...plan.status, desiredReplicas: autoscaler.status.desiredReplicas ?? 0 }
    return withStatusCondition(status, 'AbleToScale', failed, nowMs)
  }
  recorder.event(autoscaler, 'Normal', 'SuccessfulRescale', size)
  const { behavior } = autoscaler.spec
  context.memory(noHistory).history = withScaleEvent(plan.history, { from, to: replicas, nowMs }, behavior)
  const message = `the HPA controller was able to update the target scale to ${replicas}`
  const done = { isTrue: true, reason: 'SucceededRescale', message }
  const status = { ...plan.status, lastScaleTime: context.now() }
  return withStatusCondition(status, 'AbleToScale', done, nowMs)
}
