/**
 * The Endpoints and EndpointSlice controllers. They watch the same Services and pods, and differ in what they
 * write.
 */
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { deepEqual } from '../../lib/api/meta/json.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import type { Endpoints, EndpointSlice, Pod, Service } from '../../lib/api/persisted.ts'
import { keyOf, objectKey, splitKey, type WorkQueue } from '../../lib/client/index.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import {
  afterCacheMiss,
  type Controller,
  type ControllerContext,
  type ReconcileResult,
} from '../framework/controller.ts'
import { createOnce, ignoreNotFound, refusalOf, throwIfFailed } from '../framework/errors.ts'
import { applySlicePlan } from './apply-slices.ts'
import { isProvisionedHere, planEndpoints } from './endpoints-plan.ts'
import { isStranded, managedBy, type ObservedService, planSlices } from './slice-plan.ts'
import { managedByLabel, type SlicePlan } from './slices.ts'
import { TriggerTimes, withTriggerTime } from './trigger-times.ts'
import { capacityOf, isTopologyAware, zoneLabel } from './zone-hints.ts'

const serviceIndex = 'service-name'
const sliceComponent = 'endpoint-slice-controller'

export const endpointSliceController: Controller = {
  name: 'endpointslice-controller',
  start: (context) => {
    const slices = context.informer(endpointSlices)
    slices.addIndex(serviceIndex, (slice) => {
      const name = ownService(slice)
      return name === undefined ? [] : [name]
    })
    const times = new TriggerTimes()
    const queue = context.reconciler('endpointslice', {
      reconcile: (key, signal) => reconcileSlices(context, times, key, signal),
    })
    watchBackends(context, queue)
    const enqueue = (slice: EndpointSlice) => {
      const name = ownService(slice)
      if (name !== undefined) queue.add(name)
    }
    slices.onChange({
      add: enqueue,
      update: (old, slice) => [old, slice].forEach(enqueue),
      delete: enqueue,
    })
    watchZones(context, queue)
  },
}

export const endpointsController: Controller = {
  name: 'endpoints-controller',
  start: (context) => {
    const times = new TriggerTimes()
    const queue = context.reconciler('endpoints', {
      reconcile: (key, signal) => reconcileEndpoints(context, times, key, signal),
    })
    watchBackends(context, queue)
    // Ignore Endpoints that have no Service and were not created by this controller.
    const enqueue = (object: Endpoints) => {
      if (isProvisionedHere(object) || managedService(context, keyOf(object))) queue.add(keyOf(object))
    }
    context
      .informer(endpoints)
      .onChange({ add: enqueue, update: (_, object) => enqueue(object), delete: enqueue })
  },
}

/** The key of the Service whose slice this controller manages. */
function ownService({ metadata }: EndpointSlice): string | undefined {
  const name = metadata.labels?.[serviceNameLabel]
  if (name === undefined || metadata.labels?.[managedByLabel] !== managedBy) return undefined
  return objectKey(metadata.namespace, name)
}

/** Enqueues a Service when it or a pod that it selects (or selected) changes. */
function watchBackends(context: ControllerContext, queue: WorkQueue): void {
  const all = context.informer(services)
  all.onChange({
    add: (service) => queue.add(keyOf(service)),
    update: (_, service) => queue.add(keyOf(service)),
    delete: (service) => queue.add(keyOf(service)),
  })
  const enqueue = (pod: Pod) => {
    for (const service of all.list(pod.metadata.namespace))
      if (selects(service, pod)) queue.add(keyOf(service))
  }
  context.informer(podResource).onChange({
    add: enqueue,
    update: (previous, next) => {
      if (previous.metadata.labels !== next.metadata.labels) enqueue(previous)
      enqueue(next)
    },
    delete: enqueue,
  })
}

/** Endpoints carry their node's zone, and hints depend on each zone's share of CPU. */
function watchZones(context: ControllerContext, queue: WorkQueue): void {
  const enqueue = (isSelected: (service: Service) => boolean) => {
    for (const service of context.informer(services).list())
      if (isSelected(service)) queue.add(keyOf(service))
  }
  context.informer(nodes).onChange({
    add: () => enqueue(isTopologyAware),
    update: (previous, next) => {
      if (previous.metadata.labels?.[zoneLabel] !== next.metadata.labels?.[zoneLabel]) enqueue(() => true)
      else if (!deepEqual(capacityOf(previous), capacityOf(next))) enqueue(isTopologyAware)
    },
    delete: () => enqueue(isTopologyAware),
  })
}

function selects({ spec }: Service, { metadata }: Pod): boolean {
  const wanted = Object.entries(spec?.selector ?? {})
  return wanted.length > 0 && wanted.every(([key, value]) => metadata.labels?.[key] === value)
}

