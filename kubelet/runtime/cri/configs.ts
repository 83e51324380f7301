/**
 * Builds CRI sandbox and container configs. Pure. Each has a label with the node's name, and an annotation
 * from which a restarted kubelet recovers it.
 * Source: kubelet `kuberuntime_sandbox.go`, `kuberuntime_container.go`, `security_context.go`.
 */
import { trusted } from '../../../lib/api/meta/json.ts'
import type { SandboxRequest } from '../../network/pod-network.ts'
import { maskedPaths, readonlyPaths } from '../oci/config-json.ts'
import type { ContainerResources, ContainerSpec } from '../oci-runtime.ts'
import type { ContainerConfig, CriResources, SandboxConfig, CriSecurityContext } from './messages.ts'

const recordAnnotation = 'skedia.dev/note'

/** The annotation of a container. A sandbox stores its entire request instead. */
export type ContainerAnnotation = Pick<ContainerSpec, 'id' | 'owner' | 'fallsBackToLogs'>

/** Parses the annotation of a sandbox or container that this node created. */
export function parseAnnotation<T extends ContainerAnnotation | SandboxRequest>(
  annotations: Readonly<Record<string, string>> = {},
): T {
  return trusted<T>(JSON.parse(annotations[recordAnnotation] ?? ''))
}

/** Selects this node's sandboxes and containers. The kubelet does not touch any others. */
export function nodeLabels(nodeName: string): Readonly<Record<string, string>> {
  return { 'skedia.dev/node': nodeName }
}

export function sandboxConfigOf(
  request: SandboxRequest,
  settings: {
    readonly nodeName: string
    readonly cgroupRoot: string
    readonly logDirectory: string
    readonly attempt: number
  },
): SandboxConfig {
  const { podName: name, podUid: uid, podNamespace: namespace, usesHostNetwork } = request
  const ownPids = request.sharesPids ? 'POD' : 'CONTAINER'
  return {
    metadata: { name, uid, namespace, attempt: settings.attempt },
    hostname: usesHostNetwork ? '' : request.hostname,
    logDirectory: settings.logDirectory,
    portMappings: request.hostPorts.map(({ protocol, ...port }) => ({
      ...port,
      protocol: protocol === 'udp' || protocol === 'sctp' ? protocol : 'tcp',
    })),
    labels: {
      ...nodeLabels(settings.nodeName),
      'io.kubernetes.pod.name': name,
      'io.kubernetes.pod.namespace': namespace,
      'io.kubernetes.pod.uid': uid,
    },
    annotations: { [recordAnnotation]: JSON.stringify(request) },
    linux: {
      cgroupParent: `${settings.cgroupRoot}/${request.cgroupParent}`,
      sysctls: request.sysctls,
      securityContext: {
        privileged: request.isPrivileged,
        seccomp: { type: 'RuntimeDefault' },
        namespaces: {
          network: usesHostNetwork ? 'NODE' : 'POD',
          ipc: request.usesHostIpc ? 'NODE' : 'POD',
          pid: request.usesHostPid ? 'NODE' : ownPids,
        },
      },
    },
  }
}

/** The inputs that depend on the node. */
interface ContainerFacts {
  readonly sandbox: SandboxConfig
  readonly cgroupVersion: 1 | 2
  readonly terminationFile: string
  /** The CRI id of the container whose PID namespace is joined. */
  readonly targetId: string | undefined
  /** The host path of a seccomp profile. */
  readonly seccompPathOf: (name: string) => string
}

/** @throws Error if the spec has a setting that the runtime might silently ignore */
export function containerConfigOf(spec: ContainerSpec, facts: ContainerFacts): ContainerConfig {
  const { id, owner, fallsBackToLogs, terminationMessagePath } = spec
  // The runtime provides the pod's shared memory itself, with mount flags that CRI cannot express.
  const mounts = spec.mounts.filter(({ destination, flags }) => destination !== '/dev/shm' || !flags)
  if (spec.hasStrictGroups)
    throw new Error('supplementalGroupsPolicy Strict is not passed to CRI runtimes; use Merge')
  const note: ContainerAnnotation = { id, owner, fallsBackToLogs }
  const isCovered = mounts.some(({ destination }) => destination === terminationMessagePath)
  return {
    metadata: { name: owner.containerName, attempt: owner.attempt },
    image: { image: owner.imageId, userSpecifiedImage: owner.image },
    command: spec.arguments,
    workingDir: spec.workingDirectory,
    envs: spec.environment,
    mounts: isCovered
      ? mounts
      : [...mounts, { destination: terminationMessagePath, source: facts.terminationFile }],
    devices: spec.devices,
    cdiDevices: spec.cdiDevices.map((name) => ({ name })),
    labels: { ...facts.sandbox.labels, 'io.kubernetes.container.name': owner.containerName },
    annotations: { ...spec.annotations, [recordAnnotation]: JSON.stringify(note) },
    logPath: `${owner.containerName}/${owner.attempt}.log`,
    stdin: spec.hasStdin,
    stdinOnce: spec.isStdinOnce,
    tty: spec.hasTty,
    linux: {
      resources: {
        ...criResourcesOf(spec.resources),
        hugePageLimits: spec.hugePageLimits,
        unified: facts.cgroupVersion === 2 ? { 'memory.oom.group': '1' } : {},
      },
      securityContext: securityContextOf(spec, facts),
    },
  }
}

/** A container gets no swap. */
export function criResourcesOf(resources: ContainerResources): CriResources {
  return { ...resources, memorySwapLimitBytes: resources.memoryLimitBytes }
}

function securityContextOf(
  spec: ContainerSpec,
  { sandbox, targetId, seccompPathOf }: ContainerFacts,
): CriSecurityContext {
  const { security } = spec
  const { seccomp, appArmor } = security
  const [user = '', imageGroup = ''] = spec.user.split(':')
  const group = spec.group ?? (/^\d+$/.test(imageGroup) ? Number(imageGroup) : undefined)
  const types = { 'runtime-default': 'RuntimeDefault', unconfined: 'Unconfined' } as const
  // The runtime adds CAP_ to each name, so a name with that prefix has no effect. Strip it for a drop.
  const drop = security.droppedCapabilities.map((name) => name.replace(/^CAP_/i, ''))
  return {
    capabilities: { add: security.addedCapabilities, drop },
    privileged: security.isPrivileged,
    namespaces: {
      ...sandbox.linux?.securityContext?.namespaces,
      ...(targetId === undefined ? {} : { pid: 'TARGET', targetId }),
    },
    ...(/^\d*$/.test(user) ? { runAsUser: { value: Number(user) } } : { runAsUsername: user }),
    ...(group === undefined ? {} : { runAsGroup: { value: group } }),
    supplementalGroups: spec.supplementalGroups,
    readonlyRootfs: security.hasReadOnlyRoot,
    noNewPrivs: !security.allowsPrivilegeEscalation,
    ...(security.isProcUnmasked ? {} : { maskedPaths, readonlyPaths }),
    seccomp:
      typeof seccomp === 'string'
        ? { type: types[seccomp] }
        : { type: 'Localhost', localhostRef: seccompPathOf(seccomp.file) },
    apparmor:
      typeof appArmor === 'object'
        ? { type: 'Localhost', localhostRef: appArmor.profile }
        : appArmor && { type: types[appArmor] },
  }
}
