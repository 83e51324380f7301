/** Creates and starts a container whose image has been pulled, and records the events. */
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { Container, ObjectReference } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { containerSpecOf } from './container-spec.ts'
import { ContainerConfigError, containerEnvironment } from './environment.ts'
import { runHook } from './lifecycle-hooks.ts'
import type { PodSandbox } from '../network/pod-network.ts'
import { ephemeralContainersOf, type WaitingState } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerKind, ContainerMount, ContainerSpec } from '../runtime/oci-runtime.ts'
import { hostnameOf, hostsFile, utsHostnameOf, resolvConf } from '../volumes/pod-files.ts'
import type { PodVolumes } from '../volumes/pod-volumes.ts'
import { withoutHookSecrets } from '../runtime/fake/hook-secrets.ts'
import type { WorkerContext } from '../pods/worker-context.ts'

export interface StartRequest {
  readonly pod: KubeletPod
  readonly container: Container
  readonly kind: ContainerKind
  readonly attempt: number
  readonly sandbox: PodSandbox
  readonly volumes: PodVolumes
  /** Resolves when the pod's volumes are ready, and rejects if their setup fails. */
  readonly volumesReady: () => Promise<void>
  readonly reference: ObjectReference
  readonly signal: AbortSignal
  /** Cancels the postStart hook when the pod terminates. */
  readonly hookSignal: AbortSignal
}

export type StartResult =
  /** The container is running, or has exited with StartError. */
  | { readonly hookFailure: string | undefined }
  /** The container could not be created. */
  | { readonly waiting: WaitingState; readonly isQuick: boolean }

const holdPollMs = 50

/** The id is deterministic, so the same attempt can never be created twice. */
export function containerIdOf(context: WorkerContext, podUid: string, name: string, attempt: number): string {
  const bytes = context.platform.crypto.digest(`${podUid}/${name}/${attempt}`)
  return toHex(bytes)
}

/** Also runs the postStart hook. A failure to create the container is returned as its waiting reason. */
export async function startContainer(context: WorkerContext, request: StartRequest): Promise<StartResult> {
  const { container, reference, signal } = request
  const { events, host } = context
  try {
    await request.volumesReady()
  } catch (error) {
    if (signal.aborted) throw error
    const message = messageOf(error)
    events.eventFor(podReference(reference), 'Warning', 'FailedMount', `MountVolume.SetUp failed: ${message}`)
    return { waiting: { reason: 'ContainerCreating', message: '' }, isQuick: true }
  }
  const id = containerIdOf(context, request.pod.metadata.uid, container.name, request.attempt)
  try {
    const spec = await specFor(context, request, id)
    // Wait while an injected fault holds the pod. Nothing is awaited between the last check and `create`, so
    // a fault that begins later always finds the container that is being started.
    while (host.isPodHeld(request.pod)) {
      if (request.hookSignal.aborted)
        return { waiting: { reason: 'ContainerCreating', message: '' }, isQuick: true }
      await sleep(context.platform.clock, holdPollMs, signal)
    }
    for (const note of await context.metrics.runtime('create_container', () => host.runtime.create(spec)))
      events.eventFor(reference, 'Warning', 'LimitedByNode', note)
  } catch (error) {
    if (signal.aborted) throw error
    return failed(
      context,
      reference,
      isConfigError(error) ? 'CreateContainerConfigError' : 'CreateContainerError',
      error,
    )
  }
  events.eventFor(reference, 'Normal', 'Created', `Created container: ${container.name}`)
  try {
    await context.metrics.runtime('start_container', () => host.runtime.start(id))
  } catch (error) {
    if (signal.aborted) throw error
    events.eventFor(reference, 'Warning', 'Failed', `Error: ${messageOf(error)}`)
    return { hookFailure: undefined }
  }
  const simulated = context.isSimulated ? ' (simulated: no process runs on this node)' : ''
  events.eventFor(reference, 'Normal', 'Started', `Started container ${container.name}${simulated}`)
  return { hookFailure: await runPostStart(context, request, id) }
}

/** A referenced object is invalid, missing or temporarily unavailable. These errors use the short backoff. */
function isConfigError(error: unknown): boolean {
  return error instanceof NetworkError || error instanceof ContainerConfigError
}

function failed(
  context: WorkerContext,
  reference: ObjectReference,
  reason: string,
  error: unknown,
): StartResult {
  const message = messageOf(error)
  context.events.eventFor(reference, 'Warning', 'Failed', `Error: ${message}`)
  return { waiting: { reason, message }, isQuick: reason === 'CreateContainerConfigError' }
}

/** Turns a reference to a container into a reference to its pod. */
export function podReference(reference: ObjectReference): ObjectReference {
  return { ...reference, fieldPath: undefined }
}

