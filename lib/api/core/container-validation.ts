/**
 * Validates containers: names, images, ports, probes and lifecycle hooks.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (validateContainers and below).
 */
import {
  checkEach,
  checkPort,
  checkText,
  checkUnique,
  collect,
  forbidFields,
  type Problems,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import {
  duplicate,
  type FieldError,
  forbiddenField,
  invalidValue,
  notSupported,
  required,
} from '../meta/field-error.ts'
import { dns1123LabelProblems, portNameProblems, portNumberProblems } from '../meta/names.ts'
import type {
  Container,
  ContainerPort,
  EphemeralContainer,
  LifecycleHandler,
  PodSpec,
  Probe,
} from '../types.ts'
import { validateEnvironment } from './environment-validation.ts'
import { validateMounts } from './mount-validation.ts'
import { validateResources } from './resource-validation.ts'

export const protocols = ['SCTP', 'TCP', 'UDP']
const pullPolicies = ['Always', 'IfNotPresent', 'Never']
const messagePolicies = ['FallbackToLogsOnError', 'File']

const schemes = ['HTTP', 'HTTPS']

function validatePorts(
  ports: readonly ContainerPort[] | undefined,
  field: string,
  { hostNetwork }: PodSpec,
): Problems {
  return collect(
    checkUnique(field, ports, 'name'),
    checkEach(field, ports, (at, { name, containerPort, hostPort = 0, protocol }) =>
      collect(
        checkText(`${at}.name`, name, portNameProblems),
        containerPort ? checkPort(`${at}.containerPort`, containerPort) : required(`${at}.containerPort`),
        hostPort !== 0 && checkPort(`${at}.hostPort`, hostPort),
        hostNetwork &&
          hostPort !== 0 &&
          hostPort !== containerPort &&
          invalidValue(`${at}.hostPort`, hostPort, 'must match `containerPort` when `hostNetwork` is true'),
        requireEnum(`${at}.protocol`, protocol, protocols),
      ),
    ),
  )
}

function validatePortReference(port: number | string | undefined, field: string): FieldError[] {
  if (typeof port === 'string') return portNameProblems(port).map((text) => invalidValue(field, port, text))
  return portNumberProblems(port ?? 0).map((text) => invalidValue(field, port ?? 0, text))
}

function validateHandler(handler: Probe | LifecycleHandler, field: string): FieldError[] {
  const problems: FieldError[] = []
  const kinds = ['exec', 'httpGet', 'tcpSocket', 'grpc', 'sleep'] as const
  const { exec, httpGet, tcpSocket } = handler
  const given = kinds.filter(
    (kind) =>
      kind in handler && Object.entries(handler).some(([key, value]) => key === kind && value !== undefined),
  )
  if (given.length === 0) problems.push(required(field, 'must specify a handler type'))
  for (const extra of given.slice(1))
    problems.push(forbiddenField(`${field}.${extra}`, 'may not specify more than 1 handler type'))
  if (exec !== undefined && (exec.command ?? []).length === 0)
    problems.push(required(`${field}.exec.command`))
  if (httpGet !== undefined) {
    if ((httpGet.path ?? '') === '') problems.push(required(`${field}.httpGet.path`))
    problems.push(...validatePortReference(httpGet.port, `${field}.httpGet.port`))
    problems.push(
      ...checkEach(`${field}.httpGet.httpHeaders`, httpGet.httpHeaders, (at, { name }) =>
        requireText(`${at}.name`, name, headerNameProblems),
      ),
    )
    if (!schemes.includes(httpGet.scheme ?? ''))
      problems.push(notSupported(`${field}.httpGet.scheme`, httpGet.scheme, schemes))
  }
  if (tcpSocket !== undefined)
    problems.push(...validatePortReference(tcpSocket.port, `${field}.tcpSocket.port`))
  if ('grpc' in handler && handler.grpc !== undefined)
    problems.push(...validatePortReference(handler.grpc.port, `${field}.grpc.port`))
  return problems
}

function validateProbe(probe: Probe | undefined, field: string, mustSucceedOnce: boolean): FieldError[] {
  if (probe === undefined) return []
  const problems = validateHandler(probe, field)
  const counts = [
    'initialDelaySeconds',
    'timeoutSeconds',
    'periodSeconds',
    'successThreshold',
    'failureThreshold',
  ] as const
  for (const name of counts) {
    if ((probe[name] ?? 0) < 0)
      problems.push(invalidValue(`${field}.${name}`, probe[name], 'must be greater than or equal to 0'))
  }
  const grace = probe.terminationGracePeriodSeconds
  if (grace !== undefined && grace <= 0)
    problems.push(invalidValue(`${field}.terminationGracePeriodSeconds`, grace, 'must be greater than 0'))
  if (mustSucceedOnce && probe.successThreshold !== 1)
    problems.push(invalidValue(`${field}.successThreshold`, probe.successThreshold, 'must be 1'))
  return problems
}

interface ContainerContext {
  readonly pod: PodSpec
  /** The error message if probes and hooks are forbidden. Undefined for long-running containers. */
  readonly probesForbidden: string | undefined
}

function validateProbes(container: Container | EphemeralContainer, at: string, pod: PodSpec): Problems {
  const { postStart, preStop } = container.lifecycle ?? {}
  return collect(
    validateProbe(container.livenessProbe, `${at}.livenessProbe`, true),
    validateProbe(container.readinessProbe, `${at}.readinessProbe`, false),
    forbidFields(
      `${at}.readinessProbe`,
      container.readinessProbe,
      ['terminationGracePeriodSeconds'],
      'must not be set for readinessProbes',
    ),
    validateProbe(container.startupProbe, `${at}.startupProbe`, true),
    postStart && hookProblems(`${at}.lifecycle.postStart`, postStart, pod),
    preStop && hookProblems(`${at}.lifecycle.preStop`, preStop, pod),
  )
}

export function validateContainer(
  container: Container | EphemeralContainer,
  at: string,
  context: ContainerContext,
): FieldError[] {
  const problems: FieldError[] = []
  const name = container.name ?? ''
  const image = container.image ?? ''
  if (name === '') problems.push(required(`${at}.name`))
  else problems.push(...dns1123LabelProblems(name).map((text) => invalidValue(`${at}.name`, name, text)))
  if (image === '') problems.push(required(`${at}.image`))
  else if (image.trim() !== image)
    problems.push(invalidValue(`${at}.image`, image, 'must not have leading or trailing whitespace'))
  if (!messagePolicies.includes(container.terminationMessagePolicy ?? '')) {
    problems.push(
      notSupported(`${at}.terminationMessagePolicy`, container.terminationMessagePolicy, messagePolicies),
    )
  }
  if (!pullPolicies.includes(container.imagePullPolicy ?? '')) {
    problems.push(notSupported(`${at}.imagePullPolicy`, container.imagePullPolicy, pullPolicies))
  }
  if (context.probesForbidden !== undefined) {
    for (const field of ['livenessProbe', 'readinessProbe', 'startupProbe', 'lifecycle'] as const) {
      if (container[field] !== undefined)
        problems.push(forbiddenField(`${at}.${field}`, context.probesForbidden))
    }
  } else problems.push(...validateProbes(container, at, context.pod))
  return [
    ...problems,
    ...validatePorts(container.ports, `${at}.ports`, context.pod),
    ...validateEnvironment(at, container),
    ...validateMounts(at, container, context.pod.volumes ?? []),
    ...resizePolicyProblems(`${at}.resizePolicy`, container.resizePolicy, context.pod),
    ...validateResources(container.resources, `${at}.resources`),
  ]
}

/** Host ports must be unique within a pod. */
export function validateHostPorts(containers: readonly Container[], field: string): FieldError[] {
  const taken = new Set<string>()
  return containers.flatMap((container, index) =>
    (container.ports ?? []).flatMap((port, portIndex) => {
      if ((port.hostPort ?? 0) === 0) return []
      const key = `${port.protocol}/${port.hostIP ?? ''}/${port.hostPort}`
      if (taken.has(key)) return [duplicate(`${field}[${index}].ports[${portIndex}].hostPort`, key)]
      taken.add(key)
      return []
    }),
  )
}

function hookProblems(
  at: string,
  hook: LifecycleHandler,
  { terminationGracePeriodSeconds: grace = 0 }: PodSpec,
): Problems {
  const seconds = hook.sleep?.seconds ?? 0
  return collect(
    validateHandler(hook, at),
    hook.sleep &&
      (seconds < 0 || seconds > grace) &&
      invalidValue(
        `${at}.sleep`,
        seconds,
        `must be non-negative and less than terminationGracePeriodSeconds (${grace})`,
      ),
  )
}

function headerNameProblems(name: string): readonly string[] {
  return /^[-A-Za-z0-9]+$/.test(name)
    ? []
    : ["a valid HTTP header must consist of alphanumeric characters or '-'"]
}

function resizePolicyProblems(field: string, policies: Container['resizePolicy'], pod: PodSpec): Problems {
  return collect(
    checkUnique(field, policies, 'resourceName'),
    checkEach(field, policies, (at, { resourceName, restartPolicy }) =>
      collect(
        requireEnum(`${at}.resourceName`, resourceName, ['cpu', 'memory']),
        requireEnum(`${at}.restartPolicy`, restartPolicy, ['NotRequired', 'RestartContainer']),
        pod.restartPolicy === 'Never' &&
          restartPolicy !== 'NotRequired' &&
          invalidValue(at, restartPolicy, "must be 'NotRequired' when `restartPolicy` is 'Never'"),
      ),
    ),
  )
}
