/**
 * A content-addressed image store. Several kubelets can share one directory, because every entry is written
 * under a temporary name and then renamed, each image name has its own file, and nothing is modified in
 * place.
 *
 *     images/layers/<16 hex>    an unpacked layer, named by its archive's digest
 *            implied/<16 hex>   parent directories that have no entry in the layer's archive
 *            images/<64 hex>    image metadata, named by the config digest
 *            names/<name>       the config digest that a name refers to
 *            tmp/<pid>-<64 hex> a layer download, from which a failed pull resumes
 *
 * Content is verified before it is used, and an entry in images/ always has all of its layers.
 */
import { assert, messageOf } from '../../platform/assert.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { Files } from '../../platform/files.ts'
import type { Log } from '../../platform/log.ts'
import type { Processes } from '../../platform/processes.ts'
import { digestOf, type LayerArchive } from './blob.ts'
import { type Image, ImageError, type ImageService, type RegistryCredentials } from './image-service.ts'
import { corrections, writeDirectories } from './implied-directories.ts'
import { unpackLayer } from './layers.ts'
import { parseConfigFile } from './manifest.ts'
import { formatReference, parseReference } from './reference.ts'
import type { Registry } from './registry.ts'

/** How long the downloads of a failed pull are kept for a retry. */
const archiveKeptMs = 3_600_000

export interface ImageStoreOptions {
  readonly clock: Clock
  readonly files: Files
  readonly processes: Processes
  readonly crypto: Crypto
  readonly log: Log
  readonly directory: string
  readonly registry: Registry
}

interface StoredImage {
  readonly version: 1
  readonly id: string
  readonly sizeBytes: number
  /** Earlier releases did not store `volumes`. */
  readonly config: Omit<Image['config'], 'volumes'> & Partial<Pick<Image['config'], 'volumes'>>
  readonly layers: readonly string[]
}

export class ImageStore implements ImageService {
  readonly #options: ImageStoreOptions
  readonly #files: Files
  readonly #pulls = new Map<string, Promise<Image>>()
  /** The paths of downloads in progress. */
  readonly #archives = new Set<string>()
  #sequence = 0

  /** Creates the directories and cleans up after crashed processes. */
  constructor(options: ImageStoreOptions) {
    this.#options = options
    this.#files = options.files
    for (const name of ['layers', 'implied', 'images', 'names', 'tmp'])
      this.#files.makeDirectory(`${options.directory}/${name}`, { mode: 0o711 })
    this.#clearTemporaries()
  }

  async find(name: string): Promise<Image | undefined> {
    const path = this.#namePath(formatReference(parseReference(name)))
    return this.#files.exists(path) ? this.#image(this.#files.readText(path).trim()) : undefined
  }

  pull(
    name: string,
    options: { readonly credentials?: RegistryCredentials | undefined; readonly signal: AbortSignal },
  ): Promise<Image> {
    const running = this.#pulls.get(name)
    if (running !== undefined) return running
    const pulling = this.#pull(name, options).finally(() => this.#pulls.delete(name))
    this.#pulls.set(name, pulling)
    return pulling
  }

