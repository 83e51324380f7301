/**
 * Resolves a pod's PVCs and inline CSI volumes to host paths, and forwards calls to the node's storage
 * drivers. A PVC is mounted only if it and its PersistentVolume refer to each other. Unsupported volumes fail
 * with a reason.
 *
 * Source: kubelet `volumemanager/populator`, `volume/local`, `volume/hostpath`.
 */
import { nodes } from '../../lib/api/core/node.ts'
import { expansionStatus, waitsForNode } from '../../lib/api/core/claim-expansion.ts'
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes, volumeSourcesOf } from '../../lib/api/core/persistent-volume.ts'
import {
  isClaimBound,
  isVolumeReachable,
  provisionedByAnnotation,
  requestedStorage,
} from '../../lib/api/core/volume-binding.ts'
import { volumeClaimNameOf, foreignClaimProblem } from '../../lib/api/core/volume-claims.ts'
import type { PersistentVolume, PersistentVolumeClaim } from '../../lib/api/persisted.ts'
import type { CSIVolumeSource, Volume } from '../../lib/api/types.ts'
import { formatQuantity, quantityOf, toWhole } from '../../lib/api/meta/quantity.ts'
import { type AnyCsiCall, localPathDriver } from '../../lib/api/storage/csi-calls.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, formatTime } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { defaultKubeletRoot } from '../csi/csi-driver.ts'
import type { CsiMount, CsiVolumes } from '../csi/csi-volumes.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { type DriverCall, localPathCall, unknownDriver } from './driver-calls.ts'
import type { StorageHost } from './storage-host.ts'
import { VolumeSetupError } from './volume-content.ts'
import type { VolumeHost } from './volume-host.ts'
import { allContainersOf } from '../pods/pod-model.ts'

export interface NodeStorageOptions {
  readonly client: ComponentClient
  readonly nodeName: string
  readonly rootDir: string
  readonly host: StorageHost
  readonly volumes: VolumeHost
  readonly clock: Clock
  readonly crypto: Pick<Crypto, 'digest'>
  /** Undefined if the host does not support CSI. */
  readonly csi: CsiVolumes | undefined
}

export class NodeStorage {
  readonly #options: NodeStorageOptions
  readonly #localPath: DriverCall

  constructor(options: NodeStorageOptions) {
    this.#options = options
    this.#localPath = localPathCall(options.host)
  }

  /** Calls a driver of this node. @throws ApiError, Error */
  async call(call: AnyCsiCall, signal: AbortSignal): Promise<unknown> {
    if (call.driver === localPathDriver) return await this.#localPath(call, signal)
    const { csi } = this.#options
    return csi === undefined ? unknownDriver(call.driver) : await csi.call(call, signal)
  }

  /** True for PVCs, generic ephemeral volumes and inline CSI volumes. */
  isResponsibleFor({ persistentVolumeClaim, ephemeral, csi }: Volume): boolean {
    return (persistentVolumeClaim ?? ephemeral ?? csi) !== undefined
  }

  /** Maps a hostPath under /var/lib/kubelet, where drivers expect the kubelet's state, to the actual root. */
  hostPath(path: string): string {
    const { rootDir } = this.#options
    return path === defaultKubeletRoot || path.startsWith(`${defaultKubeletRoot}/`)
      ? `${rootDir}${path.slice(defaultKubeletRoot.length)}`
      : path
  }

  /** The mounted CSI volumes, for the Node's `status.volumesInUse`. */
  volumesInUse(): readonly string[] {
    return this.#options.csi?.inUse() ?? []
  }

  /** The pods that have volumes on this node. */
  async listPods(): Promise<readonly string[]> {
    const { csi, volumes } = this.#options
    return [...(csi?.listPods() ?? []), ...(await volumes.listPods())]
  }

  /** Unmounts and removes all of a pod's volumes. Idempotent. @throws VolumeError, RpcError, Error */
  async removePod(podUid: string): Promise<void> {
    await this.#options.csi?.release(podUid)
    await this.#options.volumes.removePod(podUid)
  }

