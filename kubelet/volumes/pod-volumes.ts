/**
 * Sets up a pod's volumes and resolves each container's mounts. `refresh` picks up changes to ConfigMaps and
 * Secrets, and renews tokens after 80% of their lifetime.
 */
import { secrets } from '../../api/core/secret.ts'
import { parseQuantity, toWhole } from '../../api/meta/quantity.ts'
import { isNotFound } from '../../api/meta/status.ts'
import type { ConfigMap, Container, Secret, Volume, VolumeMount } from '../../api/types.ts'
import type { ApiClient } from '../../client/index.ts'
import { messageOf } from '../../platform/assert.ts'
import { type Clock, parseTime } from '../../platform/clock.ts'
import { NetworkError } from '../../platform/network.ts'
import { cleanPath } from '../container-path.ts'
import { podGroup } from '../control-groups.ts'
import { ContainerConfigError, expand, type EnvVariable, type PodFacts } from '../environment.ts'
import type { ImageService } from '../images/image-service.ts'
import { allContainersOf } from '../pod-model.ts'
import type { Pod } from '../pod.ts'
import type { ContainerDevice, ContainerMount } from '../runtime/oci-runtime.ts'
import type { ConfigMapReader } from './config-map-reader.ts'
import type { NodeStorage } from './node-storage.ts'
import { requestPodToken } from './pod-token.ts'
import { VolumeError, volumeContent } from './volume-content.ts'
import type { VolumeHost } from './volume-host.ts'
import { hugePageVolumeOf } from '../huge-pages.ts'

interface Token {
  readonly text: string
  readonly renewAtMs: number
}

/** The ConfigMaps and Secrets that a pod refers to. */
export interface PodObjects {
  readonly configMap: (name: string) => ConfigMap | undefined
  readonly secret: (name: string) => Secret | undefined
}

const propagations: Readonly<Record<string, 'rshared' | 'rslave'>> = {
  Bidirectional: 'rshared',
  HostToContainer: 'rslave',
}

export class PodVolumes {
  readonly #clock: Clock
  readonly #client: ApiClient
  readonly #readConfigMap: ConfigMapReader
  readonly #host: VolumeHost
  readonly #images: Pick<ImageService, 'find'>
  readonly #storage: NodeStorage
  readonly #skipsTokens: boolean
  readonly #currentPod: () => Pod
  readonly #tokens = new Map<string, Token>()
  readonly #lastConfigMaps = new Map<string, ConfigMap>()
  readonly #lastSecrets = new Map<string, Secret>()
  #paths: ReadonlyMap<string, string> = new Map()

  constructor(options: {
    readonly clock: Clock
    readonly client: ApiClient
    readonly readConfigMap: ConfigMapReader
    readonly host: VolumeHost
    readonly images: Pick<ImageService, 'find'>
    readonly storage: NodeStorage
    readonly skipsTokens: boolean
    /** Returns the current pod, because downward API volumes track its labels and annotations. */
    readonly pod: () => Pod
  }) {
    this.#clock = options.clock
    this.#client = options.client
    this.#readConfigMap = options.readConfigMap
    this.#host = options.host
    this.#images = options.images
    this.#storage = options.storage
    this.#skipsTokens = options.skipsTokens
    this.#currentPod = options.pod
  }