async function specFor(context: WorkerContext, request: StartRequest, id: string) {
  const { pod, container, sandbox, volumes, signal } = request
  const { config, host } = context
  const image = await host.images.find(container.image ?? '')
  if (image === undefined)
    throw new ContainerConfigError(
      `image "${container.image}" was removed from this node after it was pulled`,
    )
  const objects = await volumes.fetchEnvironmentObjects(signal)
  const podIP = sandbox.ip === '' ? config.address : sandbox.ip
  const facts = context.facts(sandbox)
  const warn = (message: string): void =>
    context.events.eventFor(request.reference, 'Warning', 'MissingSecret', message)
  const resolvable = context.isSimulated
    ? withoutFileVariables(withoutHookSecrets(pod, container, objects.secret, warn))
    : container
  const environment = containerEnvironment(resolvable, {
    pod,
    facts,
    services: context.services(),
    ...objects,
    file: (volume, path) => host.volumes.readFile(pod.metadata.uid, volume, path),
  })
  const own = await volumes.mountsOf(container, environment, context.hasRecursiveReadOnly)
  return containerSpecOf({
    id,
    pod,
    container,
    kind: request.kind,
    attempt: request.attempt,
    sandbox,
    sharesPidsWith: await pidSharingOf(context, request),
    image,
    environment,
    mounts: [...own, ...(await systemMounts(context, request, podIP, own))],
    blockDevices: volumes.devicesOf(container),
    grants: [
      ...((await context.devices?.prepare(pod, container, signal)) ?? []),
      context.claims.grantOf(pod, container),
    ].map((grant) => host.resolveCdi?.(grant) ?? grant),
    hugePages: context.hugePages,
    hostname: utsHostname(pod, config),
    nodeMemoryBytes: context.nodeMemoryBytes,
    cpuPeriodUs: config.cpuPeriodUs,
    isSimulated: context.isSimulated,
  })
}

/**
 * Drops the variables with `fileKeyRef`. On a simulated node, no init container writes the files that they
 * refer to.
 */
function withoutFileVariables(container: Container): Container {
  return { ...container, env: container.env?.filter(({ valueFrom }) => !valueFrom?.fileKeyRef) }
}

/** Selects the PID namespace to join: the pod's, or that of an ephemeral container's target. */
async function pidSharingOf(
  context: WorkerContext,
  request: StartRequest,
): Promise<ContainerSpec['sharesPidsWith']> {
  const { pod, container } = request
  const { runtime } = context.host
  const podUid = pod.metadata.uid
  if (pod.spec.shareProcessNamespace === true) return 'pod'
  const target = ephemeralContainersOf(pod).find(({ name }) => name === container.name)?.targetContainerName
  if (!target) return undefined
  const records = await runtime.list(podUid)
  const found = records.find(({ containerName, state }) => containerName === target && state === 'running')
  if (found === undefined)
    throw new ContainerConfigError(`unable to find target container ${target}: it is not running`)
  return { containerId: found.id }
}

function utsHostname(pod: KubeletPod, config: WorkerContext['config']): string {
  return utsHostnameOf(pod, hostnameOf(pod, config.nodeName), config.clusterDomain ?? 'cluster.local')
}

/**
 * /etc/hosts, /etc/resolv.conf, /etc/hostname and the pod's /dev/shm, unless the pod mounts its own there.
 */
async function systemMounts(
  context: WorkerContext,
  { pod, container, reference, sandbox }: StartRequest,
  podIP: string,
  own: readonly ContainerMount[],
): Promise<readonly ContainerMount[]> {
  const { config, host } = context
  const podUid = pod.metadata.uid
  const hostname = hostnameOf(pod, config.nodeName)
  const clusterDomain = config.clusterDomain ?? 'cluster.local'
  const taken = new Set(own.map((mount) => mount.destination))
  const texts = {
    '/etc/hosts': hostsFile({ pod, podIP, hostname, clusterDomain, nodeText: host.hosts() }),
    '/etc/hostname': `${utsHostname(pod, config)}\n`,
    '/etc/resolv.conf': resolvConf({
      pod,
      clusterDns: config.clusterDns ?? [],
      clusterDomain,
      nodeText: host.resolvConf(),
      warn: (message) =>
        context.events.eventFor(podReference(reference), 'Warning', 'DNSConfigForming', message),
    }),
  }
  const mounts: ContainerMount[] = []
  for (const [destination, text] of Object.entries(texts)) {
    if (taken.has(destination)) continue
    const name = destination.slice(destination.lastIndexOf('/') + 1)
    // The hostname file and resolv.conf are written once per sandbox, so an init container's changes to them
    // persist.
    const isOfSandbox = name !== 'hosts'
    mounts.push({
      type: 'bind',
      destination,
      source: await host.volumes.writePodFile(
        podUid,
        isOfSandbox ? `${name}.${sandbox.id}` : name,
        text,
        isOfSandbox,
      ),
      isReadOnly: isOfSandbox && container.securityContext?.readOnlyRootFilesystem === true,
    })
  }
  if (!taken.has('/dev/shm')) {
    const source =
      pod.spec.hostIPC === true
        ? '/dev/shm'
        : await host.volumes.prepareDirectory({
            podUid,
            volume: '.shm',
            medium: 'memory',
            sizeLimitBytes: 64 * 1024 * 1024,
            fsGroup: undefined,
          })
    mounts.push({
      type: 'bind',
      destination: '/dev/shm',
      source,
      isReadOnly: false,
      flags: pod.spec.hostIPC ? [] : ['nosuid', 'nodev', 'noexec'],
    })
  }
  return mounts
}

/**
 * Runs the hook without a timeout. Returns its failure message, in which case the container must be killed.
 */
async function runPostStart(
  context: WorkerContext,
  request: StartRequest,
  containerId: string,
): Promise<string | undefined> {
  const handler = request.container.lifecycle?.postStart
  if (handler === undefined) return undefined
  const { container, sandbox, hookSignal, reference } = request
  const podIP = sandbox.ip === '' ? context.config.address : sandbox.ip
  try {
    await runHook(context, {
      handler,
      container,
      containerId,
      podIP,
      timeoutMs: undefined,
      signal: hookSignal,
    })
    return undefined
  } catch (error) {
    if (hookSignal.aborted) return undefined
    const message = `PostStartHook failed: ${messageOf(error)}`
    context.events.eventFor(reference, 'Warning', 'FailedPostStartHook', message)
    return message
  }
}