  async list(): Promise<readonly Image[]> {
    return this.#files
      .list(`${this.#options.directory}/images`)
      .map((hex) => this.#image(`sha256:${hex}`))
      .filter((image) => image !== undefined)
  }

  async remove(id: string): Promise<boolean> {
    const image = this.#image(id)
    if (image === undefined) return true
    if (image.layers.some((layer) => this.#isMounted(layer))) return false
    for (const name of [...image.names, ...image.digests]) this.#files.remove(this.#namePath(name))
    this.#files.remove(this.#imagePath(id))
    const used = new Set((await this.list()).flatMap((other) => other.layers))
    for (const layer of image.layers) if (!used.has(layer)) this.#removeLayer(layer)
    return true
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
    const path = () => `${this.#options.directory}/tmp/${this.#options.processes.pid}-${this.#sequence}`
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
    readonly signal?: AbortSignal | undefined
  }): Promise<Image> {
    const { crypto } = this.#options
    const id = digestOf(crypto, options.config)
    const { config, diffIds } = parseConfigFile(options.config)
    if (diffIds.length !== options.layers.length) {
      throw new ImageError(
        'ErrImagePull',
        `image ${options.names.join(', ')} is corrupt: it has ${options.layers.length} layers, but its config lists ${diffIds.length}`,
      )
    }
    const layers: string[] = []
    try {
      for (const layer of options.layers) layers.push(await this.#unpack(layer, options.signal))
    } finally {
      for (const layer of options.layers) if (layer.path !== '') this.#files.remove(layer.path)
    }
    const top = this.#addCorrectionLayer(id, layers)
    if (top !== undefined) layers.push(top)
    const stored: StoredImage = {
      version: 1,
      id,
      sizeBytes: options.layers.reduce((sum, layer) => sum + layer.sizeBytes, options.config.length),
      config,
      layers: layers.map((path) => path.slice(path.lastIndexOf('/') + 1)),
    }
    this.#files.write(this.#imagePath(id), JSON.stringify(stored))
    for (const name of options.names) this.#files.write(this.#namePath(name), `${id}\n`)
    const image = this.#image(id)
    if (image === undefined)
      throw new ImageError(
        'ErrImagePull',
        `image ${id} was deleted while it was being added: is another process cleaning ${this.#options.directory}?`,
      )
    return image
  }

  /** Adopts the layer downloads of dead processes and deletes their other temporary files. */
  #clearTemporaries(): void {
    const { directory, processes } = this.#options
    for (const name of this.#files.list(`${directory}/tmp`)) {
      const [pid = '', rest = ''] = name.split('-')
      if (processes.find(Number(pid)) !== undefined) continue
      const own = `${directory}/tmp/${processes.pid}-${rest}`
      if (/^\d+-[0-9a-f]{64}$/.test(name) && !this.#files.exists(own))
        this.#files.rename(`${directory}/tmp/${name}`, own)
      else this.#files.remove(`${directory}/tmp/${name}`)
    }
  }

  /** Deletes expired downloads. */
  #clearArchives(): void {
    const { directory, processes, clock } = this.#options
    for (const name of this.#files.list(`${directory}/tmp`)) {
      const path = `${directory}/tmp/${name}`
      if (!new RegExp(`^${processes.pid}-[0-9a-f]{64}`).test(name) || this.#archives.has(path)) continue
      const ageMs = clock.wallMs() - (this.#files.stat(path)?.modifiedMs ?? 0)
      if (ageMs > archiveKeptMs) this.#files.remove(path)
    }
  }

  /** Reserves download paths for one pull. Concurrent pulls of the same layer get different paths. */
  #openArchives(): { pathOf(digest: string): string; close(): void } {
    const paths = new Map<string, string>()
    const base = `${this.#options.directory}/tmp/${this.#options.processes.pid}`
    return {
      pathOf: (digest) => {
        const known = paths.get(digest)
        if (known !== undefined) return known
        let path = `${base}-${digest.slice('sha256:'.length)}`
        while (this.#archives.has(path)) path += 'x'
        this.#archives.add(path)
        paths.set(digest, path)
        return path
      },
      close: () => {
        for (const path of paths.values()) this.#archives.delete(path)
      },
    }
  }

  async #pull(
    name: string,
    options: { readonly credentials?: RegistryCredentials | undefined; readonly signal: AbortSignal },
  ): Promise<Image> {
    const reference = parseReference(name)
    this.#clearArchives()
    const archives = this.#openArchives()
    try {
      const local = await this.find(name)
      const prefix = `${reference.registry}/${reference.repository}@`
      const fetched = await this.#options.registry.fetch(reference, {
        ...options,
        localDigests: local?.digests
          .filter((one) => one.startsWith(prefix))
          .map((one) => one.slice(prefix.length)),
        hasLayer: (digest) => this.#files.exists(this.#layerPath(digest)),
        archivePath: archives.pathOf,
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
    } finally {
      archives.close()
    }
  }

  /** Returns the layer's directory, unpacking the layer if necessary. */
  async #unpack(layer: LayerArchive, signal: AbortSignal | undefined): Promise<string> {
    const target = this.#layerPath(layer.digest)
    if (this.#files.exists(target)) return target
    await this.#verify(layer)
    const directory = this.temporaryPath()
    this.#files.makeDirectory(directory)
    try {
      const implied = await unpackLayer(this.#options, { archive: layer.path, directory, signal })
      if (implied.length > 0) this.#files.write(this.#impliedPath(target), implied.join('\n'))
      if (!this.#files.exists(target)) this.#files.rename(directory, target)
    } finally {
      this.#files.remove(directory)
      this.#files.remove(`${directory}.names`)
    }
    return target
  }

  /** Creates the layer that restores the attributes of implied directories, if the image needs one. */
  #addCorrectionLayer(id: string, layers: readonly string[]): string | undefined {
    const wanted = corrections(
      this.#files,
      layers.map((directory) => {
        const path = this.#impliedPath(directory)
        const implied = this.#files.exists(path) ? this.#files.readText(path).split('\n') : []
        return { directory, implied: new Set(implied) }
      }),
    )
    if (wanted.size === 0) return undefined
    const target = `${this.#options.directory}/layers/${id.slice('sha256:'.length, 'sha256:'.length + 16)}-top`
    if (this.#files.exists(target)) return target
    const directory = this.temporaryPath()
    writeDirectories(this.#files, directory, wanted)
    this.#files.rename(directory, target)
    return target
  }

  #removeLayer(layer: string): void {
    this.#files.remove(layer)
    this.#files.remove(this.#impliedPath(layer))
  }

  #impliedPath(layer: string): string {
    return `${this.#options.directory}/implied/${layer.slice(layer.lastIndexOf('/') + 1)}`
  }

  async #verify(layer: LayerArchive): Promise<void> {
    const { stdout } = await this.#options.processes.run({
      command: 'sha256sum',
      args: ['--binary', layer.path],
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

  #image(id: string): Image | undefined {
    const path = this.#imagePath(id)
    if (!this.#files.exists(path)) return undefined
    const stored = JSON.parse(this.#files.readText(path)) as StoredImage // unsafe: only `add` writes the file
    const layers = stored.layers.map((name) => `${this.#options.directory}/layers/${name}`)
    if (!layers.every((layer) => this.#files.exists(layer))) return undefined
    const names = this.#namesOf(id)
    return {
      id,
      names: names.filter((name) => !name.includes('@')),
      digests: names.filter((name) => name.includes('@')),
      sizeBytes: stored.sizeBytes,
      config: { ...stored.config, volumes: stored.config.volumes ?? [] },
      layers,
    }
  }

  #namesOf(id: string): readonly string[] {
    const directory = `${this.#options.directory}/names`
    return this.#files
      .list(directory)
      .filter((file) => !file.endsWith('.new') && this.#files.readText(`${directory}/${file}`).trim() === id)
      .map(decodeURIComponent)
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
