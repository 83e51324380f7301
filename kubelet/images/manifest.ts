/**
 * Parses and validates OCI and Docker manifests, indexes and image configs. Pure.
 * Source: OCI image-spec manifest.md, image-index.md, config.md; Docker image manifest v2 schema 2.
 */
import type { ImageConfig } from './image-service.ts'

export interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
  readonly platform:
    | { readonly architecture: string; readonly os: string; readonly variant: string | undefined }
    | undefined
  readonly annotations: Readonly<Record<string, string>>
}

export type ImageManifest =
  | { readonly kind: 'index'; readonly manifests: readonly Descriptor[] }
  | { readonly kind: 'image'; readonly config: Descriptor; readonly layers: readonly Descriptor[] }

export interface ImageConfigFile {
  readonly config: ImageConfig
  /** Digests of the uncompressed layers, lowest first. */
  readonly diffIds: readonly string[]
  readonly architecture: string
}

export interface DockerImage {
  readonly configPath: string
  readonly names: readonly string[]
  readonly layerPaths: readonly string[]
}

export const imageMediaTypes = {
  ociIndex: 'application/vnd.oci.image.index.v1+json',
  ociManifest: 'application/vnd.oci.image.manifest.v1+json',
  ociConfig: 'application/vnd.oci.image.config.v1+json',
  ociLayer: 'application/vnd.oci.image.layer.v1.tar',
  dockerList: 'application/vnd.docker.distribution.manifest.list.v2+json',
  dockerManifest: 'application/vnd.docker.distribution.manifest.v2+json',
} as const

/** A malformed manifest or config. */
export class ManifestError extends Error {
  readonly code = 'E_MANIFEST'
  constructor(message: string) {
    super(message)
    this.name = 'ManifestError'
  }
}

/** @throws ManifestError */
export function parseImageManifest(bytes: Uint8Array): ImageManifest {
  const root = record(parseJson(bytes, 'manifest'), 'manifest')
  if (Array.isArray(root.manifests)) {
    return {
      kind: 'index',
      manifests: root.manifests.map((item, index) => descriptor(item, `manifests[${index}]`)),
    }
  }
  if (root.config === undefined || !Array.isArray(root.layers)) {
    throw new ManifestError(
      'manifest has neither "manifests" nor "config" and "layers": schema 1 is not supported',
    )
  }
  return {
    kind: 'image',
    config: descriptor(root.config, 'config'),
    layers: root.layers.map((item, index) => descriptor(item, `layers[${index}]`)),
  }
}

/** @throws ManifestError */
export function parseImageConfig(bytes: Uint8Array): ImageConfigFile {
  const root = record(parseJson(bytes, 'image configuration'), 'image configuration')
  const config = root.config === undefined || root.config === null ? {} : record(root.config, 'config')
  const rootfs = record(root.rootfs, 'rootfs')
  return {
    architecture: text(root.architecture),
    diffIds: texts(rootfs.diff_ids),
    config: {
      entrypoint: texts(config.Entrypoint),
      command: texts(config.Cmd),
      environment: texts(config.Env),
      user: text(config.User),
      workingDirectory: text(config.WorkingDir),
      stopSignal: text(config.StopSignal) || undefined,
      volumes: Object.keys(config.Volumes ? record(config.Volumes, 'config.Volumes') : {}),
    },
  }
}

/** Parses the `manifest.json` of `docker save`. @throws ManifestError */
export function parseDockerManifest(bytes: Uint8Array): readonly DockerImage[] {
  const root = parseJson(bytes, 'manifest.json')
  if (!Array.isArray(root) || root.length === 0) throw new ManifestError('manifest.json lists no image')
  return root.map((value, index) => {
    const where = `manifest.json[${index}]`
    const item = record(value, where)
    const list = (field: string): readonly string[] => {
      const found = item[field] ?? []
      if (Array.isArray(found) && texts(found).length === found.length) return texts(found)
      throw new ManifestError(`${where}.${field} is not a list of strings`)
    }
    if (text(item.Config) === '') throw new ManifestError(`${where} has no Config`)
    return { configPath: text(item.Config), names: list('RepoTags'), layerPaths: list('Layers') }
  })
}

const architectureAliases: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' }

/**
 * Selects the entry for an architecture. The lowest variant wins, because every processor can run it. An
 * entry without a platform matches any. Source: containerd/platforms `compare.go`.
 */
export function pickPlatform(manifests: readonly Descriptor[], architecture: string): Descriptor | undefined {
  const levelOf = ({ platform }: Descriptor): number =>
    Number(/\d+(\.\d+)?/.exec(platform?.variant ?? '')?.[0] ?? 0)
  const [matching] = manifests
    .filter(
      ({ platform }) =>
        platform?.os === 'linux' &&
        (architectureAliases[platform.architecture] ?? platform.architecture) === architecture,
    )
    .sort((a, b) => levelOf(a) - levelOf(b))
  return matching ?? manifests.find((one) => one.platform === undefined)
}

function descriptor(value: unknown, where: string): Descriptor {
  const item = record(value, where)
  const digest = text(item.digest)
  if (!/^sha256:[0-9a-f]{64}$/.test(digest))
    throw new ManifestError(`${where}.digest is "${digest}", not sha256:<64 hex digits>`)
  const size = item.size ?? 0
  if (typeof size !== 'number' || !Number.isSafeInteger(size) || size < 0)
    throw new ManifestError(`${where}.size is ${JSON.stringify(size)}, not a number of bytes`)
  const platform = item.platform ? record(item.platform, `${where}.platform`) : undefined
  return {
    mediaType: text(item.mediaType),
    digest,
    size,
    platform: platform && {
      architecture: text(platform.architecture),
      os: text(platform.os),
      variant: text(platform.variant) || undefined,
    },
    annotations: stringMap(item.annotations),
  }
}

function parseJson(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    throw new ManifestError(`${what} is not JSON`)
  }
}

function record(value: unknown, where: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new ManifestError(`${where} is not an object`)
  return value as Readonly<Record<string, unknown>> // unsafe: each field's type is checked before use
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : ''
}

function texts(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : []
}

function stringMap(value: unknown): Readonly<Record<string, string>> {
  if (typeof value !== 'object' || value === null) return {}
  return Object.fromEntries(
    Object.entries(value).filter((entry): entry is [string, string] => typeof entry[1] === 'string'),
  )
}
