/**
 * Builds the runtime's ContainerSpec from a pod, a container and its image. Pure.
 * Source: kubelet `kuberuntime_container.go` generateContainerConfig, `cm/helpers_linux.go`, `qos/policy.go`.
 */
import { qosClass } from '../../lib/api/core/pod-resources.ts'
import { parseQuantity, toMilli, toWhole } from '../../lib/api/meta/quantity.ts'
import type { Container } from '../../lib/api/types.ts'
import { cleanPath } from './container-path.ts'
import { cpuPeriodUsDefault, cpuQuotaOf, cpuSharesOf, podGroupPath } from '../pods/control-groups.ts'
import { ContainerConfigError, type EnvVariable, expander } from './environment.ts'
import type { Image } from '../images/image-service.ts'
import { formatReference, parseReference } from '../images/reference.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type {
  ContainerDevice,
  ContainerKind,
  ContainerMount,
  ContainerResources,
  ContainerSecurity,
  ContainerSpec,
  ResourceTexts,
} from '../runtime/oci-runtime.ts'
import { containerSpecHash } from './spec-hash.ts'
import type { DeviceGrant } from '../devices/messages.ts'
import { hugePageLimitsOf, type HugePagePool } from '../pods/huge-pages.ts'
import { sysctlsOf } from '../pods/sandbox-request.ts'

export interface ContainerSpecInput {
  readonly id: string
  readonly pod: KubeletPod
  readonly container: Container
  readonly kind: ContainerKind
  readonly attempt: number
  readonly sandbox: PodSandbox
  readonly sharesPidsWith: ContainerSpec['sharesPidsWith']
  readonly image: Image
  readonly environment: readonly EnvVariable[]
  readonly mounts: readonly ContainerMount[]
  readonly blockDevices: readonly ContainerDevice[]
  /** Device plugin allocations. The pod's own variables and mounts take precedence. */
  readonly grants: readonly DeviceGrant[]
  readonly hugePages: readonly HugePagePool[]
  readonly hostname: string
  /** The node's memory, for the out-of-memory score of burstable pods. */
  readonly nodeMemoryBytes: number
  readonly cpuPeriodUs?: number | undefined
  readonly isSimulated?: boolean
}

/** @throws ContainerConfigError, or Error if there is no command */
export function containerSpecOf(input: ContainerSpecInput): ContainerSpec {
  const { pod, container, image, sandbox } = input
  const { metadata, spec } = pod
  const security = container.securityContext
  const podSecurity = spec.securityContext
  const runAsUser = security?.runAsUser ?? podSecurity.runAsUser
  // Kubernetes passes on the image's user without its group.
  const user = runAsUser === undefined ? image.config.user.replace(/:.*/, '') : String(runAsUser)
  if ((security?.runAsNonRoot ?? podSecurity.runAsNonRoot) === true) refuseRoot(user, runAsUser !== undefined)
  const group = security?.runAsGroup ?? podSecurity.runAsGroup
  const fsGroup = podSecurity.fsGroup
  const granted = withGrants(input)
  const imageVolumes = new Set(image.config.volumes.filter((path) => path.startsWith('/')).map(cleanPath))
  for (const { destination } of granted.mounts) imageVolumes.delete(destination)
  return {
    id: input.id,
    owner: {
      podUid: metadata.uid,
      podNamespace: metadata.namespace,
      podName: metadata.name,
      containerName: container.name,
      kind: input.kind,
      attempt: input.attempt,
      sandboxId: sandbox.id,
      specHash: containerSpecHash(container),
      image: container.image ?? '',
      imageId: image.id,
      imageName: input.isSimulated ? (container.image ?? '') : tagNameOf(image, container.image ?? ''),
      imageRef: digestNameOf(image, container.image ?? ''),
      resources: resourceTextsOf(container),
      ...(pod.spec.resources && { podLimits: pod.spec.resources.limits ?? {} }),
    },
    layers: image.layers,
    arguments: argumentsOf(container, image, input.environment),
    environment: withImageEnvironment(input),
    workingDirectory: container.workingDir || image.config.workingDirectory || '/',
    user,
    ...(group === undefined ? {} : { group }),
    supplementalGroups: [
      ...(podSecurity.supplementalGroups ?? []),
      ...(fsGroup === undefined ? [] : [fsGroup]),
    ],
    hostname: input.hostname,
    hasStrictGroups: podSecurity.supplementalGroupsPolicy === 'Strict',
    namespaces: sandbox.namespaces,
    sharesPidsWith: input.sharesPidsWith,
    ...granted,
    hugePageLimits: hugePageLimitsOf(container, input.hugePages),
    imageVolumes: [...imageVolumes],
    resources: containerResources(pod, container, input.nodeMemoryBytes, input.cpuPeriodUs),
    security: securityOf(pod, container),
    cgroupParent: podGroupPath(pod),
    hasStdin: container.stdin === true,
    isStdinOnce: container.stdinOnce === true,
    hasTty: container.tty === true,
    stopSignal: container.lifecycle?.stopSignal || image.config.stopSignal,
    terminationMessagePath: cleanPath(container.terminationMessagePath || '/dev/termination-log'),
    fallsBackToLogs: container.terminationMessagePolicy === 'FallbackToLogsOnError',
  }
}

