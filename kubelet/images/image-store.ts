/**
 * A content-addressed image store. Several kubelets can share one directory, because every entry is written
 * under a temporary name and then renamed, each image name has its own file, and nothing is modified in
 * place.
 *
 *     images/layers/<16 hex>    an unpacked layer, named by its archive's digest
 *            implied/<16 hex>   parent directories without an entry in the layer's archive, and opaque ones
 *            synced/<16 hex>    the layer's diff ID; the file shows that the layer survives a power cut
 *            images/<64 hex>    image metadata, named by the config digest
 *            names/<name>       the config digest that a name refers to
 *            tmp/               see `temporaries.ts`; a failed pull resumes from its `…-<64 hex>`
 *
 * Content is verified before it is used, and an entry in images/ always has all of its layers. An image is
 * on the disk when `add` returns. Releases before 0.6.0 synced nothing, so their layers can be damaged:
 * loading an image again replaces them.
 */
import { assert, messageOf } from '../../lib/platform/assert.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { removeLargeTree } from '../state/large-trees.ts'
import { readState, writeDurableState } from '../state/state-files.ts'
import { blobDigestOf, type LayerArchive } from './blob.ts'
import { withClaim } from './download-claim.ts'
import { type Image, ImageError, type ImageService, type RegistryCredentials } from './image-service.ts'
import { corrections, writeDirectories } from './implied-directories.ts'
import { unpackLayer } from './layers.ts'
import { parseImageConfig } from './manifest.ts'
import { formatReference, parseReference } from './reference.ts'
import type { ImageRegistry } from './registry.ts'
import { downloadedLayer, isAbandoned, ownPrefix } from './temporaries.ts'

/** How long the downloads of a failed pull are kept for a retry. */
const archiveKeptMs = 3_600_000
/** For each registry, so that one that hangs does not block the others. */
const layersAtOnce = 3
const syncTimeoutMs = 600_000

export interface ImageStoreOptions {
  readonly clock: Clock
  readonly files: Files
  readonly processes: Processes
  readonly crypto: Crypto
  readonly log: Log
  readonly directory: string
  readonly registry: ImageRegistry
}

interface StoredImage {
  readonly version: 1
  readonly id: string
  readonly sizeBytes: number
  /** Earlier releases did not store `volumes`. */
  readonly config: Omit<Image['config'], 'volumes'> & Partial<Pick<Image['config'], 'volumes'>>
  readonly layers: readonly string[]
  /** Absent before release 0.4.0. */
  readonly architecture?: string
  /**
   * The `repository@digest` of each manifest that it was loaded from. They are not in names/, where a digest
   * means that the image can be pulled again. Absent before release 0.6.0.
   */
  readonly loadedDigests?: readonly string[]
}

export class ImageStore implements ImageService {
  readonly #options: ImageStoreOptions
  readonly #files: Files
  readonly #pulls = new Map<string, { readonly image: Promise<Image>; readonly signal: AbortSignal }>()
  /** By digest, for the layers that are being stored. */
  readonly #layerTurns = new Map<string, Semaphore>()
  /** By registry. */
  readonly #downloads = new Map<string, Semaphore>()
  /** The temporary paths that this process no longer needs, and has not deleted yet. */
  readonly #undeleted = new Set<string>()
  readonly #prefix: string
  #sequence = 0

