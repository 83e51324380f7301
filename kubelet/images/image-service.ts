/**
 * The image service interface, which resolves a name to layers and a config. Implemented by `image-store.ts`,
 * by `cri-images.ts` and by the fake node host.
 */

/** The execution parameters of an image config (OCI image-spec, config.md). */
export interface ImageConfig {
  readonly entrypoint: readonly string[]
  readonly command: readonly string[]
  /** `NAME=value` */
  readonly environment: readonly string[]
  readonly user: string
  readonly workingDirectory: string
  readonly stopSignal: string | undefined
  /** The paths of `VOLUME` instructions. */
  readonly volumes: readonly string[]
}

export interface Image {
  /** `sha256:…` of the configuration. */
  readonly id: string
  /** Full names, `registry/repository:tag`. */
  readonly names: readonly string[]
  /** `registry/repository@sha256:…` of the manifests by which it was pulled. */
  readonly digests: readonly string[]
  readonly sizeBytes: number
  readonly config: ImageConfig
  /** Directories of unpacked layers, lowest first. */
  readonly layers: readonly string[]
  /** The OCI name, if known. */
  readonly architecture?: string | undefined
  /** When it was last pulled or loaded, if known. */
  readonly addedMs?: number | undefined
}

export type ImageSummary = Omit<Image, 'config' | 'layers'>

/** An image is unavailable. `reason` becomes the container's waiting reason. */
export class ImageError extends Error {
  readonly reason: 'ErrImagePull' | 'InvalidImageName' | 'ErrImageNeverPull' | 'RegistryUnavailable'
  readonly httpStatus: number | undefined
  constructor(
    reason: ImageError['reason'],
    message: string,
    options?: { cause?: unknown; httpStatus?: number },
  ) {
    super(message, options)
    this.name = 'ImageError'
    this.reason = reason
    this.httpStatus = options?.httpStatus
  }
}

export interface RegistryCredentials {
  readonly username: string
  readonly password: string
}

export interface ImageService {
  /** Returns the image if it is present with all its layers. @throws ImageError InvalidImageName */
  find(name: string): Promise<Image | undefined>
  /** @throws ImageError */
  pull(
    name: string,
    options: { readonly credentials?: RegistryCredentials | undefined; readonly signal: AbortSignal },
  ): Promise<Image>
  list(): Promise<readonly ImageSummary[]>
  /** Returns false, and keeps the image, if a container is using it. */
  remove(id: string): Promise<boolean>
  /**
   * Deletes what dead processes and failed deletions have left, which may be a half-unpacked layer. A path
   * that cannot be deleted is logged, and is tried again in the next call.
   */
  removeLeftovers?(): Promise<void>
}