function withGrants({
  grants,
  mounts,
  blockDevices,
}: ContainerSpecInput): Pick<ContainerSpec, 'mounts' | 'devices' | 'cdiDevices' | 'annotations'> {
  const granted = grants
    .flatMap((grant) => grant.mounts ?? [])
    .map(
      ({ containerPath = '', hostPath: source = '', readOnly }): ContainerMount => ({
        type: 'bind',
        destination: cleanPath(containerPath),
        source,
        isReadOnly: readOnly === true,
      }),
    )
    .filter((mount) => !mounts.some(({ destination }) => destination === mount.destination))
  const devices = grants
    .flatMap((grant) => grant.devices ?? [])
    .map(({ hostPath = '', containerPath = hostPath, permissions = 'rw' }) => ({
      hostPath,
      containerPath,
      permissions,
    }))
  return {
    mounts: [...mounts, ...granted],
    devices: [...blockDevices, ...devices],
    cdiDevices: grants.flatMap(({ cdiDevices = [] }) => cdiDevices.map(({ name = '' }) => name)),
    annotations: Object.fromEntries(grants.flatMap(({ annotations = {} }) => Object.entries(annotations))),
  }
}

/** Enforces runAsNonRoot, which can only be verified for a numeric user. @throws ContainerConfigError */
function refuseRoot(name: string, isOfPod: boolean): void {
  if (name === '' || Number(name) === 0) {
    throw new ContainerConfigError(
      isOfPod
        ? "container's runAsUser breaks non-root policy"
        : 'container has runAsNonRoot and image will run as root',
    )
  }
  if (!/^\d+$/.test(name)) {
    throw new ContainerConfigError(
      `container has runAsNonRoot and image has non-numeric user (${name}), cannot verify user is non-root; set runAsUser`,
    )
  }
}

/** The full form of `name` if it has a tag. For a digest, any tag of the image, or else the image's id. */
function tagNameOf(image: Image, name: string): string {
  const reference = parseReference(name)
  return reference.digest === undefined ? formatReference(reference) : (image.names[0] ?? image.id)
}

/** The image's repo digest, preferring the repository that the pod refers to. */
function digestNameOf(image: Image, name: string): string {
  const { registry, repository } = parseReference(name)
  const own = image.digests.find((digest) => digest.startsWith(`${registry}/${repository}@`))
  return own ?? image.digests[0] ?? image.id
}

function argumentsOf(
  container: Container,
  image: Image,
  environment: readonly EnvVariable[],
): readonly string[] {
  const values = new Map(environment.map(({ name, value }) => [name, value]))
  // $(VAR) is expanded only in the pod's command and args, not in the image's.
  const expanded = (words: readonly string[] | undefined) =>
    words?.length ? words.map(expander(values)) : undefined
  const command = expanded(container.command)
  // Overriding the command also drops the image's CMD.
  const rest = expanded(container.args) ?? (command === undefined ? image.config.command : [])
  // `ENTRYPOINT [""]` clears the entrypoint of a base image.
  const entrypoint = image.config.entrypoint.join() === '' ? [] : image.config.entrypoint
  const result = [...(command ?? entrypoint), ...rest]
  if (result.length === 0)
    throw new Error(
      `no command specified: image ${container.image} has neither entrypoint nor command; set command`,
    )
  return result
}

