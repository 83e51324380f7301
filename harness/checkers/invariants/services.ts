/**
 * The invariants of the controllers of Services. A write may list any address that was a ready backend in a
 * *recent* state (see `invariant.ts`). Once the faults have ended, Endpoints and EndpointSlices must contain
 * exactly the ready backends.
 */
import { endpoints } from '../../../lib/api/core/endpoints.ts'
import { isPodReady, isPodTerminal } from '../../../lib/api/core/pod-conditions.ts'
import { pods } from '../../../lib/api/core/pod.ts'
import { services } from '../../../lib/api/core/service.ts'
import { endpointSlices } from '../../../lib/api/discovery/endpoint-slice.ts'
import { isInBlock, parseIpAddress, parseIpBlock } from '../../../lib/api/meta/ip-address.ts'
import { matchesLabels, selectorFromLabels } from '../../../lib/api/meta/selector.ts'
import { ipAddresses } from '../../../lib/api/networking/ip-address.ts'
import { serviceCIDRs } from '../../../lib/api/networking/service-cidr.ts'
import type { Endpoints, EndpointSlice, Pod, Service, ServiceCIDR } from '../../../lib/api/persisted.ts'
import { type ApiObject, keyOf, splitKey } from '../../../lib/client/index.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import {
  firstProblem,
  type ControllerInvariant,
  isLive,
  on,
  ownedBy,
  type ReadProblem,
  removesFinalizer,
  problemIf,
  unless,
  type ComponentView,
} from './invariant.ts'

const serviceLabel = 'kubernetes.io/service-name'
const sliceManager = 'endpointslice-controller.k8s.io'
const mirrorManager = 'endpointslicemirroring-controller.k8s.io'

const readyIn = (object: Endpoints | undefined): string[] =>
  (object?.subsets ?? []).flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip))
const readyInSlice = (slice: EndpointSlice | undefined): string[] =>
  (slice?.endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready !== false)
    .flatMap(({ addresses }) => addresses)

function backendsOf(service: Service | undefined, candidates: readonly Pod[]): string[] {
  const selector = service?.spec.selector
  const selected = candidates.filter(
    ({ metadata }) => selector && matchesLabels(selectorFromLabels(selector), metadata.labels),
  )
  const isServing = (pod: Pod): boolean =>
    service?.spec.publishNotReadyAddresses ? !isPodTerminal(pod) : isLive(pod) && isPodReady(pod)
  return selected
    .filter(isServing)
    .map(({ status }) => status.podIP ?? '')
    .filter((address) => address !== '')
}

function unknownAddressProblem(added: readonly string[], allowed: readonly string[]): ReadProblem {
  const unknown = added.find((address) => !allowed.includes(address))
  return unknown && `routes to ${unknown}, which is not a ready backend`
}

function recentBackends(view: ComponentView, namespace: string | undefined, name: string): string[] {
  return view
    .states(services, namespace, name)
    .flatMap((service) => backendsOf(service, view.all(pods, namespace)))
}

function routingProblem(found: readonly string[], wanted: readonly string[]): ReadProblem {
  const left = found.toSorted().join(' ')
  const right = wanted.toSorted().join(' ')
  return unless(left === right, `routes to [${left}] instead of [${right}]`)
}

function slicedAddresses(objects: ObjectLog, { metadata }: Service, manager: string): string[] {
  const isOwn = ({ metadata: { labels } }: EndpointSlice): boolean =>
    labels?.[serviceLabel] === metadata.name && labels?.['endpointslice.kubernetes.io/managed-by'] === manager
  return objects.list(endpointSlices, metadata.namespace).filter(isOwn).flatMap(readyInSlice)
}

/** Checks the fields that Endpoints and EndpointSlices copy from the spec of their Service. */
function shapeProblem(
  { spec }: Service,
  { metadata }: ApiObject,
  ports: EndpointSlice['ports'],
): ReadProblem {
  const formatPorts = (list: typeof ports): string[] =>
    (list ?? []).map(({ name = '', port, protocol, appProtocol }) =>
      [name, port, protocol, appProtocol].join('/'),
    )
  const wanted = spec.ports?.map((each) => ({ ...each, port: Number(each.targetPort) }))
  const hasHeadlessLabel = metadata.labels?.['service.kubernetes.io/headless'] !== undefined
  const isHeadless = spec.clusterIP === 'None'
  if (hasHeadlessLabel !== isHeadless) return `has the wrong headless label on ${metadata.name}`
  return ports?.length ? routingProblem(formatPorts(ports), formatPorts(wanted)) : undefined
}

