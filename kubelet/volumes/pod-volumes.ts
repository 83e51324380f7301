/**
 * Sets up a pod's volumes and resolves each container's mounts. `refresh` picks up changes to ConfigMaps and
 * Secrets, and renews tokens after 80% of their lifetime.
 */
import { secrets } from '../../lib/api/core/secret.ts'
import { parseQuantity, toWhole } from '../../lib/api/meta/quantity.ts'
import { isNotFound } from '../../lib/api/meta/status.ts'
import type { ConfigMap, Container, Secret, Volume, VolumeMount } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { type Clock, parseTime } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { cleanPath } from '../containers/container-path.ts'
import { podGroup } from '../pods/control-groups.ts'
import { ContainerConfigError, expander, type EnvVariable, type PodFacts } from '../containers/environment.ts'
import type { ImageService } from '../images/image-service.ts'
import { allContainersOf } from '../pods/pod-model.ts'
import type { KubeletPod } from '../pods/pod.ts'
import type { ContainerDevice, ContainerMount } from '../runtime/oci-runtime.ts'
import type { ConfigMapReader } from './config-map-reader.ts'
import type { NodeStorage } from './node-storage.ts'
import { requestPodToken } from './pod-token.ts'
import { VolumeSetupError, volumeContent } from './volume-content.ts'
import type { VolumeHost } from './volume-host.ts'
import { hugePageVolumeOf } from '../pods/huge-pages.ts'

interface Token {
  readonly text: string
  /** This and `renewAtMs` are on the wall clock, by which the apiserver judges a token. */
  readonly issuedAtMs: number
  readonly renewAtMs: number
}

/** Kubernetes renews every token at least once a day. */
const tokenAgeMaxMs = 86_400_000
/**
 * A token stays valid if the wall clock is set back by less than this, because the apiserver allows for clock
 * skew.
 */