const defaultPath = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'

function withImageEnvironment(input: ContainerSpecInput): readonly EnvVariable[] {
  const { image, environment, hostname, container } = input
  const values = new Map([
    ['PATH', defaultPath],
    ['HOSTNAME', hostname],
    ...(container.tty === true ? [['TERM', 'xterm'] as const] : []),
  ])
  for (const line of image.config.environment) {
    const equals = line.indexOf('=')
    if (equals > 0) values.set(line.slice(0, equals), line.slice(equals + 1))
  }
  for (const { envs = {} } of input.grants)
    for (const [name, value] of Object.entries(envs)) values.set(name, value)
  for (const { name, value } of environment) values.set(name, value)
  return Array.from(values, ([name, value]) => ({ name, value }))
}

function milli(text: string | number | undefined): number | undefined {
  return text === undefined ? undefined : toMilli(parseQuantity(text))
}

function integerOf(text: string | number | undefined): number | undefined {
  return text === undefined ? undefined : toWhole(parseQuantity(text))
}

/** The requests and limits that are stored in the container's record. */
export function resourceTextsOf({ resources }: Container): ResourceTexts {
  const { limits, requests } = resources ?? {}
  return { ...(limits === undefined ? {} : { limits }), ...(requests === undefined ? {} : { requests }) }
}

export function containerResources(
  pod: KubeletPod,
  container: Container,
  nodeMemoryBytes: number,
  cpuPeriodUs = cpuPeriodUsDefault,
): ContainerResources {
  const { limits, requests } = container.resources ?? {}
  const ofPod = pod.spec.resources?.limits
  const cpuLimit = milli(limits?.cpu ?? ofPod?.cpu)
  const cpuRequest = milli(requests?.cpu ?? limits?.cpu) ?? 0
  const memoryLimit = integerOf(limits?.memory ?? ofPod?.memory)
  return {
    cpuShares: cpuSharesOf(cpuRequest),
    cpuPeriodUs,
    ...(cpuLimit ? { cpuQuotaUs: cpuQuotaOf(cpuLimit, cpuPeriodUs) } : {}),
    ...(memoryLimit ? { memoryLimitBytes: memoryLimit } : {}),
    oomScoreAdj: oomScoreAdjOf(pod, integerOf(requests?.memory ?? limits?.memory) ?? 0, nodeMemoryBytes),
  }
}

/** −997 for Guaranteed and 1000 for BestEffort. Burstable gets 2 to 999, lower for larger memory requests. */
export function oomScoreAdjOf(pod: KubeletPod, requestBytes: number, nodeMemoryBytes: number): number {
  if ((pod.spec.priority ?? 0) >= 2_000_000_000) return -997
  const qos = qosClass(pod)
  if (qos === 'Guaranteed') return -997
  if (qos === 'BestEffort') return 1000
  const score = 1000 - Math.floor((1000 * requestBytes) / Math.max(1, nodeMemoryBytes))
  return Math.min(999, Math.max(2, score))
}

function securityOf(pod: KubeletPod, container: Container): ContainerSecurity {
  const own = container.securityContext
  const ofPod = pod.spec.securityContext
  const profile = own?.seccompProfile ?? ofPod.seccompProfile
  const appArmor = own?.appArmorProfile ?? ofPod.appArmorProfile
  const isPrivileged = own?.privileged === true
  return {
    isPrivileged,
    addedCapabilities: own?.capabilities?.add ?? [],
    droppedCapabilities: own?.capabilities?.drop ?? [],
    allowsPrivilegeEscalation: isPrivileged || own?.allowPrivilegeEscalation !== false,
    hasReadOnlyRoot: own?.readOnlyRootFilesystem === true,
    isProcUnmasked: own?.procMount === 'Unmasked',
    seccomp:
      profile?.type === 'Localhost'
        ? { file: profile.localhostProfile ?? '' }
        : profile?.type === 'RuntimeDefault'
          ? 'runtime-default'
          : 'unconfined',
    appArmor:
      appArmor?.type === 'Localhost'
        ? { profile: appArmor.localhostProfile ?? '' }
        : appArmor?.type === 'RuntimeDefault'
          ? 'runtime-default'
          : appArmor && 'unconfined',
    sysctls: sysctlsOf(pod),
  }
}
