/**
 * Service (v1): a stable address for a set of pods.
 *
 * This file has defaulting, update preparation and columns. The apiserver allocates cluster IPs and node
 * ports.
 *
 * Source: kubernetes pkg/apis/core/v1/defaults.go, pkg/registry/core/service/{strategy,storage}.
 */
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, formatLabels, nameColumn, none } from '../meta/columns.ts'
import { forbiddenField } from '../meta/field-error.ts'
import { ipBlockWarnings } from '../meta/ip-validation.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateBalancerStatus } from '../meta/status-validation.ts'
import type { Service, ServicePort, ServiceSpec } from '../types.ts'
import { validateService, validateServiceUpdate } from './service-validation.ts'

const affinitySeconds = 10_800

function isExternallyReachable(spec: ServiceSpec): boolean {
  return spec.type === 'NodePort' || spec.type === 'LoadBalancer' || (spec.externalIPs ?? []).length > 0
}

function setPortDefaults(port: ServicePort): ServicePort {
  const targetPort = port.targetPort === 0 || port.targetPort === '' ? undefined : port.targetPort
  return withDefaults(withFields(port, { targetPort }), { protocol: 'TCP', targetPort: port.port })
}

function setDefaults(service: Service): Service {
  const base = withDefaults(service.spec ?? {}, { sessionAffinity: 'None', type: 'ClusterIP' })
  const isExternalName = base.type === 'ExternalName'
  const config = base.sessionAffinityConfig
  const spec = withDefaults(base, {
    internalTrafficPolicy: isExternalName ? undefined : 'Cluster',
    externalTrafficPolicy: !isExternalName && isExternallyReachable(base) ? 'Cluster' : undefined,
    allocateLoadBalancerNodePorts: base.type === 'LoadBalancer' ? true : undefined,
  })
  return withFields(withStatusDefaults(service), {
    spec: withFields(spec, {
      ports: mapList(spec.ports, setPortDefaults),
      sessionAffinityConfig:
        base.sessionAffinity === 'ClientIP'
          ? withFields(config ?? {}, {
              clientIP: withDefaults(config?.clientIP ?? {}, { timeoutSeconds: affinitySeconds }),
            })
          : base.sessionAffinity === 'None'
            ? undefined
            : config,
    }),
  })
}

function hasClusterAddress(spec: ServiceSpec): boolean {
  return spec.type !== 'ExternalName'
}

function allocatesNodePorts({ type, allocateLoadBalancerNodePorts }: ServiceSpec): boolean {
  return type === 'NodePort' || (type === 'LoadBalancer' && allocateLoadBalancerNodePorts !== false)
}

/**
 * Keeps the node ports that an update omits. Ports are matched by name, so that a port's number can change
 * without losing its node port.
 */
function keepNodePorts(next: ServiceSpec, previous: ServiceSpec): ServiceSpec {
  if (!allocatesNodePorts(next) || !allocatesNodePorts(previous)) return next
  const known = new Map((previous.ports ?? []).map((port) => [port.name, port.nodePort]))
  const taken = new Set((next.ports ?? []).map((port) => port.nodePort))
  return withFields(next, {
    ports: mapList(next.ports, (port) => {
      const nodePort = known.get(port.name)
      return port.nodePort || taken.has(nodePort) ? port : withFields(port, { nodePort })
    }),
  })
}

/** Keeps allocated values that the update omits, like upstream's patchAllocatedValues. */
function prepareForUpdate(next: Service, previous: Service): Service {
  if (next.spec === undefined || previous.spec === undefined) return next
  if (!hasClusterAddress(next.spec) || !hasClusterAddress(previous.spec)) return next
  const { clusterIP, clusterIPs } = previous.spec
  const spec = withDefaults(next.spec, { clusterIP, clusterIPs })
  const families = withDefaults(spec, {
    ipFamilies: previous.spec.ipFamilies,
    ipFamilyPolicy: previous.spec.ipFamilyPolicy,
  })
  return withFields(next, { spec: keepNodePorts(families, previous.spec) })
}

function withoutStaleBalancer(service: Service): Service {
  if (service.spec?.type === 'LoadBalancer' || !service.status?.loadBalancer?.ingress) return service
  return { ...service, status: { ...service.status, loadBalancer: {} } }
}

function externalText({ spec, status }: Service): string {
  const own = spec?.externalIPs ?? []
  switch (spec?.type) {
    case 'ExternalName':
      return spec.externalName || none
    case 'LoadBalancer': {
      const balancer = (status?.loadBalancer?.ingress ?? []).map((entry) => entry.ip || entry.hostname || '')
      return [...balancer.filter((text) => text !== ''), ...own].join(',') || '<pending>'
    }
    default:
      return own.join(',') || none
  }
}