  /** Creates the directories, and adopts the layer downloads of dead processes. */
  constructor(options: ImageStoreOptions) {
    this.#options = options
    this.#files = options.files
    this.#prefix = ownPrefix(options.processes)
    for (const name of ['layers', 'implied', 'synced', 'images', 'names', 'tmp'])
      this.#files.makeDirectory(`${options.directory}/${name}`, { mode: 0o711 })
    for (const name of this.#leftovers()) {
      const hex = downloadedLayer(name)
      const own = `${options.directory}/tmp/${this.#prefix}${hex}`
      if (hex && !this.#files.exists(own)) this.#files.rename(`${options.directory}/tmp/${name}`, own)
    }
  }

  async find(name: string): Promise<Image | undefined> {
    const full = formatReference(parseReference(name))
    const path = this.#namePath(full)
    const id = this.#files.exists(path) ? this.#files.readText(path).trim() : this.#loadedAs(full)?.id
    return id === undefined ? undefined : this.#image(id)
  }

  #loadedAs(name: string): StoredImage | undefined {
    if (!name.includes('@')) return undefined
    return this.#ids()
      .map((id) => readState<StoredImage>(this.#files, this.#imagePath(id)))
      .find((stored) => stored?.loadedDigests?.includes(name))
  }

  #ids(): readonly string[] {
    const names = this.#files.list(`${this.#options.directory}/images`)
    return names.filter((hex) => !hex.includes('.')).map((hex) => `sha256:${hex}`)
  }

  pull(
    name: string,
    options: { readonly credentials?: RegistryCredentials | undefined; readonly signal: AbortSignal },
  ): Promise<Image> {
    // Concurrent pulls of an image are merged only if they have the same credentials, because only the
    // registry can tell whether different credentials are valid. Each layer is still downloaded only once.
    const key = JSON.stringify([name, options.credentials?.username, options.credentials?.password])
    const running = this.#pulls.get(key)
    // Join the pull in progress. If it is aborted because the pod that started it was deleted, start a new
    // pull.
    if (running !== undefined)
      return running.image.catch((error: unknown) =>
        running.signal.aborted && !options.signal.aborted ? this.pull(name, options) : Promise.reject(error),
      )
    const image = this.#pull(name, options).finally(() => this.#pulls.delete(key))
    this.#pulls.set(key, { image, signal: options.signal })
    return image
  }

  async list(): Promise<readonly Image[]> {
    const names = this.#names()
    return this.#ids()
      .map((id) => this.#image(id, names))
      .filter((image) => image !== undefined)
  }

  async remove(id: string): Promise<boolean> {
    const image = this.#image(id)
    if (image === undefined) return true
    const used = new Set(
      (await this.list()).filter((other) => other.id !== id).flatMap((other) => other.layers),
    )
    const own = image.layers.filter((layer) => !used.has(layer))
    if (own.some((layer) => this.#isMounted(layer))) return false
    for (const name of [...image.names, ...image.digests]) this.#files.remove(this.#namePath(name))
    this.#files.remove(this.#imagePath(id))
    await this.#removeLayers(own)
    return true
  }

  /** Removes one name of an image, and returns it in full. */
  untag(name: string): string {
    const full = formatReference(parseReference(name))
    this.#files.remove(this.#namePath(full))
    const stored = this.#loadedAs(full)
    if (stored !== undefined) {
      const loadedDigests = stored.loadedDigests?.filter((one) => one !== full)
      writeDurableState(this.#files, this.#imagePath(stored.id), { ...stored, loadedDigests }, 0o644)
    }
    return full
  }

  /** Removes the layers of pulls and loads that failed, unless one may be in progress. */
  async removeOrphanLayers(): Promise<void> {
    const { directory } = this.#options
    await this.removeLeftovers()
    const layers = this.#files.list(`${directory}/layers`).map((name) => `${directory}/layers/${name}`)
    if (this.#files.list(`${directory}/tmp`).some((name) => !downloadedLayer(name))) return
    const used = new Set((await this.list()).flatMap((image) => image.layers))
    await this.#removeLayers(layers.filter((layer) => !used.has(layer) && !this.#isMounted(layer)))
  }

  /** Whether any container on this machine, of any node, has the layer mounted. */
  #isMounted(layer: string): boolean {
    const mounts = '/proc/self/mountinfo'
    const name = layer.slice(layer.lastIndexOf('/') + 1)
    return (
      this.#files.exists(mounts) && new RegExp(`lowerdir=[^ ,]*${name}`).test(this.#files.readText(mounts))
    )
  }

  /** An unused temporary path on the store's filesystem. */
  temporaryPath(): string {
    const path = () => `${this.#options.directory}/tmp/${this.#prefix}${this.#sequence}`
    do this.#sequence += 1
    while (this.#files.exists(path()))
    return path()
  }

  /**
   * Verifies and unpacks an image's layers, then tags it.
   * @throws ImageError on a digest mismatch
   */
  async add(options: {
    readonly config: Uint8Array
    readonly layers: readonly LayerArchive[]
    readonly names: readonly string[]
    readonly loadedDigests?: readonly string[]
    readonly signal?: AbortSignal | undefined
  }): Promise<Image> {
    const { crypto } = this.#options
    const id = blobDigestOf(crypto, options.config)
    const { config, diffIds, architecture } = parseImageConfig(options.config)
    if (diffIds.length !== options.layers.length) {
      throw new ImageError(
        'ErrImagePull',
        `image ${options.names.join(', ')} is corrupt: it has ${options.layers.length} layers, but its config lists ${diffIds.length}`,
      )
    }
    const layers: string[] = []
    await this.removeLeftovers()
    for (const [index, archive] of options.layers.entries()) {
      const layer = await this.#unpack(archive, options.signal)
      const note = this.#notePath('synced', layer)
      // The diff ID of a layer from an earlier release is unknown.
      const diffId = this.#files.exists(note) ? this.#files.readText(note) : ''
      if (diffId !== '' && diffId !== diffIds[index])
        throw new ImageError(
          'ErrImagePull',
          `image ${options.names.join(', ')} is corrupt: the content of layer ${index + 1} has the digest ${diffId}, but its config lists ${diffIds[index]}`,
        )
      layers.push(layer)
    }
    const top = await this.#addCorrectionLayer(id, layers)
    if (top !== undefined) layers.push(top)
    const earlier = readState<StoredImage>(this.#files, this.#imagePath(id))?.loadedDigests ?? []
    const stored: StoredImage = {
      version: 1,
      id,
      sizeBytes: options.layers.reduce((sum, layer) => sum + layer.sizeBytes, options.config.length),
      config,
      architecture,
      loadedDigests: [...new Set([...earlier, ...(options.loadedDigests ?? [])])],
      layers: layers.map((path) => path.slice(path.lastIndexOf('/') + 1)),
    }
    writeDurableState(this.#files, this.#imagePath(id), stored, 0o644)
    for (const name of options.names) this.#files.write(this.#namePath(name), `${id}\n`, { isDurable: true })
    const image = this.#image(id)
    if (image === undefined)
      throw new ImageError(
        'ErrImagePull',
        `image ${id} was deleted while it was being added: is another process cleaning ${this.#options.directory}?`,
      )
    return image
  }

  /** The temporary files of dead processes. */
  #leftovers(): readonly string[] {
    const { directory, processes } = this.#options
    return this.#files
      .list(`${directory}/tmp`)
      .filter((name) => !name.startsWith(this.#prefix) && isAbandoned(processes, name))
  }

  /** Deletes a temporary path. If that fails, `removeLeftovers` tries again. */
  async #discard(path: string): Promise<void> {
    this.#undeleted.delete(path)
    await removeLargeTree(this.#options, path).catch((error: unknown) => {
      this.#undeleted.add(path)
      throw error
    })
  }

  async removeLeftovers(): Promise<void> {
    const { directory, log } = this.#options
    const warn = (error: unknown): void =>
      log.warn('cannot delete temporary image files', { error: messageOf(error) })
    for (const path of [...this.#undeleted]) await this.#discard(path).catch(warn)
    for (const name of this.#leftovers())
      await removeLargeTree(this.#options, directory, 'tmp', name).catch(warn)
  }

  /** Deletes expired downloads. */
  async #clearArchives(): Promise<void> {
    const { directory, clock } = this.#options
    for (const name of this.#files.list(`${directory}/tmp`)) {
      const path = `${directory}/tmp/${name}`
      const hex = downloadedLayer(name)
      if (!hex || !name.startsWith(this.#prefix) || this.#layerTurns.has(`sha256:${hex}`)) continue
      const ageMs = clock.wallMs() - (this.#files.stat(path)?.modifiedMs ?? 0)
      if (Math.abs(ageMs) <= archiveKeptMs) continue
      // Rename the file before deleting it, because another pull may start to use its path during the
      // deletion.
      const aside = this.temporaryPath()
      if (this.#files.exists(path)) this.#files.rename(path, aside)
      await this.#discard(aside)
    }
  }

  /**
   * Downloads and unpacks a layer. It first waits for other pulls of the same layer, in any kubelet, and does
   * nothing if one of them has stored the layer.
   */
  async #storeLayer(
    {
      digest,
      registry,
      signal,
    }: { readonly digest: string; readonly registry: string; readonly signal: AbortSignal },
    download: (path: string) => Promise<void>,
  ): Promise<void> {
    const layer = this.#layerPath(digest)
    const isStored = (): boolean => this.#isSynced(layer)
    // Earlier releases wrote no `synced/` file. Trust such a layer if an intact image record refers to it,
    // because that record was written after the layer.
    if (isStored() || (await this.list()).some((image) => image.layers.includes(layer))) return
    const directory = `${this.#options.directory}/tmp`
    const hex = digest.slice('sha256:'.length)
    const path = `${directory}/${this.#prefix}${hex}`
    const store = async (): Promise<void> => {
      if (isStored()) return
      await download(path)
      await this.#unpack({ digest, path, sizeBytes: 0 }, signal).finally(() =>
        removeLargeTree(this.#options, path),
      )
    }
    const turn = this.#layerTurns.get(digest) ?? new Semaphore(1)
    const downloads = this.#downloads.get(registry) ?? new Semaphore(layersAtOnce)
    this.#layerTurns.set(digest, turn)
    this.#downloads.set(registry, downloads)
    await turn.run(async () => {
      try {
        if (!isStored())
          await downloads.run(() => withClaim(this.#options, { directory, hex, signal }, store), signal)
      } finally {
        if (!turn.hasWaiters) this.#layerTurns.delete(digest)
      }
    }, signal)
  }

  async #pull(
    name: string,
    options: { readonly credentials?: RegistryCredentials | undefined; readonly signal: AbortSignal },
  ): Promise<Image> {
    const reference = parseReference(name)
    await this.#clearArchives()
    try {
      const local = await this.find(name)
      const prefix = `${reference.registry}/${reference.repository}@`
      const fetched = await this.#options.registry.fetch(reference, {
        ...options,
        localDigests: local?.digests
          .filter((one) => one.startsWith(prefix))
          .map((one) => one.slice(prefix.length)),
        storeLayer: (digest, download) =>
          this.#storeLayer({ digest, registry: reference.registry, signal: options.signal }, download),
      })
      if (fetched === undefined) {
        assert(local !== undefined, `${name} is up to date, but there is no local copy`)
        return local
      }
      const names = new Set([formatReference(reference), `${prefix}${fetched.manifestDigest}`])
      return await this.add({
        config: fetched.config,
        layers: fetched.layers,
        names: [...names],
        signal: options.signal,
      })
    } catch (error) {
      if (error instanceof ImageError || options.signal.aborted) throw error
      throw new ImageError(
        'ErrImagePull',
        `failed to pull and unpack image "${formatReference(reference)}": ${messageOf(error)}`,
        { cause: error },
      )
    }
  }

  /** Returns the layer's directory, unpacking the layer if necessary. */
  async #unpack(layer: LayerArchive, signal: AbortSignal | undefined): Promise<string> {
    const target = this.#layerPath(layer.digest)
    if (this.#isSynced(target) || (layer.path === '' && this.#files.exists(target))) return target
    if (layer.path === '')
      throw new ImageError('ErrImagePull', `layer ${layer.digest} was removed during the pull`)
    await this.#verify(layer)
    const directory = this.temporaryPath()
    this.#files.makeDirectory(directory)
    try {
      const { implied, diffId } = await unpackLayer(this.#options, { archive: layer.path, directory, signal })
      if (implied.length > 0) this.#files.write(this.#notePath('implied', target), implied.join('\n'))
      await this.#publish(directory, target, diffId ?? layer.digest)
    } finally {
      await this.#discard(directory)
    }
    return target
  }

  /**
   * Syncs an unpacked layer and moves it into place. It keeps the existing layer if another kubelet has
   * already published it, or if a container has it mounted.
   */
  async #publish(directory: string, target: string, diffId = ''): Promise<void> {
    // One syncfs(2) costs far less than an fsync for each file.
    await this.#options.processes.run({ command: 'sync', args: ['-f', directory], timeoutMs: syncTimeoutMs })
    if (this.#isSynced(target) || (this.#files.exists(target) && this.#isMounted(target))) return
    const damaged = this.temporaryPath()
    if (this.#files.exists(target)) this.#files.rename(target, damaged)
    this.#files.rename(directory, target)
    this.#files.write(this.#notePath('synced', target), diffId, { isDurable: true })
    await this.#discard(damaged)
  }

  #isSynced(layer: string): boolean {
    return this.#files.exists(this.#notePath('synced', layer)) && this.#files.exists(layer)
  }

  /** Creates the layer that restores the attributes of implied directories, if the image needs one. */
  async #addCorrectionLayer(id: string, layers: readonly string[]): Promise<string | undefined> {
    const wanted = await corrections(
      this.#options,
      layers.map((directory) => {
        const path = this.#notePath('implied', directory)
        const implied = this.#files.exists(path) ? this.#files.readText(path).split('\n') : []
        return { directory, implied: new Set(implied) }
      }),
    )
    if (wanted.size === 0) return undefined
    const target = `${this.#options.directory}/layers/${id.slice('sha256:'.length, 'sha256:'.length + 16)}-top`
    if (this.#isSynced(target)) return target
    const directory = this.temporaryPath()
    try {
      await writeDirectories(this.#options, directory, wanted)
      await this.#publish(directory, target)
    } finally {
      await this.#discard(directory)
    }
    return target
  }

  /** Renames all layers before the first `await`, so that no pull can use one that is about to be deleted. */
  async #removeLayers(layers: readonly string[]): Promise<void> {
    const asides: string[] = []
    for (const layer of layers) {
      if (!this.#files.exists(layer)) continue
      const aside = this.temporaryPath()
      this.#files.rename(layer, aside)
      asides.push(aside)
      this.#undeleted.add(aside)
      for (const kind of ['implied', 'synced'] as const) this.#files.remove(this.#notePath(kind, layer))
    }
    for (const aside of asides) await this.#discard(aside)
  }

  #notePath(kind: 'implied' | 'synced', layer: string): string {
    return `${this.#options.directory}/${kind}/${layer.slice(layer.lastIndexOf('/') + 1)}`
  }

  async #verify(layer: LayerArchive): Promise<void> {
    const { stdout } = await this.#options.processes.run({
      command: 'sha256sum',
      args: ['--', layer.path],
      timeoutMs: 600_000,
    })
    const found = `sha256:${stdout.slice(0, 64)}`
    if (found !== layer.digest) {
      throw new ImageError(
        'ErrImagePull',
        `layer ${layer.digest} has the digest ${found}: it is damaged; pull or load the image again`,
      )
    }
  }

  #image(id: string, all = this.#names()): Image | undefined {
    const path = this.#imagePath(id)
    // If a power cut has damaged the file of an image name, `id` is not a valid digest.
    const stored = /^sha256:[0-9a-f]{64}$/.test(id) ? readState<StoredImage>(this.#files, path) : undefined
    if (stored === undefined) return undefined
    const layers = stored.layers.map((name) => `${this.#options.directory}/layers/${name}`)
    if (!layers.every((layer) => this.#files.exists(layer))) return undefined
    const names = all.get(id) ?? []
    return {
      id,
      names: names.filter((name) => !name.includes('@')),
      digests: names.filter((name) => name.includes('@')),
      sizeBytes: stored.sizeBytes,
      config: { ...stored.config, volumes: stored.config.volumes ?? [] },
      layers,
      architecture: stored.architecture,
      addedMs: this.#files.stat(path)?.modifiedMs,
    }
  }

  /** By image id. */
  #names(): ReadonlyMap<string, readonly string[]> {
    const directory = `${this.#options.directory}/names`
    const found = new Map<string, readonly string[]>()
    for (const file of this.#files.list(directory).filter((one) => !one.endsWith('.new'))) {
      try {
        const id = this.#files.readText(`${directory}/${file}`).trim()
        found.set(id, [...(found.get(id) ?? []), decodeURIComponent(file)])
      } catch (error) {
        // Ignore the error if another process has just removed the file.
        if (this.#files.exists(`${directory}/${file}`)) throw error
      }
    }
    return found
  }

  #namePath(name: string): string {
    return `${this.#options.directory}/names/${encodeURIComponent(name)}`
  }

  #imagePath(id: string): string {
    return `${this.#options.directory}/images/${id.slice('sha256:'.length)}`
  }

  #layerPath(digest: string): string {
    return `${this.#options.directory}/layers/${digest.slice('sha256:'.length, 'sha256:'.length + 16)}`
  }
}