  get #pod(): Pod {
    return this.#currentPod()
  }

  /** The earliest time at which a token must be renewed. */
  get renewAtMs(): number | undefined {
    const times = Array.from(this.#tokens.values(), (token) => token.renewAtMs)
    return times.length === 0 ? undefined : Math.min(...times)
  }

  /** Fetches the ConfigMaps and Secrets that the pod's volumes or environment variables refer to. */
  async fetchObjects(scope: 'volumes' | 'environment', signal: AbortSignal): Promise<PodObjects> {
    const names = scope === 'volumes' ? volumeReferences(this.#pod) : environmentReferences(this.#pod)
    const namespace = this.#pod.metadata.namespace
    const [found, foundSecrets] = await Promise.all([
      this.#fetch(names.configMaps, this.#lastConfigMaps, (name) =>
        this.#readConfigMap(namespace, name, signal),
      ),
      this.#fetch(names.secrets, this.#lastSecrets, (name) =>
        this.#client.resource(secrets, namespace).get(name, { signal }),
      ),
    ])
    return { configMap: (name) => found.get(name), secret: (name) => foundSecrets.get(name) }
  }

  /** Fetches objects by name, falling back to the cached copies while the apiserver is unreachable. */
  async #fetch<T>(
    names: ReadonlySet<string>,
    last: Map<string, T>,
    get: (name: string) => Promise<T>,
  ): Promise<ReadonlyMap<string, T>> {
    const found = new Map<string, T>()
    const fetchOne = async (name: string) => {
      try {
        const object = await get(name)
        found.set(name, object)
        last.set(name, object)
      } catch (error) {
        const known = error instanceof NetworkError ? last.get(name) : undefined
        if (known !== undefined) found.set(name, known)
        else if (!isNotFound(error)) throw error
      }
    }
    await Promise.all(Array.from(names, fetchOne))
    return found
  }

  /**
   * Creates or updates every volume. While the apiserver is unreachable, existing volumes are used unchanged.
   * @throws VolumeError, ApiError, NetworkError
   */
  async refresh(facts: PodFacts, signal: AbortSignal): Promise<void> {
    const volumes = usedVolumesOf(this.#pod).filter(({ image }) => image === undefined)
    if (volumes.length === 0) return
    try {
      await this.#makeAll(volumes, facts, signal)
    } catch (error) {
      const found =
        error instanceof NetworkError && !signal.aborted ? await this.#findAll(volumes) : undefined
      if (found === undefined) throw error
      this.#paths = found
    }
  }

  async #findAll(volumes: readonly Volume[]): Promise<ReadonlyMap<string, string> | undefined> {
    const paths = new Map<string, string>()
    for (const volume of volumes) {
      const hostPath = volume.hostPath && this.#storage.hostPath(volume.hostPath.path)
      const path = hostPath ?? (await this.#host.find(this.#pod.metadata.uid, volume.name))
      if (path === undefined) return undefined
      paths.set(volume.name, path)
    }
    return paths
  }

  async #makeAll(volumes: readonly Volume[], facts: PodFacts, signal: AbortSignal): Promise<void> {
    const objects = await this.fetchObjects('volumes', signal)
    if (!this.#skipsTokens) await this.#fetchTokens(volumes, signal)
    const paths = new Map<string, string>()
    for (const volume of volumes) {
      const path = this.#storage.isResponsibleFor(volume)
        ? await this.#storage.mount(this.#pod, volume, signal)
        : await this.#make(volume, facts, objects)
      paths.set(volume.name, path)
    }
    this.#paths = paths
  }

  /** Resolves a container's mounts. Call `refresh` first. @throws ContainerConfigError */
  async mountsOf(
    container: Container,
    environment: readonly EnvVariable[],
    canRecurse = false,
  ): Promise<readonly ContainerMount[]> {
    const values = new Map(
      environment.filter(({ value }) => value !== '').map(({ name, value }) => [name, value]),
    )
    const mounts: ContainerMount[] = []
    for (const [index, mount] of (container.volumeMounts ?? []).entries()) {
      const path = this.#paths.get(mount.name) ?? (await this.#mountImage(mount.name))
      if (path === undefined)
        throw new ContainerConfigError(
          `volumeMounts refers to "${mount.name}", which is not a volume of the pod`,
        )
      if (mount.recursiveReadOnly === 'Enabled' && !canRecurse)
        throw new ContainerConfigError(
          `volumeMount "${mount.name}" requires recursiveReadOnly, which this node does not support; use IfPossible`,
        )
      const subPath = subPathOf(mount, values)
      const view = this.#isHostPath(mount.name) ? this.#host.viewOf(path) : { source: path, inner: [] }
      const destination = cleanPath(mount.mountPath)
      const common = {
        type: 'bind',
        isReadOnly: mount.readOnly === true || this.#isReadOnlyVolume(mount.name),
        ...(canRecurse && (mount.recursiveReadOnly ?? 'Disabled') !== 'Disabled'
          ? { isRecursiveReadOnly: true }
          : {}),
        propagation: propagations[mount.mountPropagation ?? ''] ?? 'private',
      } as const
      if (subPath === '') {
        mounts.push({ ...common, source: view.source, destination })
        for (const { path: below, source } of view.inner)
          mounts.push({ ...common, source, destination: cleanPath(`${destination}${below}`) })
      } else {
        const source = await this.#mountSubPath(container, index, view.source, subPath)
        mounts.push({ ...common, source, destination })
      }
    }
    return mounts
  }

  /** Resolves a container's raw block volumes. Call `refresh` first. @throws ContainerConfigError */
  devicesOf(container: Container): readonly ContainerDevice[] {
    return (container.volumeDevices ?? []).map(({ name, devicePath }) => {
      const volume = this.#pod.spec?.volumes?.find((one) => one.name === name)
      const hostPath = this.#paths.get(name)
      if (hostPath === undefined || (volume?.persistentVolumeClaim ?? volume?.ephemeral) === undefined)
        throw new ContainerConfigError(
          `volumeDevices refers to "${name}", which is not a PersistentVolumeClaim volume of the pod`,
        )
      return {
        hostPath,
        containerPath: cleanPath(devicePath),
        permissions: this.#isReadOnlyVolume(name) ? 'r' : 'rwm',
      }
    })
  }

  /** An image volume is pulled and mounted with the first container that uses it. */
  async #mountImage(name: string): Promise<string | undefined> {
    const reference = this.#pod.spec?.volumes?.find((one) => one.name === name)?.image?.reference
    if (reference === undefined) return undefined
    const image = await this.#images.find(reference)
    if (image === undefined)
      throw new ContainerConfigError(`image "${reference}" was removed from this node after it was pulled`)
    return await this.#host.mountImage(this.#pod.metadata.uid, name, image)
  }

  async #mountSubPath(
    container: Container,
    index: number,
    volumePath: string,
    subPath: string,
  ): Promise<string> {
    const podUid = this.#pod.metadata.uid
    try {
      return await this.#host.mountSubPath({ podUid, container: container.name, index, volumePath, subPath })
    } catch (error) {
      const name = container.volumeMounts?.[index]?.name
      throw new ContainerConfigError(`subPath of volumeMount "${name}" failed: ${messageOf(error)}`)
    }
  }

  #isHostPath(name: string): boolean {
    return this.#pod.spec?.volumes?.find((one) => one.name === name)?.hostPath !== undefined
  }

  #isReadOnlyVolume(name: string): boolean {
    const volume = this.#pod.spec?.volumes?.find((one) => one.name === name)
    if (volume?.persistentVolumeClaim?.readOnly === true) return true
    return (
      volume !== undefined &&
      (volume.configMap ?? volume.secret ?? volume.projected ?? volume.downwardAPI ?? volume.image) !==
        undefined
    )
  }

  async #make(volume: Volume, facts: PodFacts, objects: PodObjects): Promise<string> {
    const podUid = this.#pod.metadata.uid
    const fsGroup = this.#pod.spec?.securityContext?.fsGroup
    if (volume.emptyDir !== undefined) {
      const { medium = '', sizeLimit } = volume.emptyDir
      const huge = medium.startsWith('HugePages') ? hugePageVolumeOf(this.#pod, medium) : undefined
      const plainMedium = medium === 'Memory' ? 'memory' : 'disk'
      const limits = [
        sizeLimit,
        podGroup(this.#pod, undefined).resources.memoryLimitBytes,
        facts.allocatable.memory,
      ]
      const [limitBytes] = limits
        .map((limit) => toWhole(parseQuantity(limit ?? 0)))
        .filter((bytes) => bytes > 0)
        .sort((a, b) => a - b)
      return await this.#host.prepareDirectory({
        podUid,
        volume: volume.name,
        medium: huge === undefined ? plainMedium : { hugePageBytes: huge.pageBytes },
        sizeLimitBytes: huge?.limitBytes ?? limitBytes,
        fsGroup,
      })
    }
    if (volume.hostPath !== undefined) {
      const path = this.#storage.hostPath(volume.hostPath.path)
      await this.#host.checkHostPath(path, volume.hostPath.type ?? '')
      return path
    }
    const files = volumeContent(volume, {
      pod: this.#pod,
      facts,
      ...objects,
      token: (audience, expirationSeconds) =>
        this.#tokens.get(tokenKey(audience, expirationSeconds))?.text ?? '',
    })
    if (files !== undefined)
      return await this.#host.writeFiles({
        podUid,
        volume: volume.name,
        files,
        fsGroup,
        isSecret: volume.configMap === undefined,
      })
    const [kind = 'unknown'] = Object.keys(volume).filter((key) => key !== 'name')
    throw new VolumeError(
      `volume "${volume.name}" is of type ${kind}, which this node cannot mount: use emptyDir, hostPath, configMap, secret, downwardAPI, projected or a claim`,
    )
  }

  async #fetchTokens(volumes: readonly Volume[], signal: AbortSignal): Promise<void> {
    const wanted = volumes.flatMap((volume) =>
      (volume.projected?.sources ?? []).flatMap((source) => source.serviceAccountToken ?? []),
    )
    for (const { audience, expirationSeconds } of wanted) {
      const seconds = expirationSeconds ?? 3600
      const key = tokenKey(audience, seconds)
      const nowMs = this.#clock.wallMs()
      if ((this.#tokens.get(key)?.renewAtMs ?? 0) > nowMs) continue
      this.#tokens.set(key, await this.#requestToken(audience, seconds, nowMs, signal))
    }
  }

  async #requestToken(
    audience: string | undefined,
    expirationSeconds: number,
    nowMs: number,
    signal: AbortSignal,
  ): Promise<Token> {
    const wanted = { audience, expirationSeconds }
    const { token, expirationTimestamp } = await requestPodToken(this.#client, this.#pod, wanted, signal)
    const endMs = parseTime(expirationTimestamp) ?? nowMs + expirationSeconds * 1000
    return { text: token, renewAtMs: nowMs + (endMs - nowMs) * 0.8 }
  }
}