  /**
   * Mounts a PVC or an inline CSI volume and returns its host path. Idempotent; called periodically while the
   * pod runs.
   * @throws VolumeError, RpcError, ApiError, NetworkError
   */
  async mount(pod: KubeletPod, volume: Volume, signal: AbortSignal): Promise<string> {
    const podUid = pod.metadata.uid
    const isMounted = (await this.#options.volumes.find(podUid, volume.name)) !== undefined
    if (volume.csi !== undefined) {
      const inline = this.#inlineMount(pod, volume.name, volume.csi)
      return await this.#mountCsi(inline, isMounted, signal)
    }
    const claim = await this.#claimOf(pod, volume, signal)
    const { namespace, name, deletionTimestamp } = claim.metadata
    if (!isMounted && deletionTimestamp !== undefined)
      throw new VolumeSetupError(`can't start pod because PVC ${namespace}/${name} is being deleted`)
    const bound = await this.#volumeOf(claim, signal)
    const { csi, ...spec } = bound.spec
    const isBlock = spec.volumeMode === 'Block'
    checkUse(pod, volume.name, isBlock)
    if (csi !== undefined) {
      const isReadOnly = volume.persistentVolumeClaim?.readOnly === true || csi.readOnly === true
      const specName = bound.metadata.name
      const mount = { pod, volume: volume.name, specName, spec, csi, isEphemeral: false, isReadOnly }
      const path = await this.#mountCsi(mount, isMounted, signal)
      await this.#expand(claim, (sizeBytes) => this.#options.csi?.expand(mount, sizeBytes, signal), signal)
      return path
    }
    const { host } = this.#options
    const { local, mountOptions: options = [] } = spec
    const device = local && !isBlock && { path: local.path, fsType: local.fsType || 'ext4', options }
    const onDevice = device ? await host.mountDevice?.(podUid, volume.name, device) : undefined
    const path = onDevice ?? (await this.#pathOf(bound))
    const grow = async () => {
      if (device && onDevice) await host.growFilesystem?.(device.path, onDevice)
      return 0
    }
    await this.#expand(claim, grow, signal)
    // fsGroup does not apply to hostPath or block volumes.
    if (!isMounted && spec.hostPath === undefined && !isBlock) await this.#applyFsGroup(pod, path)
    if (onDevice === undefined) host.remember(podUid, volume.name, path)
    return path
  }

  #inlineMount(pod: KubeletPod, volume: string, source: CSIVolumeSource): CsiMount {
    const { namespace, uid } = pod.metadata
    const { nodePublishSecretRef, ...rest } = source
    const id = toHex(this.#options.crypto.digest(`${uid}${volume}`))
    return {
      pod,
      volume,
      specName: volume,
      spec: { accessModes: ['ReadWriteOnce'] },
      csi: {
        ...rest,
        volumeHandle: `csi-${id}`,
        ...(nodePublishSecretRef && { nodePublishSecretRef: { namespace, name: nodePublishSecretRef.name } }),
      },
      isEphemeral: true,
      isReadOnly: source.readOnly === true,
    }
  }

  async #mountCsi(mount: CsiMount, isMounted: boolean, signal: AbortSignal): Promise<string> {
    const { csi, host } = this.#options
    if (csi === undefined)
      throw new VolumeSetupError(
        `volume "${mount.specName}" is of type csi, and this node has no storage drivers`,
      )
    const path = await csi.mount(mount, signal)
    if (isMounted) return path
    if (await csi.supportsFsGroup(mount, signal)) await this.#applyFsGroup(mount.pod, path)
    host.remember(mount.pod.metadata.uid, mount.volume, path)
    return path
  }

  /** Expands the filesystem after a controller-side expansion, and updates the PVC's status. */
  async #expand(
    claim: PersistentVolumeClaim,
    grow: (sizeBytes: number) => Promise<number> | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    if (!waitsForNode(claim)) return
    const { client, clock } = this.#options
    const wanted = requestedStorage(claim)
    const sizeBytes = (await grow(toWhole(wanted))) ?? 0
    const grown = sizeBytes > toWhole(wanted) ? quantityOf(sizeBytes, 'BinarySI') : wanted
    const now = formatTime(clock.wallMs())
    const status = expansionStatus(claim, { state: 'done', storage: formatQuantity(grown) }, now)
    await client
      .resource(persistentVolumeClaims, claim.metadata.namespace)
      .updateStatus({ ...claim, status }, { signal })
  }

