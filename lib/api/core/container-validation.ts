/**
 * Validates containers: names, images, ports, probes and lifecycle hooks.
 *
 * Source: kubernetes pkg/apis/core/validation/validation.go (validateContainers and below).
 */
import { isDefined } from '../../platform/narrowing.ts'
import {
  checkEach,
  checkEnum,
  checkPort,
  checkBounds,
  checkText,
  checkUnique,
  collect,
  forbidFields,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { duplicate, invalidValue, required } from '../meta/field-error.ts'
import { dns1123LabelProblems, portNameProblems } from '../meta/names.ts'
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

export const portProtocols = ['SCTP', 'TCP', 'UDP']
const pullPolicies = ['Always', 'IfNotPresent', 'Never']
const messagePolicies = ['FallbackToLogsOnError', 'File']
const handlerKinds = ['exec', 'httpGet', 'tcpSocket', 'grpc', 'sleep'] as const
const probeCounts = [
  'initialDelaySeconds',
  'timeoutSeconds',
  'periodSeconds',
  'successThreshold',
  'failureThreshold',
] as const
const probesAndHooks = ['livenessProbe', 'readinessProbe', 'startupProbe', 'lifecycle'] as const

function validatePorts(
  ports: readonly ContainerPort[] | undefined,
  field: string,
  { hostNetwork }: PodSpec,
): FieldErrors {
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
        requireEnum(`${at}.protocol`, protocol, portProtocols),
      ),
    ),
  )
}

export function validatePortReference(port: number | string | undefined, field: string): FieldErrors {
  return typeof port === 'string' ? checkText(field, port, portNameProblems) : checkPort(field, port ?? 0)
}

function validateHandler(handler: Probe & LifecycleHandler, at: string): FieldErrors {
  const { exec, httpGet, tcpSocket, grpc } = handler
  const given = handlerKinds.filter((kind) => handler[kind] !== undefined)
  return collect(
    given.length === 0 && required(at, 'must specify a handler type'),
    forbidFields(at, handler, given.slice(1), 'may not specify more than 1 handler type'),
    exec && !exec.command?.length && required(`${at}.exec.command`),
    httpGet &&
      collect(
        requireText(`${at}.httpGet.path`, httpGet.path),
        validatePortReference(httpGet.port, `${at}.httpGet.port`),
        checkEach(`${at}.httpGet.httpHeaders`, httpGet.httpHeaders, (field, { name }) =>
          requireText(`${field}.name`, name, headerNameProblems),
        ),
        checkEnum(`${at}.httpGet.scheme`, httpGet.scheme ?? '', ['HTTP', 'HTTPS']),
      ),
    tcpSocket && validatePortReference(tcpSocket.port, `${at}.tcpSocket.port`),
    grpc && validatePortReference(grpc.port, `${at}.grpc.port`),
  )
}

function validateProbe(probe: Probe | undefined, at: string, mustSucceedOnce: boolean): FieldErrors {
  if (probe === undefined) return []
  const { terminationGracePeriodSeconds: grace = 1, successThreshold } = probe
  return collect(
    validateHandler(probe, at),
    probeCounts.flatMap((name) => checkBounds(`${at}.${name}`, probe[name], 0)),
    grace <= 0 && invalidValue(`${at}.terminationGracePeriodSeconds`, grace, 'must be greater than 0'),
    mustSucceedOnce &&
      successThreshold !== 1 &&
      invalidValue(`${at}.successThreshold`, successThreshold, 'must be 1'),
  )
}

interface ContainerContext {
  readonly pod: PodSpec
  /** The error message if probes and hooks are forbidden. Undefined for long-running containers. */
  readonly probesForbidden: string | undefined
}

function validateProbes(container: Container | EphemeralContainer, at: string, pod: PodSpec): FieldErrors {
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
  { pod, probesForbidden }: ContainerContext,
): FieldErrors {
  return collect(
    requireText(`${at}.name`, container.name, dns1123LabelProblems),
    requireText(`${at}.image`, container.image, (image) =>
      image.trim() === image ? [] : ['must not have leading or trailing whitespace'],
    ),
    checkEnum(`${at}.terminationMessagePolicy`, container.terminationMessagePolicy ?? '', messagePolicies),
    checkEnum(`${at}.imagePullPolicy`, container.imagePullPolicy ?? '', pullPolicies),
    probesForbidden === undefined
      ? validateProbes(container, at, pod)
      : forbidFields(at, container, probesAndHooks, probesForbidden),
    validatePorts(container.ports, `${at}.ports`, pod),
    validateEnvironment(at, container),
    validateMounts(at, container, pod.volumes ?? []),
    resizePolicyProblems(`${at}.resizePolicy`, container.resizePolicy, pod),
    validateResources(container.resources, `${at}.resources`),
  )
}

/** Host ports must be unique within a pod. */
export function validateHostPorts(containers: readonly Container[], field: string): FieldErrors {
  const taken = new Set<string>()
  return containers.flatMap((container, index) =>
    (container.ports ?? [])
      .map((port, portIndex) => {
        if ((port.hostPort ?? 0) === 0) return undefined
        const key = `${port.protocol}/${port.hostIP ?? ''}/${port.hostPort}`
        if (taken.has(key)) return duplicate(`${field}[${index}].ports[${portIndex}].hostPort`, key)
        taken.add(key)
        return undefined
      })
      .filter(isDefined),
  )
}

function hookProblems(
  at: string,
  hook: LifecycleHandler,
  { terminationGracePeriodSeconds: grace = 0 }: PodSpec,
): FieldErrors {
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

function resizePolicyProblems(field: string, policies: Container['resizePolicy'], pod: PodSpec): FieldErrors {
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