/** Returns the Service if its endpoints are managed: it has a selector and is not an ExternalName. */
function managedService(context: ControllerContext, key: string): Service | undefined {
  const { namespace, name } = splitKey(key)
  const service = context.informer(services).get(namespace, name)
  if (!service || service.spec?.type === 'ExternalName') return undefined
  return Object.keys(service.spec?.selector ?? {}).length > 0 ? service : undefined
}

function backendsOf(context: ControllerContext, service: Service): readonly Pod[] {
  const pods = context.informer(podResource).list(service.metadata.namespace)
  return pods.filter((pod) => selects(service, pod))
}

async function reconcileSlices(
  context: ControllerContext,
  times: TriggerTimes,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const service = managedService(context, key)
  // The garbage collector deletes the slices of a deleted Service.
  if (!service) return times.forget(key)
  const observed: ObservedService = {
    service,
    pods: backendsOf(context, service),
    slices: context.informer(endpointSlices).byIndex(serviceIndex, key),
    node: (name) => context.informer(nodes).get(undefined, name),
    nodes: () => context.informer(nodes).list(),
  }
  const planned = planSlices(observed)
  const time = times.next(service, observed.pods)
  const dated = (slices: SlicePlan['create']) => slices.map((slice) => withTriggerTime(slice, time))
  const plan = { ...planned, create: dated(planned.create), update: dated(planned.update) }
  const refusal = await refusalOf(
    applySlicePlan(context, { namespace: service.metadata.namespace, plan, signal }),
  )
  const warn = (cause: string) =>
    context
      .recorder(sliceComponent)
      .event(
        service,
        'Warning',
        'FailedToUpdateEndpointSlices',
        `Error updating Endpoint Slices for Service ${key}: ${cause}`,
      )
  if (refusal) warn(messageOf(refusal))
  throwIfFailed(refusal)
  if (isTopologyAware(service)) reportHints(context, observed, plan)
  const stranded = observed.pods.find((pod) => isStranded(pod, observed))
  if (!stranded) return
  warn(`skipping Pod ${stranded.metadata.name}: Node ${stranded.spec?.nodeName} Not Found`)
  return afterCacheMiss
}

function reportHints(
  context: ControllerContext,
  { service, slices }: ObservedService,
  plan: SlicePlan,
): void {
  const hasHints = (list: SlicePlan['create']) =>
    list.some((slice) => slice.endpoints?.some(({ hints }) => hints))
  const written = [...plan.create, ...plan.update]
  const recorder = context.recorder(sliceComponent)
  if (hasHints(slices)) return
  if (hasHints(written))
    recorder.event(service, 'Normal', 'TopologyAwareHintsEnabled', 'Topology Aware Hints has been enabled')
  else
    recorder.event(
      service,
      'Warning',
      'TopologyAwareHintsDisabled',
      'Hints need a zone and CPU on every node, and enough ready endpoints for at least two zones',
    )
}

async function reconcileEndpoints(
  context: ControllerContext,
  times: TriggerTimes,
  key: string,
  signal: AbortSignal,
): Promise<ReconcileResult | void> {
  const { namespace, name } = splitKey(key)
  const resource = context.client.resource(endpoints, namespace)
  const existing = context.informer(endpoints).get(namespace, name)
  const service = managedService(context, key)
  if (!service) {
    times.forget(key)
    // Endpoints have no owner reference, so this controller deletes them with their Service.
    const isServiceGone = !context.informer(services).get(namespace, name)
    if (!existing || !isServiceGone) return
    const live = await ignoreNotFound(context.client.resource(services, namespace).get(name, { signal }))
    sometimes('endpoints: a live read finds a Service that the cache lacks', live !== undefined)
    if (live) return afterCacheMiss
    const preconditions = { uid: existing.metadata.uid }
    await ignoreNotFound(resource.delete(name, { preconditions, signal }))
    return
  }
  const pods = backendsOf(context, service)
  const time = times.next(service, pods)
  const planned = planEndpoints(service, pods, existing)
  if (!planned) return
  const wanted = withTriggerTime(planned, time)
  const refusal = await refusalOf(
    existing
      ? ignoreNotFound(resource.update(wanted, { signal }))
      : createOnce(resource.create(wanted, { signal })),
  )
  if (!refusal) return
  const [reason, action] = existing
    ? ['FailedToUpdateEndpoint', 'update endpoint']
    : ['FailedToCreateEndpoint', 'create endpoint for service']
  context
    .recorder('endpoint-controller')
    .event(wanted, 'Warning', reason, `Failed to ${action} ${key}: ${messageOf(refusal)}`)
  throw refusal
}