  async #claimOf(pod: KubeletPod, volume: Volume, signal: AbortSignal): Promise<PersistentVolumeClaim> {
    const { namespace } = pod.metadata
    const name = volumeClaimNameOf(pod, volume) ?? ''
    const claim = await this.#options.client.resource(persistentVolumeClaims, namespace).get(name, { signal })
    const foreign = volume.ephemeral === undefined ? undefined : foreignClaimProblem(pod, claim)
    if (foreign !== undefined) throw new VolumeSetupError(foreign)
    if (!isClaimBound(claim)) throw new VolumeSetupError(`PVC "${namespace}/${name}" is not bound`)
    return claim
  }

  async #volumeOf(claim: PersistentVolumeClaim, signal: AbortSignal): Promise<PersistentVolume> {
    const { client, nodeName } = this.#options
    const name = claim.spec.volumeName ?? ''
    const volume = await client.resource(persistentVolumes).get(name, { signal })
    const { claimRef, nodeAffinity } = volume.spec
    if (claimRef?.uid !== claim.metadata.uid)
      throw new VolumeSetupError(
        `PersistentVolume "${name}" is bound to a claim other than "${claim.metadata.name}"`,
      )
    if (nodeAffinity !== undefined) {
      const node = await client.resource(nodes).get(nodeName, { signal })
      if (!isVolumeReachable(volume, node))
        throw new VolumeSetupError(
          `volume "${name}" cannot be mounted: its nodeAffinity does not match this node`,
        )
    }
    return volume
  }

  async #pathOf({ metadata, spec }: PersistentVolume): Promise<string> {
    const { volumes, host } = this.#options
    const device = spec.volumeMode === 'Block' ? 'BlockDevice' : undefined
    if ((spec.hostPath ?? spec.local) !== undefined && (spec.mountOptions ?? []).length > 0)
      throw new VolumeSetupError(
        `volume "${metadata.name}": Mount options are not supported for this volume type`,
      )
    // Resolve the path like a hostPath volume, because a provisioner's pod may have created it in one of the
    // node's own directories.
    if (spec.hostPath !== undefined) {
      const { source } = volumes.viewOf(spec.hostPath.path)
      await volumes.checkHostPath(source, device ?? spec.hostPath.type ?? '')
      return source
    }
    if (spec.local !== undefined) {
      if (metadata.annotations?.[provisionedByAnnotation] === localPathDriver)
        return await host.locateVolume(spec.local.path)
      const { source } = volumes.viewOf(spec.local.path)
      try {
        await volumes.checkHostPath(source, device ?? 'Directory')
      } catch (error) {
        throw new VolumeSetupError(`local volume "${metadata.name}": ${messageOf(error)}`)
      }
      return source
    }
    const [kind = 'unknown'] = Object.keys(volumeSourcesOf(spec))
    throw new VolumeSetupError(
      `volume "${metadata.name}" is of type ${kind}, which this node cannot mount: use local, hostPath or csi`,
    )
  }

  async #applyFsGroup(pod: KubeletPod, path: string): Promise<void> {
    const { fsGroup, fsGroupChangePolicy } = pod.spec.securityContext
    const { host } = this.#options
    if (fsGroup === undefined) return
    if (fsGroupChangePolicy === 'OnRootMismatch' && host.hasFsGroup(path, fsGroup)) return
    await host.applyFsGroup(path, fsGroup)
  }
}

/** A block volume goes into volumeDevices and a file system into volumeMounts. @throws VolumeError */
function checkUse(pod: KubeletPod, volume: string, isBlock: boolean): void {
  const wrong = isBlock ? 'volumeMounts' : 'volumeDevices'
  if (allContainersOf(pod).some((container) => container[wrong]?.some(({ name }) => name === volume)))
    throw new VolumeSetupError(
      `volume "${volume}" has volumeMode ${isBlock ? 'Block' : 'Filesystem'}, but is specified in ${wrong}`,
    )
}
