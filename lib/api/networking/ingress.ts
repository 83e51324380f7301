/**
 * Ingress (networking.k8s.io/v1): HTTP routes from outside to Services.
 *
 * Source: kubernetes pkg/apis/networking/validation/validation.go, printers.go (printIngress).
 */
import type { Features } from '../features.ts'
import type { Column } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue, notSupported, required } from '../meta/field-error.ts'
import { parseIpAddress } from '../meta/ip-address.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateBalancerStatus } from '../meta/status-validation.ts'
import {
  dns1035LabelProblems,
  dns1123LabelProblems,
  dns1123SubdomainProblems,
  portNameProblems,
  portNumberProblems,
  wildcardProblems,
} from '../meta/names.ts'
import type { HTTPIngressPath, Ingress, IngressBackend, IngressRule, IngressTLS } from '../types.ts'
import { referenceProblems } from './reference-validation.ts'

const pathTypes = ['Exact', 'ImplementationSpecific', 'Prefix']

function validateBackend(backend: IngressBackend | undefined, at: string, features: Features): FieldError[] {
  const { service, resource } = backend ?? {}
  if (service !== undefined && resource !== undefined) {
    return [invalidValue(at, '', 'cannot set both resource and service backends')]
  }
  if (resource !== undefined) return referenceProblems(resource, `${at}.resource`)
  if (service === undefined) return [invalidValue(at, '', 'resource or service backend is required')]
  const problems: FieldError[] = []
  const name = service.name ?? ''
  const { name: portName = '', number = 0 } = service.port ?? {}
  const nameRule = features.gates.RelaxedServiceNameValidation ? dns1123LabelProblems : dns1035LabelProblems
  if (name === '') problems.push(required(`${at}.service.name`))
  else problems.push(...nameRule(name).map((text) => invalidValue(`${at}.service.name`, name, text)))
  if (portName !== '' && number !== 0)
    problems.push(invalidValue(at, '', 'cannot set both port name & port number'))
  else if (portName === '' && number === 0) problems.push(required(at, 'port name or number is required'))
  else if (number !== 0)
    problems.push(
      ...portNumberProblems(number).map((text) => invalidValue(`${at}.service.port.number`, number, text)),
    )
  else
    problems.push(
      ...portNameProblems(portName).map((text) => invalidValue(`${at}.service.port.name`, portName, text)),
    )
  return problems
}

function pathProblems(text: string, isStrict: boolean): readonly string[] {
  const problems = text.startsWith('/') || (text === '' && !isStrict) ? [] : ['must be an absolute path']
  if (!isStrict) return problems
  const sequences = ['//', '/./', '/../', '%2f', '%2F'].filter((part) => text.includes(part))
  const ends = ['/..', '/.'].filter((part) => text.endsWith(part))
  return [
    ...problems,
    ...sequences.map((part) => `must not contain '${part}'`),
    ...ends.map((part) => `cannot end with '${part}'`),
  ]
}

function validatePath(path: HTTPIngressPath, at: string, features: Features): FieldError[] {
  const problems: FieldError[] = []
  const type = path.pathType ?? ''
  if (type === '') problems.push(required(`${at}.pathType`, 'pathType must be specified'))
  else if (!pathTypes.includes(type)) problems.push(notSupported(`${at}.pathType`, type, pathTypes))
  const text = path.path ?? ''
  if (pathTypes.includes(type)) {
    const found = pathProblems(text, type !== 'ImplementationSpecific')
    problems.push(...found.map((problem) => invalidValue(`${at}.path`, text, problem)))
  }
  return [...problems, ...validateBackend(path.backend, `${at}.backend`, features)]
}

/** A wildcard is allowed only as the first label. */
function hostProblems(host: string, field: string): FieldError[] {
  const texts = host.includes('*') ? wildcardProblems(host) : dns1123SubdomainProblems(host)
  return texts.map((text) => invalidValue(field, host, text))
}

function validateTls(tls: IngressTLS, at: string): readonly FieldError[] {
  const name = tls.secretName ?? ''
  const texts = name === '' ? [] : dns1123SubdomainProblems(name)
  return [
    ...(tls.hosts ?? []).flatMap((host, index) => hostProblems(host, `${at}.hosts[${index}]`)),
    ...texts.map((text) => invalidValue(`${at}.secretName`, name, text)),
  ]
}

