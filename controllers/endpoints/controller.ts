/**
 * The Endpoints and EndpointSlice controllers. They watch the same Services and pods, and differ in what they
 * write.
 */
import { endpoints } from '../../lib/api/core/endpoints.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods as podResource } from '../../lib/api/core/pod.ts'
import { services } from '../../lib/api/core/service.ts'
import { endpointSlices } from '../../lib/api/discovery/endpoint-slice.ts'
import { serviceNameLabel } from '../../lib/api/meta/labels.ts'
import type { EndpointSlice, Node, Pod, Service } from '../../lib/api/persisted.ts'
import { keyOf, objectKey, splitKey } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { ControllerDefinition, ReconcileContext } from '../framework/controller.ts'
import { catchRejection, throwIfFailed } from '../framework/errors.ts'
import { applySlicePlan } from './apply-slices.ts'
import { isProvisionedHere, planEndpoints } from './endpoints-plan.ts'
import { isStranded, managedBy, type ObservedService, planSlices } from './slice-plan.ts'
import { managedByLabel, type SlicePlan } from './slices.ts'
import { nextTriggerTime, withTriggerTime } from './trigger-times.ts'
import { zoneCapacityOf, isTopologyAware, zoneLabel } from './zone-hints.ts'

const serviceIndex = 'service-name'
const sliceComponent = 'endpoint-slice-controller'

export const endpointSliceController: ControllerDefinition = {
  name: 'endpointslice-controller',
  start: (setup) => {
    setup.watch(podResource)
    setup.watch(nodes)
    setup.watch(endpointSlices).addIndex(serviceIndex, ownService)
    // The garbage collector deletes the slices of a deleted Service.
    setup.reconcileEach(services, { name: 'endpointslice', when: isManaged, reconcile: reconcileSlices })
  },
}

export const endpointsController: ControllerDefinition = {
  name: 'endpoints-controller',
  start: (setup) => {
    setup.watch(podResource)
    // Endpoints that a user created are not a source of keys, so they are deleted only when their Service is.
    const sources = [setup.keysOf(services), setup.keysOf(endpoints, { when: isProvisionedHere })]
    setup.reconcileKeys({ name: 'endpoints', sources, reconcile: reconcileEndpoints })
  },
}

/** The key of the Service whose slice this controller manages. */
function ownService({ metadata }: EndpointSlice): readonly string[] {
  const name = metadata.labels?.[serviceNameLabel]
  const isOwn = name !== undefined && metadata.labels?.[managedByLabel] === managedBy
  return isOwn ? [objectKey(metadata.namespace, name)] : []
}

/** Whether the Service has a selector and is not an ExternalName. */
function isManaged({ spec }: Service): boolean {
  return spec.type !== 'ExternalName' && Object.keys(spec.selector ?? {}).length > 0
}

function backendsOf(context: ReconcileContext, { metadata, spec }: Service): readonly Pod[] {
  const wanted = Object.entries(spec.selector ?? {})
  const isSelected = (pod: Pod): boolean =>
    wanted.every(([key, value]) => pod.metadata.labels?.[key] === value)
  return context.read(podResource).list(metadata.namespace, isSelected)
}

/**
 * The only part of a Node that slices depend on. The Node's status reports must not cause a reconcile of
 * every Service.
 */
const zoneOf = ({ metadata }: Node): string => metadata.labels?.[zoneLabel] ?? ''

async function reconcileSlices(context: ReconcileContext, service: Service): Promise<void> {
  const key = keyOf(service)
  const zones = context.read(nodes).only(zoneOf)
  const observed: ObservedService = {
    service,
    pods: backendsOf(context, service),
    slices: context.read(endpointSlices).byIndex(serviceIndex, key),
    node: (name) => zones.get(undefined, name),
    nodes: () => context.read(nodes).only(zoneCapacityOf).list(),
  }
  const planned = planSlices(observed)

  const time = nextTriggerTime(context, service, observed.pods)
  const dated = (slices: SlicePlan['create']) => slices.map((slice) => withTriggerTime(slice, time))
  const plan = { ...planned, create: dated(planned.create), update: dated(planned.update) }
  const refusal = await catchRejection(applySlicePlan(context, plan))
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
  if (stranded) warn(`skipping Pod ${stranded.metadata.name}: Node ${stranded.spec.nodeName} Not Found`)
}

function reportHints(context: ReconcileContext, { service, slices }: ObservedService, plan: SlicePlan): void {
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

async function reconcileEndpoints(context: ReconcileContext, key: string): Promise<void> {
  const { namespace, name } = splitKey(key)
  const existing = context.read(endpoints).get(namespace, name)
  const service = context.read(services).get(namespace, name)
  // Endpoints have no owner reference, so this controller deletes them with their Service.
  if (!service && existing) await context.delete(endpoints, existing)
  if (!service || !isManaged(service)) return
  const pods = backendsOf(context, service)
  const time = nextTriggerTime(context, service, pods)
  const planned = planEndpoints(service, pods, existing)
  if (!planned) return
  const wanted = withTriggerTime(planned, time)
  const refusal = await catchRejection(context.publish(endpoints, wanted))
  if (!refusal) return
  const [reason, action] = existing
    ? ['FailedToUpdateEndpoint', 'update endpoint']
    : ['FailedToCreateEndpoint', 'create endpoint for service']
  context
    .recorder('endpoint-controller')
    .event(wanted, 'Warning', reason, `Failed to ${action} ${key}: ${messageOf(refusal)}`)
  throw refusal
}
