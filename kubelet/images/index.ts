/** The image API for the CLI: open a store, load archives and build the sample images. */
import type { Platform } from '../../lib/platform/platform.ts'
import { loadArchive, type ImageLoadOptions } from './archive.ts'
import { writeLayout } from './image-build.ts'
import type { Image } from './image-service.ts'
import { ImageStore } from './image-store.ts'
import { createRegistry, type RegistryOptions } from './registry.ts'
import { webImageNames, webImages } from './web-image.ts'

export { type Image, ImageError, type ImageService } from './image-service.ts'
export { webImageNames } from './web-image.ts'

export type ImagePlatform = Pick<Platform, 'clock' | 'crypto' | 'files' | 'log' | 'network' | 'processes'>

export interface ImageStoreConfig
  extends Pick<RegistryOptions, 'environment' | 'hostGateway' | 'hostLoopback' | 'loginFiles'> {
  /** May be shared by the nodes of a machine. */
  readonly directory: string
  /** `amd64`, `arm64` */
  readonly architecture: string
  readonly registryMirrors?: RegistryOptions['mirrors'] | undefined
  /** PEM CA certificates to trust in addition to the system's. */
  readonly certificateAuthority?: string | undefined
}

/** Opens an image store, creating it if necessary. */
export function openImageStore(platform: ImagePlatform, config: ImageStoreConfig): ImageStore {
  const { clock, crypto, files, log, network, processes } = platform
  const registry = createRegistry({
    clock,
    crypto,
    files,
    log,
    network,
    architecture: config.architecture,
    mirrors: config.registryMirrors ?? {},
    certificateAuthority: config.certificateAuthority,
    environment: config.environment,
    hostGateway: config.hostGateway,
    hostLoopback: config.hostLoopback,
    loginFiles: config.loginFiles,
  })
  return new ImageStore({ clock, files, processes, crypto, log, directory: config.directory, registry })
}

/** `skedia image load`: an OCI layout or a docker archive. @throws ImageError */
export async function loadImages(
  platform: ImagePlatform,
  config: ImageStoreConfig,
  options: Omit<ImageLoadOptions, 'architecture'>,
): Promise<readonly Image[]> {
  return await loadArchive(platform, openImageStore(platform, config), {
    ...options,
    architecture: config.architecture,
  })
}

/**
 * Builds `skedia.local/web:1` and `:2` from a static busybox, unless they are already in the store.
 * @throws FilesError if there is no busybox at `busyboxPath` (default /bin/busybox)
 */
export async function buildWebImages(
  platform: ImagePlatform,
  config: ImageStoreConfig & { readonly busyboxPath?: string | undefined },
): Promise<readonly Image[]> {
  const store = openImageStore(platform, config)
  const found = await Promise.all(webImageNames.map((name) => store.find(name)))
  const present = found.filter((image) => image !== undefined)
  if (present.length === webImageNames.length) return present
  const busybox = platform.files.readBytes(config.busyboxPath ?? '/bin/busybox')
  const layout = store.temporaryPath()
  try {
    await writeLayout(platform, layout, webImages(busybox, config.architecture))
    return await loadArchive(platform, store, { path: layout, architecture: config.architecture })
  } finally {
    platform.files.removeTree(layout)
  }
}