function validateRule(rule: IngressRule, at: string, features: Features): FieldError[] {
  const host = rule.host ?? ''
  const problems = host === '' ? [] : hostProblems(host, `${at}.host`)
  if (parseIpAddress(host))
    problems.unshift(invalidValue(`${at}.host`, host, 'must be a DNS name, not an IP address'))
  if (rule.http === undefined) return problems
  const paths = rule.http.paths ?? []
  if (paths.length === 0) problems.push(required(`${at}.http.paths`))
  return [
    ...problems,
    ...paths.flatMap((path, index) => validatePath(path, `${at}.http.paths[${index}]`, features)),
  ]
}

function validate({ spec }: Ingress, features: Features): readonly FieldError[] {
  const problems: FieldError[] = []
  const rules = spec?.rules ?? []
  if (rules.length === 0 && spec?.defaultBackend === undefined) {
    problems.push(invalidValue('spec', [], 'either `defaultBackend` or `rules` must be specified'))
  }
  if (spec?.defaultBackend !== undefined)
    problems.push(...validateBackend(spec.defaultBackend, 'spec.defaultBackend', features))
  const name = spec?.ingressClassName
  if (name !== undefined)
    problems.push(
      ...dns1123SubdomainProblems(name).map((text) => invalidValue('spec.ingressClassName', name, text)),
    )
  return [
    ...problems,
    ...rules.flatMap((rule, index) => validateRule(rule, `spec.rules[${index}]`, features)),
    ...(spec?.tls ?? []).flatMap((tls, index) => validateTls(tls, `spec.tls[${index}]`)),
  ]
}

function validateCreate(ingress: Ingress): readonly FieldError[] {
  const annotation = ingress.metadata.annotations?.['kubernetes.io/ingress.class']
  const name = ingress.spec?.ingressClassName
  if (annotation === undefined || name === undefined || annotation === name) return []
  const text = 'must match `ingressClassName` when both are specified'
  return [invalidValue('annotations.kubernetes.io/ingress.class', annotation, text)]
}

function addressText({ status }: Ingress): string {
  return (status?.loadBalancer?.ingress ?? []).map((entry) => entry.ip || entry.hostname || '').join(',')
}

function hostsText({ spec }: Ingress): string {
  const hosts = (spec?.rules ?? []).map((rule) => rule.host ?? '').filter((host) => host !== '')
  return hosts.length > 3
    ? `${hosts.slice(0, 3).join(',')} + ${hosts.length - 3} more...`
    : hosts.join(',') || '*'
}

const columns: readonly Column<Ingress>[] = [
  nameColumn(),
  column(
    'Class',
    'Name of the IngressClass.',
    ({ spec, metadata }) =>
      spec?.ingressClassName ?? metadata?.annotations?.['kubernetes.io/ingress.class'] ?? none,
  ),
  column('Hosts', 'Hosts matched by the rules.', hostsText),
  column('Address', 'Addresses of the load balancer.', addressText),
  column('Ports', 'Exposed ports.', ({ spec }) => ((spec?.tls ?? []).length > 0 ? '80, 443' : '80')),
  ageColumn(),
]

export const ingresses = defineKind<Ingress>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'Ingress',
  resource: 'ingresses',
  namespaced: true,
  definition: 'io.k8s.api.networking.v1.Ingress',
  shortNames: ['ing'],
  storagePath: 'ingress',
  hasStatus: true,
  zeroStatus: { loadBalancer: {} },
  validateStatusUpdate: ({ status }) => validateBalancerStatus(status?.loadBalancer?.ingress),
  hasGeneration: true,
  validate,
  validateCreate,
  warnings: ({ metadata, spec }) =>
    metadata.annotations?.['kubernetes.io/ingress.class'] !== undefined &&
    spec?.ingressClassName === undefined
      ? [`annotation "kubernetes.io/ingress.class" is deprecated, please use 'spec.ingressClassName' instead`]
      : [],
  columns,
})
