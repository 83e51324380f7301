/**
 * Mounts CSI volumes in the order that the specification requires, and unmounts them in reverse:
 *
 *   attach (by the controllers) ─► NodeStage (once per node) ─► NodePublish (once per pod)
 *
 * Each mount is recorded on disk first, so that the kubelet can undo it after a crash or restart. Operations
 * on one volume are serialized.
 *
 * Source: kubelet `volume/csi` (csi_attacher.go, csi_mounter.go).
 */
import { secrets } from '../../lib/api/core/secret.ts'
import { type CsiCall, isControllerMethod } from '../../lib/api/storage/csi-calls.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import { attachmentNameOf, uniqueVolumeName, volumeCapabilityOf } from '../../lib/api/storage/csi-volumes.ts'
import { volumeAttachments } from '../../lib/api/storage/volume-attachment.ts'
import { badRequest, isNotFound, notFound } from '../../lib/api/meta/status.ts'
import type {
  CSIDriverSpec,
  CSIPersistentVolumeSource,
  PersistentVolumeSpec,
  SecretReference,
} from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { grpcCodes } from '../../lib/platform/grpc.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import type { KubeletPlatform } from '../platform.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { requestPodToken } from '../volumes/pod-token.ts'
import { VolumeSetupError } from '../volumes/volume-content.ts'
import { RpcError } from '../rpc/socket-rpc.ts'
import type { CsiHost, Publication } from './csi-host.ts'
import type { CsiRegistry, RegisteredDriver } from './csi-registry.ts'

export interface CsiVolumesOptions {
  readonly client: ComponentClient
  readonly nodeName: string
  readonly host: CsiHost
  readonly registry: CsiRegistry
  readonly platform: Pick<KubeletPlatform, 'clock' | 'crypto' | 'log'>
  readonly tasks: TaskGroup
}

/** A volume to be mounted for a pod. */
export interface CsiMount {
  readonly pod: KubeletPod
  /** The volume's name in the pod. */
  readonly volume: string
  /** The PersistentVolume's name, or the volume's name if it is inline. */
  readonly specName: string
  readonly spec: PersistentVolumeSpec
  readonly csi: CSIPersistentVolumeSource
  readonly isEphemeral: boolean
  readonly isReadOnly: boolean
}

const unstageRetryMs = 2000

type TextMap = Readonly<Record<string, string>>

export class CsiVolumes {
  readonly #options: CsiVolumesOptions
  /** Mounts made by this process. Recorded ones may have been lost in a reboot. */
  readonly #mounted = new Set<string>()
  /** The target paths of the volumes whose NodeUnstage has failed and will be retried. */
  readonly #unstaging = new Set<string>()
  /** The tail of each volume's operation queue. */
  readonly #queues = new Map<string, Promise<unknown>>()

  constructor(options: CsiVolumesOptions) {
    this.#options = options
  }

  /** The mounted attachable volumes, for the Node's `status.volumesInUse`. */
  inUse(): readonly string[] {
    const attached = this.#options.host.publications().filter(({ isAttached }) => isAttached)
    return [...new Set(attached.map(uniqueVolumeName))].sort()
  }

  /** The pods that have a volume published, or not yet unstaged. */
  listPods(): readonly string[] {
    return this.#options.host.publications().map(({ podUid }) => podUid)
  }

  /** Returns the host path. Idempotent. @throws VolumeError, RpcError, ApiError, NetworkError */
  mount(mount: CsiMount, signal: AbortSignal): Promise<string> {
    return this.#serialized(mount.csi, () => this.#mount(mount, signal))
  }

  /** Forwards a controller's call to a driver's controller service. @throws ApiError; RpcError */
  async call({ driver: name, method, request }: CsiCall, signal: AbortSignal): Promise<unknown> {
    const found = this.#options.registry.get(name)
    if (found === undefined) throw notFound(csiDrivers, name)
    if (!isControllerMethod(method)) throw badRequest(`the CSI method ${method} cannot be called remotely`)
    try {
      return await found.driver.call(method, request, signal)
    } catch (error) {
      // Many node plugins do not implement the controller service. Report 404, because the driver on another
      // node may implement it.
      if (error instanceof RpcError && error.code === grpcCodes.unimplemented)
        throw notFound(csiDrivers, name)
      throw error
    }
  }

