/**
 * PodSpec defaulting, shared by Pod, PodTemplate and all workloads.
 *
 * Defaulting is idempotent. Defaults that apply only to Pods (requests from limits, service links) are in
 * pod.ts.
 *
 * Source: kubernetes pkg/apis/core/v1/defaults.go.
 */
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import type {
  Container,
  ContainerPort,
  EnvVar,
  EphemeralContainer,
  HTTPGetAction,
  Lifecycle,
  LifecycleHandler,
  PodSpec,
  PodTemplateSpec,
  Probe,
} from '../types.ts'
import { defaultPullPolicy } from './pull-policy.ts'
import { setVolumeDefaults } from './volume-defaults.ts'

function setHttpGetDefaults(action: HTTPGetAction): HTTPGetAction {
  return withDefaults(action, { path: '/', scheme: 'HTTP' })
}

function setProbeDefaults(probe: Probe | undefined): Probe | undefined {
  if (probe === undefined) return undefined
  const timed = withDefaults(probe, {
    timeoutSeconds: 1,
    periodSeconds: 10,
    successThreshold: 1,
    failureThreshold: 3,
  })
  return withFields(timed, {
    httpGet: probe.httpGet === undefined ? undefined : setHttpGetDefaults(probe.httpGet),
    grpc: probe.grpc === undefined ? undefined : withDefaults(probe.grpc, { service: '' }),
  })
}

function setHandlerDefaults(handler: LifecycleHandler | undefined): LifecycleHandler | undefined {
  if (handler?.httpGet === undefined) return handler
  return withFields(handler, { httpGet: setHttpGetDefaults(handler.httpGet) })
}

function setLifecycleDefaults(lifecycle: Lifecycle | undefined): Lifecycle | undefined {
  if (lifecycle === undefined) return undefined
  return withFields(lifecycle, {
    postStart: setHandlerDefaults(lifecycle.postStart),
    preStop: setHandlerDefaults(lifecycle.preStop),
  })
}

function setPortDefaults(port: ContainerPort, isHostNetwork: boolean): ContainerPort {
  return withDefaults(port, {
    protocol: 'TCP',
    ...(isHostNetwork ? { hostPort: port.containerPort } : {}),
  })
}

function setEnvDefaults(env: EnvVar): EnvVar {
  const { fieldRef, fileKeyRef } = env.valueFrom ?? {}
  if (env.valueFrom === undefined) return env
  return withFields(env, {
    valueFrom: withFields(env.valueFrom, {
      fieldRef: fieldRef && withDefaults(fieldRef, { apiVersion: 'v1' }),
      fileKeyRef: fileKeyRef && withDefaults(fileKeyRef, { optional: false }),
    }),
  })
}

function setContainerDefaults<C extends Container | EphemeralContainer>(
  container: C,
  isHostNetwork: boolean,
): C {
  const base = withDefaults<C, Container | EphemeralContainer>(container, {
    resources: {},
    terminationMessagePath: '/dev/termination-log',
    terminationMessagePolicy: 'File',
    imagePullPolicy: defaultPullPolicy(container.image),
  })
  return withFields<C, Container | EphemeralContainer>(base, {
    ports: mapList(base.ports, (port) => setPortDefaults(port, isHostNetwork)),
    env: mapList(base.env, setEnvDefaults),
    livenessProbe: setProbeDefaults(base.livenessProbe),
    readinessProbe: setProbeDefaults(base.readinessProbe),
    startupProbe: setProbeDefaults(base.startupProbe),
    lifecycle: setLifecycleDefaults(base.lifecycle),
  })
}

/** Host ports are defaulted only in pods, so that a template can turn `hostNetwork` off again. */
export function setPodSpecDefaults(spec: PodSpec, { isTemplate = false } = {}): PodSpec {
  const isHostNetwork = spec.hostNetwork === true && !isTemplate
  const account = spec.serviceAccountName ?? spec.serviceAccount
  const base = withDefaults(spec, {
    dnsPolicy: 'ClusterFirst',
    restartPolicy: 'Always',
    terminationGracePeriodSeconds: 30,
    schedulerName: 'default-scheduler',
    securityContext: {},
    serviceAccountName: account,
  })
  return withFields(base, {
    // The deprecated name mirrors the new one.
    serviceAccount: account,
    containers: mapList(base.containers, (container) => setContainerDefaults(container, isHostNetwork)) ?? [],
    initContainers: mapList(base.initContainers, (container) =>
      setContainerDefaults(container, isHostNetwork),
    ),
    ephemeralContainers: mapList(base.ephemeralContainers, (container) =>
      setContainerDefaults(container, isHostNetwork),
    ),
    volumes: mapList(base.volumes, setVolumeDefaults),
  })
}

export function setPodTemplateDefaults(template: PodTemplateSpec | undefined): PodTemplateSpec {
  const base = withDefaults<PodTemplateSpec>(template ?? {}, { metadata: {} })
  return base.spec === undefined
    ? base
    : withFields(base, { spec: setPodSpecDefaults(base.spec, { isTemplate: true }) })
}