function hintProblem({ spec }: Service, slice: EndpointSlice): ReadProblem {
  const isHinted = spec.trafficDistribution === 'PreferSameNode'
  const wrong = slice.endpoints?.find(({ conditions, hints, nodeName }) => {
    const expectedHint = isHinted ? nodeName : undefined
    return conditions?.ready && hints?.forNodes?.[0]?.name !== expectedHint
  })
  return problemIf(wrong, `has the wrong hint for ${wrong?.addresses}`)
}

const servicesWithSelector = (objects: ObjectLog): Service[] =>
  objects.list(services).filter(({ spec }) => spec.selector)

export const endpointsInvariant: ControllerInvariant = {
  rule: "Endpoints exist while their Service exists, and list exactly the Service's pods. Only a ready pod is listed as ready.",
  safety: [
    on(endpoints, (change, view) => {
      const { key, after } = change
      const { namespace, name } = splitKey(key)
      if (!after) {
        const wasServiceAbsent = view.statesSince(change, services, name).includes(undefined)
        return unless(wasServiceAbsent, 'was deleted while its Service exists')
      }
      return unknownAddressProblem(readyIn(after), recentBackends(view, namespace, name))
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(servicesWithSelector(objects), (service) => {
      const found = objects.get(endpoints, keyOf(service))
      if (!found) return 'has no Endpoints'
      return (
        routingProblem(readyIn(found), backendsOf(service, objects.list(pods, service.metadata.namespace))) ??
        shapeProblem(service, found, found.subsets?.[0]?.ports)
      )
    }),
}

export const endpointSliceInvariant: ControllerInvariant = {
  rule: "A Service's EndpointSlices list exactly its pods. A pod is listed as ready only if it is ready and not terminating.",
  safety: [
    on(endpointSlices, ({ after }, view) =>
      unknownAddressProblem(
        readyInSlice(after),
        recentBackends(view, after?.metadata.namespace, after?.metadata.labels?.[serviceLabel] ?? ''),
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(servicesWithSelector(objects), (service) => {
      const slices = ownedBy(objects.list(endpointSlices), service.metadata.uid)
      // A Service without backends has an empty slice.
      if (isLive(service) && slices.length === 0) return 'has no EndpointSlice'
      return (
        routingProblem(
          slicedAddresses(objects, service, sliceManager),
          backendsOf(service, objects.list(pods, service.metadata.namespace)),
        ) ??
        firstProblem(
          slices,
          (slice) => shapeProblem(service, slice, slice.ports) ?? hintProblem(service, slice),
        )
      )
    }),
}

export const mirroringInvariant: ControllerInvariant = {
  rule: 'The EndpointSlices of a Service without a selector mirror its Endpoints.',
  safety: [
    on(endpointSlices, ({ after }, view) =>
      unknownAddressProblem(
        readyInSlice(after),
        view
          .states(endpoints, after?.metadata.namespace, after?.metadata.labels?.[serviceLabel] ?? '')
          .flatMap(readyIn),
      ),
    ),
  ],
  findPendingWork: (objects) =>
    firstProblem(
      // The apiserver itself writes the EndpointSlice of the Service `kubernetes` in `default`.
      objects.list(services).filter(({ metadata }) => metadata.namespace !== 'default'),
      (service) =>
        routingProblem(
          slicedAddresses(objects, service, mirrorManager),
          service.spec.selector ? [] : readyIn(objects.get(endpoints, keyOf(service))),
        ),
    ),
}

function isInRange({ spec }: ServiceCIDR, service: Service): boolean {
  const block = parseIpBlock(spec.cidrs?.[0] ?? '')
  const address = parseIpAddress(service.spec.clusterIP ?? '')
  return block !== undefined && address !== undefined && isInBlock(block, address)
}

export const serviceCidrInvariant: ControllerInvariant = {
  rule: 'A ServiceCIDR keeps its finalizer as long as one of its addresses is in use, and each address of a Service has an IPAddress.',
  safety: [
    on(serviceCIDRs, (change, view) => {
      const range = change.before
      if (!range || !removesFinalizer(change, 'networking.k8s.io/service-cidr-finalizer')) return undefined
      if (isLive(range)) return 'was released while in use'
      const users = view.matchingInEveryRecentState(services, undefined, (service) =>
        isInRange(range, service),
      )
      return problemIf(users.length > 0, 'was released while in use')
    }),
  ],
  findPendingWork: (objects) =>
    firstProblem(objects.list(serviceCIDRs), (range) => {
      if (isLive(range)) return undefined
      const isInUse = objects.list(services).some((service) => isInRange(range, service))
      return unless(isInUse, 'is still terminating although no Service uses it')
    }) ??
    firstProblem(objects.list(services), ({ spec }) => {
      const missing = spec.clusterIPs?.find((ip) => ip !== 'None' && !objects.get(ipAddresses, ip))
      return missing && `has no IPAddress for ${missing}`
    }),
}