/** A volume that no container refers to is not set up, so its source need not exist. */
function usedVolumesOf(pod: Pod): readonly Volume[] {
  const used = allContainersOf(pod).flatMap(({ volumeMounts = [], volumeDevices = [] }) => [
    ...volumeMounts,
    ...volumeDevices,
  ])
  return (pod.spec?.volumes ?? []).filter((volume) => used.some(({ name }) => name === volume.name))
}

/** The expanded subPath, or '' for the whole volume. @throws ContainerConfigError */
function subPathOf(mount: VolumeMount, values: ReadonlyMap<string, string>): string {
  const missing = (name: string) => {
    throw new ContainerConfigError(`missing value for "${name}" in subPathExpr "${mount.subPathExpr}"`)
  }
  const path = mount.subPathExpr ? expand(mount.subPathExpr, values, missing) : (mount.subPath ?? '')
  if (path.startsWith('/'))
    throw new ContainerConfigError(`error SubPath "${path}" must not be an absolute path`)
  if (path.split('/').includes('..'))
    throw new ContainerConfigError(`unable to provision SubPath "${path}": must not contain '..'`)
  return path
}

function tokenKey(audience: string | undefined, expirationSeconds: number): string {
  return `${expirationSeconds}/${audience ?? ''}`
}

interface References {
  readonly configMaps: Set<string>
  readonly secrets: Set<string>
}

function volumeReferences(pod: Pod): References {
  const references: References = { configMaps: new Set(), secrets: new Set() }
  for (const { configMap, secret, projected } of usedVolumesOf(pod)) {
    if (configMap?.name) references.configMaps.add(configMap.name)
    if (secret?.secretName) references.secrets.add(secret.secretName)
    for (const source of projected?.sources ?? []) {
      if (source.configMap?.name) references.configMaps.add(source.configMap.name)
      if (source.secret?.name) references.secrets.add(source.secret.name)
    }
  }
  return references
}

function environmentReferences(pod: Pod): References {
  const references: References = { configMaps: new Set(), secrets: new Set() }
  for (const container of allContainersOf(pod)) {
    for (const { configMapRef, secretRef } of container.envFrom ?? []) {
      if (configMapRef?.name) references.configMaps.add(configMapRef.name)
      if (secretRef?.name) references.secrets.add(secretRef.name)
    }
    for (const { valueFrom } of container.env ?? []) {
      if (valueFrom?.configMapKeyRef?.name) references.configMaps.add(valueFrom.configMapKeyRef.name)
      if (valueFrom?.secretKeyRef?.name) references.secrets.add(valueFrom.secretKeyRef.name)
    }
  }
  return references
}
