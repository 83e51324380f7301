/**
 * Ingress (networking.k8s.io/v1): HTTP routes from outside to Services.
 *
 * Source: kubernetes pkg/apis/networking/validation/validation.go, printers.go (printIngress).
 */
import type { Features } from '../features.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import {
  checkEach,
  checkEnum,
  checkPort,
  checkText,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { parseIpAddress } from '../meta/ip-address.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { validateBalancerStatus } from '../meta/status-validation.ts'
import {
  dns1035LabelProblems,
  dns1123LabelProblems,
  dns1123SubdomainProblems,
  portNameProblems,
  wildcardProblems,
} from '../meta/names.ts'
import type { HTTPIngressPath, Ingress, IngressBackend, IngressRule, IngressTLS } from '../types.ts'
import { typedReferenceProblems } from './reference-validation.ts'

const pathTypes = ['Exact', 'ImplementationSpecific', 'Prefix']

function validateBackend(backend: IngressBackend | undefined, at: string, features: Features): FieldErrors {
  const { service, resource } = backend ?? {}
  if (service && resource) return [invalidValue(at, '', 'cannot set both resource and service backends')]
  if (resource) return typedReferenceProblems(resource, `${at}.resource`)
  if (!service) return [invalidValue(at, '', 'resource or service backend is required')]
  const { name = '', number = 0 } = service.port ?? {}
  const nameRule = features.gates.RelaxedServiceNameValidation ? dns1123LabelProblems : dns1035LabelProblems
  return collect(
    requireText(`${at}.service.name`, service.name, nameRule),
    name !== '' && number !== 0 && invalidValue(at, '', 'cannot set both port name & port number'),
    name === '' && number === 0 && required(at, 'port name or number is required'),
    name === '' && number !== 0 && checkPort(`${at}.service.port.number`, number),
    name !== '' && number === 0 && checkText(`${at}.service.port.name`, name, portNameProblems),
  )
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

function validatePath(
  { pathType, path = '', backend }: HTTPIngressPath,
  at: string,
  features: Features,
): FieldErrors {
  return collect(
    pathType
      ? checkEnum(`${at}.pathType`, pathType, pathTypes)
      : required(`${at}.pathType`, 'pathType must be specified'),
    pathTypes.includes(pathType) &&
      checkText(`${at}.path`, path, (text) => pathProblems(text, pathType !== 'ImplementationSpecific')),
    validateBackend(backend, `${at}.backend`, features),
  )
}

/** A wildcard is allowed only as the first label. */
function hostProblems(host: string): readonly string[] {
  return host.includes('*') ? wildcardProblems(host) : dns1123SubdomainProblems(host)
}

function validateTls(at: string, { hosts, secretName }: IngressTLS): FieldErrors {
  return collect(
    checkEach(`${at}.hosts`, hosts, (field, host) => checkText(field, host, hostProblems)),
    checkText(`${at}.secretName`, secretName || undefined, dns1123SubdomainProblems),
  )
}

function validateRule({ host = '', http }: IngressRule, at: string, features: Features): FieldErrors {
  return collect(
    parseIpAddress(host) && invalidValue(`${at}.host`, host, 'must be a DNS name, not an IP address'),
    checkText(`${at}.host`, host || undefined, hostProblems),
    http && !http.paths?.length && required(`${at}.http.paths`),
    checkEach(`${at}.http.paths`, http?.paths, (field, path) => validatePath(path, field, features)),
  )
}

function validate({ spec = {} }: Ingress, features: Features): FieldErrors {
  return collect(
    spec.defaultBackend
      ? validateBackend(spec.defaultBackend, 'spec.defaultBackend', features)
      : !spec.rules?.length &&
          invalidValue('spec', [], 'either `defaultBackend` or `rules` must be specified'),
    checkText('spec.ingressClassName', spec.ingressClassName, dns1123SubdomainProblems),
    checkEach('spec.rules', spec.rules, (at, rule) => validateRule(rule, at, features)),
    checkEach('spec.tls', spec.tls, validateTls),
  )
}

function validateCreate(ingress: Ingress): FieldErrors {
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

const columns: readonly TableColumn<Ingress>[] = [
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
