/**
 * Validates Services.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (ValidateService, ValidateServiceUpdate).
 */
import type { Features } from '../features.ts'
import {
  checkEach,
  checkEnum,
  checkPort,
  checkText,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { duplicate, forbiddenField, invalidValue, required } from '../meta/field-error.ts'
import { ipBlockProblems } from '../meta/ip-validation.ts'
import { labelProblems } from '../meta/labels.ts'
import { dns1123LabelProblems, qualifiedNameProblems } from '../meta/names.ts'
import type { Service, ServicePort, ServiceSpec } from '../types.ts'
import { portProtocols, validatePortReference } from './container-validation.ts'
import { addressChangeProblems, addressProblems } from './service-address-validation.ts'

const types = ['ClusterIP', 'ExternalName', 'LoadBalancer', 'NodePort']
const affinities = ['ClientIP', 'None']
const trafficPolicies = ['Cluster', 'Local']
const affinitySecondsMax = 86_400

function isHeadless(spec: ServiceSpec): boolean {
  return spec.clusterIP === 'None'
}

function portProblems(port: ServicePort, at: string, needsName: boolean): FieldErrors {
  return collect(
    (needsName || Boolean(port.name)) && requireText(`${at}.name`, port.name, dns1123LabelProblems),
    checkPort(`${at}.port`, port.port ?? 0),
    requireEnum(`${at}.protocol`, port.protocol, portProtocols),
    port.targetPort !== undefined && validatePortReference(port.targetPort, `${at}.targetPort`),
    checkText(`${at}.appProtocol`, port.appProtocol, qualifiedNameProblems),
  )
}

function validatePorts(spec: ServiceSpec): FieldErrors {
  const { ports = [], type } = spec
  const seen = new Set<string>()
  const isRepeated = (key: string): boolean => seen.size === seen.add(key).size
  return collect(
    ports.length === 0 && !isHeadless(spec) && type !== 'ExternalName' && required('spec.ports'),
    checkEach('spec.ports', ports, (at, entry) => {
      const { name = '', port, protocol, nodePort = 0 } = entry
      return collect(
        portProblems(entry, at, ports.length > 1),
        name !== '' && isRepeated(`name ${name}`) && duplicate(`${at}.name`, name),
        isRepeated(`port ${protocol}/${port}`) && duplicate(at, { port, protocol }),
        nodePort !== 0 &&
          (type === 'ClusterIP' || type === 'ExternalName') &&
          forbiddenField(`${at}.nodePort`, `may not be used when \`type\` is '${type}'`),
        nodePort !== 0 &&
          isRepeated(`node port ${protocol}/${nodePort}`) &&
          duplicate(`${at}.nodePort`, nodePort),
      )
    }),
  )
}

function validateAffinity({ sessionAffinity, sessionAffinityConfig: config }: ServiceSpec): FieldErrors {
  const at = 'spec.sessionAffinityConfig'
  const seconds = config?.clientIP?.timeoutSeconds
  const text = `must be greater than 0 and less than ${affinitySecondsMax}`
  return collect(
    requireEnum('spec.sessionAffinity', sessionAffinity, affinities),
    sessionAffinity === 'None' &&
      config &&
      forbiddenField(at, 'must not be set when session affinity is None'),
    sessionAffinity === 'ClientIP' &&
      (seconds === undefined || seconds <= 0 || seconds > affinitySecondsMax) &&
      invalidValue(`${at}.clientIP.timeoutSeconds`, seconds, text),
  )
}

/** Expects a defaulted Service. */
export function validateService({ spec }: Service, { gates }: Features): FieldErrors {
  if (spec === undefined) return [required('spec.ports')]
  const newer = gates.PreferSameTrafficDistribution ? ['PreferSameNode', 'PreferSameZone'] : []
  return collect(
    validatePorts(spec),
    validateAffinity(spec),
    checkEnum('spec.type', spec.type ?? '', types),
    labelProblems(spec.selector, 'spec.selector'),
    addressProblems(spec),
    externalTrafficProblems(spec),
    balancerProblems(spec),
    checkEnum('spec.internalTrafficPolicy', spec.internalTrafficPolicy, trafficPolicies),
    checkEnum('spec.trafficDistribution', spec.trafficDistribution, ['PreferClose', ...newer]),
  )
}

/** Fields that clients depend on are immutable for as long as the Service's type uses them. */
export function validateServiceUpdate(next: Service, previous: Service): FieldErrors {
  const after = next.spec ?? {}
  const before = previous.spec ?? {}
  const isBalanced = after.type === 'LoadBalancer' && before.type === 'LoadBalancer'
  const keepsHealthPort = needsHealthPort(after) && needsHealthPort(before)
  const wanted = after.healthCheckNodePort || 0
  const known = before.healthCheckNodePort || 0
  return collect(
    addressChangeProblems(next, previous),
    isBalanced &&
      after.loadBalancerClass !== before.loadBalancerClass &&
      invalidValue('spec.loadBalancerClass', after.loadBalancerClass, 'may not change once set'),
    keepsHealthPort &&
      wanted !== 0 &&
      wanted !== known &&
      forbiddenField('spec.healthCheckNodePort', 'field is immutable'),
  )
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

function externalTrafficProblems(spec: ServiceSpec): FieldErrors {
  const { externalTrafficPolicy: policy, healthCheckNodePort: port = 0 } = spec
  const policyField = 'spec.externalTrafficPolicy'
  const portField = 'spec.healthCheckNodePort'
  const text = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
  return collect(
    policy === undefined || isReachable(spec)
      ? checkEnum(policyField, policy, trafficPolicies)
      : invalidValue(policyField, policy, 'may only be set for externally-accessible services'),
    port !== 0 && (needsHealthPort(spec) ? checkPort(portField, port) : invalidValue(portField, port, text)),
  )
}

/** Validates fields that apply only to type LoadBalancer. */
function balancerProblems(spec: ServiceSpec): FieldErrors {
  const { loadBalancerSourceRanges: ranges = [] } = spec
  const text = "may only be used when `type` is 'LoadBalancer'"
  const isBalanced = spec.type === 'LoadBalancer'
  return collect(
    ranges.length > 0 && !isBalanced && forbiddenField('spec.LoadBalancerSourceRanges', text),
    checkEach('spec.LoadBalancerSourceRanges', ranges, (at, range) => ipBlockProblems(at, range.trim())),
    isBalanced
      ? checkText('spec.loadBalancerClass', spec.loadBalancerClass, qualifiedNameProblems)
      : forbidFields('spec', spec, ['allocateLoadBalancerNodePorts', 'loadBalancerClass'], text),
  )
}
