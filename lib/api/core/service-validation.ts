/**
 * Validates Services.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidateService, ValidateServiceUpdate).
 */
import type { Features } from '../features.ts'
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  notSupported,
  required,
} from '../meta/field-error.ts'
import { ipBlockProblems } from '../meta/ip-validation.ts'
import { labelProblems } from '../meta/labels.ts'
import {
  dns1123LabelProblems,
  portNameProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from '../meta/names.ts'
import type { Service, ServicePort, ServiceSpec } from '../types.ts'
import { protocols } from './container-validation.ts'
import { addressChangeProblems, addressProblems } from './service-address-validation.ts'

const types = ['ClusterIP', 'ExternalName', 'LoadBalancer', 'NodePort']

const affinities = ['ClientIP', 'None']
const trafficPolicies = ['Cluster', 'Local']
const affinitySecondsMax = 86_400

function isHeadless(spec: ServiceSpec): boolean {
  return spec.clusterIP === 'None'
}

function portProblems(port: ServicePort, at: string, needsName: boolean): FieldError[] {
  const problems: FieldError[] = []
  const name = port.name ?? ''
  if (name === '') {
    if (needsName) problems.push(required(`${at}.name`))
  } else problems.push(...dns1123LabelProblems(name).map((text) => invalidValue(`${at}.name`, name, text)))
  problems.push(
    ...portNumberProblems(port.port ?? 0).map((text) => invalidValue(`${at}.port`, port.port ?? 0, text)),
  )
  const protocol = port.protocol ?? ''
  if (protocol === '') problems.push(required(`${at}.protocol`))
  else if (!protocols.includes(protocol)) problems.push(notSupported(`${at}.protocol`, protocol, protocols))
  const target = port.targetPort
  if (typeof target === 'string') {
    problems.push(...portNameProblems(target).map((text) => invalidValue(`${at}.targetPort`, target, text)))
  } else if (target !== undefined) {
    problems.push(...portNumberProblems(target).map((text) => invalidValue(`${at}.targetPort`, target, text)))
  }
  const application = port.appProtocol
  if (application !== undefined) {
    problems.push(
      ...qualifiedNameProblems(application).map((text) =>
        invalidValue(`${at}.appProtocol`, application, text),
      ),
    )
  }
  return problems
}

function validatePorts(spec: ServiceSpec): FieldError[] {
  const ports = spec.ports ?? []
  const problems: FieldError[] = []
  if (ports.length === 0 && !isHeadless(spec) && spec.type !== 'ExternalName')
    problems.push(required('spec.ports'))
  const names = new Set<string>()
  const numbers = new Set<string>()
  const nodePorts = new Set<string>()
  ports.forEach((port, index) => {
    const at = `spec.ports[${index}]`
    problems.push(...portProblems(port, at, ports.length > 1))
    if ((port.name ?? '') !== '' && names.has(port.name ?? ''))
      problems.push(duplicate(`${at}.name`, port.name))
    names.add(port.name ?? '')
    const number = `${port.protocol}/${port.port}`
    if (numbers.has(number)) problems.push(duplicate(at, { port: port.port, protocol: port.protocol }))
    numbers.add(number)
    if ((port.nodePort ?? 0) === 0) return
    if (spec.type === 'ClusterIP' || spec.type === 'ExternalName') {
      problems.push(forbiddenField(`${at}.nodePort`, "may not be used when `type` is '" + spec.type + "'"))
    }
    const nodePort = `${port.protocol}/${port.nodePort}`
    if (nodePorts.has(nodePort)) problems.push(duplicate(`${at}.nodePort`, port.nodePort))
    nodePorts.add(nodePort)
  })
  return problems
}

function validateAffinity(spec: ServiceSpec): FieldError[] {
  const affinity = spec.sessionAffinity ?? ''
  if (affinity === '') return [required('spec.sessionAffinity')]
  if (!affinities.includes(affinity)) return [notSupported('spec.sessionAffinity', affinity, affinities)]
  const seconds = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds
  const field = 'spec.sessionAffinityConfig'
  if (affinity === 'None') {
    return spec.sessionAffinityConfig === undefined
      ? []
      : [forbiddenField(field, `must not be set when session affinity is None`)]
  }
  if (seconds !== undefined && seconds > 0 && seconds <= affinitySecondsMax) return []
  return [
    invalidValue(
      `${field}.clientIP.timeoutSeconds`,
      seconds,
      `must be greater than 0 and less than ${affinitySecondsMax}`,
    ),
  ]
}

function policyProblems(policy: string | undefined, field: string): FieldError[] {
  return policy === undefined || trafficPolicies.includes(policy)
    ? []
    : [notSupported(field, policy, trafficPolicies)]
}

/** Expects a defaulted Service. */
export function validateService({ spec }: Service, { gates }: Features): readonly FieldError[] {
  if (spec === undefined) return [required('spec.ports')]
  const type = spec.type ?? ''
  const distributions = [
    'PreferClose',
    ...(gates.PreferSameTrafficDistribution ? ['PreferSameNode', 'PreferSameZone'] : []),
  ]
  return [
    ...validatePorts(spec),
    ...validateAffinity(spec),
    ...(types.includes(type) ? [] : [notSupported('spec.type', type, types)]),
    ...labelProblems(spec.selector, 'spec.selector'),
    ...addressProblems(spec),
    ...externalTrafficProblems(spec),
    ...balancerProblems(spec),
    ...policyProblems(spec.internalTrafficPolicy, 'spec.internalTrafficPolicy'),
    ...(spec.trafficDistribution === undefined || distributions.includes(spec.trafficDistribution)
      ? []
      : [notSupported('spec.trafficDistribution', spec.trafficDistribution, distributions)]),
  ]
}

/** Fields that clients depend on are immutable for as long as the Service's type uses them. */
export function validateServiceUpdate(next: Service, previous: Service): readonly FieldError[] {
  const [after, before] = [next.spec ?? {}, previous.spec ?? {}]
  const problems = [...addressChangeProblems(next, previous)]
  const isBalanced = after.type === 'LoadBalancer' && before.type === 'LoadBalancer'
  if (isBalanced && after.loadBalancerClass !== before.loadBalancerClass)
    problems.push(invalidValue('spec.loadBalancerClass', after.loadBalancerClass, 'may not change once set'))
  const [wanted, known] = [after.healthCheckNodePort || 0, before.healthCheckNodePort || 0]
  if (needsHealthPort(after) && needsHealthPort(before) && wanted !== 0 && wanted !== known)
    problems.push(forbiddenField('spec.healthCheckNodePort', 'field is immutable'))
  return problems
}

function isReachable({ type, externalIPs }: ServiceSpec): boolean {
  return (
    type === 'NodePort' || type === 'LoadBalancer' || (type === 'ClusterIP' && (externalIPs ?? []).length > 0)
  )
}

/** Load balancers probe this port to find the nodes that have local endpoints. */
export function needsHealthPort({ type, externalTrafficPolicy }: ServiceSpec): boolean {
  return type === 'LoadBalancer' && externalTrafficPolicy === 'Local'
}

function externalTrafficProblems(spec: ServiceSpec): readonly FieldError[] {
  const field = 'spec.externalTrafficPolicy'
  const policy = spec.externalTrafficPolicy
  const problems =
    policy === undefined || isReachable(spec)
      ? policyProblems(policy, field)
      : [invalidValue(field, policy, 'may only be set for externally-accessible services')]
  const port = spec.healthCheckNodePort || 0
  if (port === 0) return problems
  const text = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
  const texts = needsHealthPort(spec) ? portNumberProblems(port) : [text]
  return [...problems, ...texts.map((found) => invalidValue('spec.healthCheckNodePort', port, found))]
}

/** Validates fields that apply only to type LoadBalancer. */
function balancerProblems(spec: ServiceSpec): readonly FieldError[] {
  const { loadBalancerSourceRanges: ranges = [], loadBalancerClass: name } = spec
  const text = "may only be used when `type` is 'LoadBalancer'"
  const isBalanced = spec.type === 'LoadBalancer'
  const problems: FieldError[] = []
  if (ranges.length > 0 && !isBalanced) problems.push(forbiddenField('spec.LoadBalancerSourceRanges', text))
  ranges.forEach((range, index) => {
    problems.push(...ipBlockProblems(`spec.LoadBalancerSourceRanges[${index}]`, range.trim()))
  })
  if (spec.allocateLoadBalancerNodePorts !== undefined && !isBalanced)
    problems.push(forbiddenField('spec.allocateLoadBalancerNodePorts', text))
  if (name === undefined) return problems
  if (!isBalanced) return [...problems, forbiddenField('spec.loadBalancerClass', text)]
  return [
    ...problems,
    ...qualifiedNameProblems(name).map((problem) => invalidValue('spec.loadBalancerClass', name, problem)),
  ]
}