const clockSkewMs = 5000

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
  readonly #client: ComponentClient
  readonly #readConfigMap: ConfigMapReader
  readonly #host: VolumeHost
  readonly #images: Pick<ImageService, 'find'>
  readonly #storage: NodeStorage
  readonly #skipsTokens: boolean
  readonly #currentPod: () => KubeletPod
  readonly #tokens = new Map<string, Token>()
  readonly #lastConfigMaps = new Map<string, ConfigMap>()
  readonly #lastSecrets = new Map<string, Secret>()
  /** The host path of each volume that this process has set up. */
  readonly #paths = new Map<string, string>()
  readonly #hostPathViews = new Map<string, ReturnType<VolumeHost['viewOf']>>()

  constructor(options: {
    readonly clock: Clock
    readonly client: ComponentClient
    readonly readConfigMap: ConfigMapReader
    readonly host: VolumeHost
    readonly images: Pick<ImageService, 'find'>
    readonly storage: NodeStorage
    readonly skipsTokens: boolean
    /** Returns the current pod, because downward API volumes track its labels and annotations. */
    readonly pod: () => KubeletPod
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

  get #pod(): KubeletPod {
    return this.#currentPod()
  }

  get isEmpty(): boolean {
    return refreshedVolumesOf(this.#pod).length === 0
  }

  get isSetUp(): boolean {
    return refreshedVolumesOf(this.#pod).every(({ name }) => this.#paths.has(name))
  }

  /** The time until a token must be renewed. */
  get renewInMs(): number {
    return Math.min(...Array.from(this.#tokens.values(), (token) => this.#leftMs(token)))
  }

  /** Fetches the ConfigMaps and Secrets that the pod's environment variables refer to. */
  fetchEnvironmentObjects(signal: AbortSignal): Promise<PodObjects> {
    return this.#fetchObjects(environmentReferences(this.#pod), signal)
  }

  async #fetchObjects(names: References, signal: AbortSignal): Promise<PodObjects> {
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
   * Creates or updates every volume. One that fails keeps its content, and does not delay the others.
   * @throws the first failure: VolumeError, ApiError, NetworkError
   */
  async refresh(facts: PodFacts, signal: AbortSignal): Promise<void> {
    const results = await Promise.allSettled(
      refreshedVolumesOf(this.#pod).map(async (volume) => {
        const path = this.#storage.isResponsibleFor(volume)
          ? await this.#storage.mount(this.#pod, volume, signal)
          : await this.#make(volume, facts, signal)
        this.#paths.set(volume.name, path)
      }),
    )
    for (const result of results) if (result.status === 'rejected') throw result.reason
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
      const view = this.#hostPathViews.get(mount.name) ?? { source: path, inner: [] }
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
      const volume = this.#pod.spec.volumes?.find((one) => one.name === name)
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
    const reference = this.#pod.spec.volumes?.find((one) => one.name === name)?.image?.reference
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

  #isReadOnlyVolume(name: string): boolean {
    const volume = this.#pod.spec.volumes?.find((one) => one.name === name)
    if (volume?.persistentVolumeClaim?.readOnly === true) return true
    return (
      volume !== undefined &&
      (volume.configMap ?? volume.secret ?? volume.projected ?? volume.downwardAPI ?? volume.image) !==
        undefined
    )
  }

  async #make(volume: Volume, facts: PodFacts, signal: AbortSignal): Promise<string> {
    const podUid = this.#pod.metadata.uid
    const fsGroup = this.#pod.spec.securityContext.fsGroup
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
      const { path, type = '' } = volume.hostPath
      const view = this.#host.viewOf(this.#storage.hostPath(path), type === '' || type.endsWith('OrCreate'))
      await this.#host.checkHostPath(view.source, type)
      this.#hostPathViews.set(volume.name, view)
      return view.source
    }
    const objects = await this.#fetchObjects(volumeReferences(volume), signal)
    if (!this.#skipsTokens) await this.#fetchTokens(volume, signal)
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
    throw new VolumeSetupError(
      `volume "${volume.name}" is of type ${kind}, which this node cannot mount: use emptyDir, hostPath, configMap, secret, downwardAPI, projected or a claim`,
    )
  }

  async #fetchTokens({ projected }: Volume, signal: AbortSignal): Promise<void> {
    for (const source of projected?.sources ?? []) {
      if (source.serviceAccountToken === undefined) continue
      const { audience, expirationSeconds = 3600 } = source.serviceAccountToken
      const key = tokenKey(audience, expirationSeconds)
      const known = this.#tokens.get(key)
      if (known !== undefined && this.#leftMs(known) > 0) continue
      const issuedAtMs = this.#clock.wallMs()
      const wanted = { audience, expirationSeconds }
      const { token, expirationTimestamp } = await requestPodToken(this.#client, this.#pod, wanted, signal)
      // The apiserver may shorten the lifetime. Its clock may also differ from this one.
      const grantedMs = (parseTime(expirationTimestamp) ?? 0) - issuedAtMs
      const lifetimeMs = Math.min(
        expirationSeconds * 1000,
        grantedMs > 0 ? grantedMs : Number.POSITIVE_INFINITY,
      )
      const renewAtMs = issuedAtMs + Math.min(lifetimeMs * 0.8, tokenAgeMaxMs)
      this.#tokens.set(key, { text: token, issuedAtMs, renewAtMs })
    }
  }

  /**
   * The time until the token must be renewed. A token that seems to be issued in the future, because the
   * clock was set back, is not valid and is due at once.
   */
  #leftMs({ issuedAtMs, renewAtMs }: Token): number {
    const nowMs = this.#clock.wallMs()
    return nowMs < issuedAtMs - clockSkewMs ? 0 : renewAtMs - nowMs
  }
}

/**
 * A volume that no container refers to is not set up, so its source need not exist. An image volume is
 * mounted with its container.
 */
function refreshedVolumesOf(pod: KubeletPod): readonly Volume[] {
  const used = allContainersOf(pod).flatMap(({ volumeMounts = [], volumeDevices = [] }) => [
    ...volumeMounts,
    ...volumeDevices,
  ])
  return (pod.spec.volumes ?? []).filter(
    (volume) => !volume.image && used.some(({ name }) => name === volume.name),
  )
}

/** The expanded subPath, or '' for the whole volume. @throws ContainerConfigError */
function subPathOf(mount: VolumeMount, values: ReadonlyMap<string, string>): string {
  const missing = (name: string) => {
    throw new ContainerConfigError(`missing value for "${name}" in subPathExpr "${mount.subPathExpr}"`)
  }
  const path = mount.subPathExpr ? expander(values, missing)(mount.subPathExpr) : (mount.subPath ?? '')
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

function volumeReferences({ configMap, secret, projected }: Volume): References {
  const sources = [{ configMap, secret: { name: secret?.secretName } }, ...(projected?.sources ?? [])]
  return {
    configMaps: new Set(sources.flatMap((source) => source.configMap?.name || [])),
    secrets: new Set(sources.flatMap((source) => source.secret?.name || [])),
  }
}

function environmentReferences(pod: KubeletPod): References {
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