function portsText({ spec }: Service): string {
  const texts = (spec?.ports ?? []).map((port) => {
    const nodePort = (port.nodePort ?? 0) === 0 ? '' : `:${port.nodePort}`
    return `${port.port}${nodePort}/${port.protocol ?? 'TCP'}`
  })
  return texts.join(',') || none
}

const columns: readonly TableColumn<Service>[] = [
  nameColumn(),
  column('Type', 'How the service is exposed.', ({ spec }) => spec?.type ?? ''),
  column(
    'Cluster-IP',
    'The address inside the cluster.',
    ({ spec }) => spec?.clusterIPs?.[0] || spec?.clusterIP || none,
  ),
  column('External-IP', 'The addresses outside the cluster.', externalText),
  column('Port(s)', 'Ports, each with its node port and protocol.', portsText),
  ageColumn(),
  column('Selector', 'Label selector for the backend pods.', ({ spec }) => formatLabels(spec?.selector), {
    wide: true,
  }),
]

function withStatusDefaults(service: Service): Service {
  const given = service.status?.loadBalancer?.ingress
  const ingress = mapList(given, (entry) => (entry.ip ? withDefaults(entry, { ipMode: 'VIP' }) : entry))
  // A status always has `loadBalancer`, because that field is not a pointer in Go.
  return ingress === given && (!service.status || service.status.loadBalancer)
    ? service
    : { ...service, status: { ...service.status, loadBalancer: ingress ? { ingress } : {} } }
}

function warnings({ metadata, spec = {} }: Service, { minor }: Features): readonly string[] {
  const texts = (spec.loadBalancerSourceRanges ?? []).flatMap((range, index) =>
    ipBlockWarnings(`spec.loadBalancerSourceRanges[${index}]`, range),
  )
  const hints = 'service.kubernetes.io/topology-aware-hints'
  if (metadata.annotations?.[hints] !== undefined)
    texts.push(`annotation ${hints} is deprecated, please use service.kubernetes.io/topology-mode instead`)
  if (spec.type === 'ExternalName' && spec.externalIPs)
    texts.push('spec.externalIPs is ignored when spec.type is "ExternalName"')
  if (spec.type !== 'ExternalName' && spec.externalName)
    texts.push('spec.externalName is ignored when spec.type is not "ExternalName"')
  const isHeadless = spec.type === 'ClusterIP' && spec.clusterIP === 'None'
  const ignored = {
    loadBalancerIP: spec.loadBalancerIP,
    externalIPs: spec.externalIPs,
    SessionAffinity: spec.sessionAffinity !== 'None',
  }
  for (const [field, isSet] of Object.entries(ignored))
    if (minor >= 34 && isHeadless && isSet) texts.push(`spec.${field} is ignored for headless services`)
  if (minor >= 35 && spec.trafficDistribution === 'PreferClose')
    texts.push('spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"')
  if (minor >= 36 && spec.externalIPs && !isHeadless && spec.type !== 'ExternalName')
    texts.push('spec.externalIPs is deprecated and may no longer be implemented in some clusters')
  return texts
}

export const services = defineKind<Service>({
  group: '',
  version: 'v1',
  kind: 'Service',
  resource: 'services',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Service',
  deletionReturnsObject: true,
  createsOnUpdate: true,
  shortNames: ['svc'],
  updateWarnings: (next, _, features) => warnings(next, features),
  categories: ['all'],
  storagePath: 'services/specs',
  nameFormat: 'service',
  hasStatus: true,
  validateStatusUpdate: ({ spec, status }) =>
    spec?.type === 'LoadBalancer' || (status?.loadBalancer?.ingress ?? []).length === 0
      ? validateBalancerStatus(status?.loadBalancer?.ingress)
      : [
          forbiddenField(
            'status.loadBalancer.ingress',
            'may only be used when `spec.type` is "LoadBalancer"',
          ),
        ],
  subresources: [
    {
      name: 'proxy',
      verbs: ['create', 'delete', 'get', 'patch', 'update'],
      group: '',
      version: 'v1',
      kind: 'ServiceProxyOptions',
    },
  ],
  setDefaults,
  prepareForCreate: (service) => ({ ...service, status: { loadBalancer: {} } }),
  prepareForUpdate: (next, previous) => withoutStaleBalancer(prepareForUpdate(next, previous)),
  validate: validateService,
  validateUpdate: validateServiceUpdate,
  warnings,
  columns,
  selectableFields: {
    'spec.clusterIP': ({ spec }) => spec?.clusterIP ?? '',
    'spec.type': ({ spec }) => spec?.type ?? '',
  },
})