  /**
   * Expands the filesystem. Returns the new size, or 0 if the driver does not report one.
   * @throws VolumeError, RpcError
   */
  expand(mount: CsiMount, sizeBytes: number, signal: AbortSignal): Promise<number> {
    const { csi, pod, volume } = mount
    return this.#serialized(csi, async () => {
      const { driver, capabilities } = this.#driver(csi.driver)
      if (!capabilities.has('EXPAND_VOLUME')) return 0
      const known = this.#options.host
        .publications()
        .find((one) => one.podUid === pod.metadata.uid && one.volume === volume)
      const request = {
        volumeId: csi.volumeHandle,
        volumePath: driver.toDriverPath(known?.target ?? ''),
        stagingTargetPath: driver.toDriverPath(known?.staging ?? ''),
        capacityRange: { requiredBytes: sizeBytes },
        secrets: await this.#secret(csi.nodeExpandSecretRef, signal),
        volumeCapability: volumeCapabilityOf({ ...mount.spec, fsType: csi.fsType }),
      }
      const response = await driver.call<{ capacityBytes?: number }>('NodeExpandVolume', request, signal)
      return response.capacityBytes ?? 0
    })
  }

  /** Whether fsGroup applies to the volume, according to the driver's fsGroupPolicy. */
  async supportsFsGroup({ csi, spec }: CsiMount, signal: AbortSignal): Promise<boolean> {
    if (spec.volumeMode === 'Block') return false
    const { fsGroupPolicy } = await this.#featuresOf(csi.driver, signal)
    if (fsGroupPolicy === 'File' || fsGroupPolicy === 'None') return fsGroupPolicy === 'File'
    return (csi.fsType ?? '') !== '' && spec.accessModes?.join() === 'ReadWriteOnce'
  }

  /** Unpublishes and unstages a pod's volumes. Idempotent. @throws VolumeError, RpcError */
  async release(podUid: string): Promise<void> {
    const own = this.#options.host.publications().filter((one) => one.podUid === podUid)
    for (const publication of own) await this.#serialized(publication, () => this.#unmount(publication))
  }

  async #serialized<T>(
    { driver, volumeHandle }: { readonly driver: string; readonly volumeHandle: string },
    work: () => Promise<T>,
  ): Promise<T> {
    const key = `${driver}^${volumeHandle}`
    const turn = (this.#queues.get(key) ?? Promise.resolve()).then(work, work)
    this.#queues.set(key, turn)
    try {
      return await turn
    } finally {
      if (this.#queues.get(key) === turn) this.#queues.delete(key)
    }
  }

  #driver(name: string): RegisteredDriver {
    const found = this.#options.registry.get(name)
    if (found === undefined)
      throw new VolumeSetupError(`driver name ${name} not found in the list of registered CSI drivers`)
    return found
  }

  async #mount(mount: CsiMount, signal: AbortSignal): Promise<string> {
    const { host } = this.#options
    const { csi, pod, volume, specName } = mount
    const { driver, capabilities } = this.#driver(csi.driver)
    const podUid = pod.metadata.uid
    const known = host.publications().find((one) => one.podUid === podUid && one.volume === volume)
    if (known !== undefined && this.#mounted.has(known.target)) return known.target
    const features = await this.#featuresOf(csi.driver, signal)
    const mode = mount.isEphemeral ? 'Ephemeral' : 'Persistent'
    if (!(features.volumeLifecycleModes ?? ['Persistent']).includes(mode))
      throw new VolumeSetupError(
        `volume mode "${mode}" not supported by driver ${csi.driver}: its CSIDriver must name it in volumeLifecycleModes`,
      )
    const isAttached = !mount.isEphemeral && features.attachRequired !== false
    const publishContext = isAttached ? await this.#attachment(mount, signal) : {}
    const isStaged = !mount.isEphemeral && capabilities.has('STAGE_UNSTAGE_VOLUME')
    const publication: Publication = known ?? {
      podUid,
      volume,
      driver: csi.driver,
      volumeHandle: csi.volumeHandle,
      target: `${host.rootDir}/pods/${podUid}/volumes/kubernetes.io~csi/${specName}/mount`,
      staging: isStaged ? this.#stagingOf(csi) : '',
      isAttached,
    }
    if (known === undefined) host.save(publication)
    const request = {
      volumeId: csi.volumeHandle,
      publishContext,
      volumeCapability: volumeCapabilityOf({ ...mount.spec, fsType: csi.fsType }),
      volumeContext: { ...csi.volumeAttributes, ...podContext(mount, features) },
    }
    const stagingTargetPath = driver.toDriverPath(publication.staging)
    if (isStaged) {
      host.makeDirectory(publication.staging)
      const staging = { secrets: await this.#secret(csi.nodeStageSecretRef, signal), stagingTargetPath }
      await driver.call('NodeStageVolume', { ...request, ...staging }, signal)
    }
    host.makeDirectory(parentOf(publication.target))
    const tokens = await this.#tokens(pod, features, signal)
    const areSecret = features.serviceAccountTokenInSecrets === true
    const publish = {
      secrets: { ...(await this.#secret(csi.nodePublishSecretRef, signal)), ...(areSecret && tokens) },
      stagingTargetPath,
      targetPath: driver.toDriverPath(publication.target),
      readonly: mount.isReadOnly,
      volumeContext: { ...request.volumeContext, ...(!areSecret && tokens) },
    }
    await driver.call('NodePublishVolume', { ...request, ...publish }, signal)
    if (features.requiresRepublish !== true) this.#mounted.add(publication.target)
    return publication.target
  }

  async #unmount(publication: Publication): Promise<void> {
    const { host } = this.#options
    const { driver } = this.#driver(publication.driver)
    const { volumeHandle: volumeId, target } = publication
    await driver.call('NodeUnpublishVolume', { volumeId, targetPath: driver.toDriverPath(target) })
    this.#mounted.delete(target)
    await host.removeDirectory(target)
    // A failed NodeUnstage does not block the pod's deletion. The mount record stays, and keeps the volume
    // attached, until a retry succeeds.
    await this.#unstage(publication).catch((error: unknown) => this.#unstageLater(publication, error))
  }

  #unstageLater(publication: Publication, error: unknown): void {
    const { tasks, platform } = this.#options
    platform.log.warn('failed to unstage a volume; retrying', {
      volume: publication.volumeHandle,
      error: messageOf(error),
    })
    if (this.#unstaging.has(publication.target)) return
    this.#unstaging.add(publication.target)
    tasks.run('unstage a volume', async (signal) => {
      await sleep(platform.clock, unstageRetryMs, signal)
      this.#unstaging.delete(publication.target)
      await this.#serialized(publication, () => this.#unmount(publication)).catch((again: unknown) =>
        this.#unstageLater(publication, again),
      )
    })
  }

  async #unstage(publication: Publication): Promise<void> {
    const { host } = this.#options
    const { driver } = this.#driver(publication.driver)
    const { volumeHandle: volumeId, target, staging } = publication
    const isShared = host.publications().some((one) => one.staging === staging && one.target !== target)
    if (staging !== '' && !isShared) {
      await driver.call('NodeUnstageVolume', { volumeId, stagingTargetPath: driver.toDriverPath(staging) })
      await host.removeDirectory(staging)
      await host.removeDirectory(parentOf(staging))
    }
    host.forget(publication)
  }

  /** The CSIDriver's spec. Defaults apply if there is no such object. */
  async #featuresOf(name: string, signal: AbortSignal): Promise<CSIDriverSpec> {
    try {
      return (await this.#options.client.resource(csiDrivers).get(name, { signal })).spec
    } catch (error) {
      if (isNotFound(error)) return {}
      throw error
    }
  }

  /** The publish context from the VolumeAttachment. @throws VolumeError until the volume is attached */
  async #attachment({ csi, specName }: CsiMount, signal: AbortSignal): Promise<TextMap> {
    const { client, platform, nodeName } = this.#options
    const name = attachmentNameOf(csi, nodeName, (text) => toHex(platform.crypto.digest(text)))
    try {
      const { status } = await client.resource(volumeAttachments).get(name, { signal })
      if (status.attached === true) return status.attachmentMetadata ?? {}
      const problem = status.attachError?.message
      throw new VolumeSetupError(
        `volume "${specName}" is not attached to this node yet${problem === undefined ? '' : `: ${problem}`}`,
      )
    } catch (error) {
      if (isNotFound(error))
        throw new VolumeSetupError(`volume "${specName}" is not attached to this node yet`)
      throw error
    }
  }

  /** The ServiceAccount tokens for the driver's `tokenRequests`, by audience. */
  async #tokens(
    pod: KubeletPod,
    { tokenRequests = [] }: CSIDriverSpec,
    signal: AbortSignal,
  ): Promise<TextMap> {
    if (tokenRequests.length === 0) return {}
    const tokens = new Map<string, unknown>()
    for (const wanted of tokenRequests)
      tokens.set(wanted.audience ?? '', await requestPodToken(this.#options.client, pod, wanted, signal))
    return { 'csi.storage.k8s.io/serviceAccount.tokens': JSON.stringify(Object.fromEntries(tokens)) }
  }

  async #secret(reference: SecretReference | undefined, signal: AbortSignal): Promise<TextMap> {
    if (reference?.name === undefined) return {}
    const { client } = this.#options
    const { data = {} } = await client.resource(secrets, reference.namespace).get(reference.name, { signal })
    return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, textOf(text)]))
  }

  /** The staging path. The handle is hashed because it can contain any character. */
  #stagingOf({ driver, volumeHandle }: CSIPersistentVolumeSource): string {
    const { host, platform } = this.#options
    const name = toHex(platform.crypto.digest(volumeHandle))
    return `${host.rootDir}/plugins/kubernetes.io/csi/${driver}/${name}/globalmount`
  }
}

/** The volume context for `podInfoOnMount`. */
function podContext({ pod, isEphemeral }: CsiMount, features: CSIDriverSpec): TextMap {
  if (features.podInfoOnMount !== true) return {}
  const { name, namespace, uid } = pod.metadata
  return {
    'csi.storage.k8s.io/pod.name': name,
    'csi.storage.k8s.io/pod.namespace': namespace,
    'csi.storage.k8s.io/pod.uid': uid,
    'csi.storage.k8s.io/serviceAccount.name': pod.spec.serviceAccountName ?? '',
    'csi.storage.k8s.io/ephemeral': String(isEphemeral),
  }
}

function textOf(base64: string): string {
  return Buffer.from(base64, 'base64').toString('utf8')
}

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}
