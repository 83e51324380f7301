/**
 * Loads images from an OCI layout (a directory or a tar file) or from the output of `docker save`.
 * Source: OCI image-spec image-layout.md; Docker image spec v1.2 "Combined Image JSON + Filesystem
 * Changeset".
 */
import { canonicalPath, kindAt } from '../../lib/platform/host/canonical-path.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { removeLargeTree } from '../state/large-trees.ts'
import { type Image, ImageError } from './image-service.ts'
import { type ImageStore } from './image-store.ts'
import { blobDigestOf, type LayerArchive } from './blob.ts'
import { type Descriptor, parseDockerManifest, parseImageManifest, pickPlatform } from './manifest.ts'
import { formatReference, parseReference } from './reference.ts'

export interface ImageLoadOptions {
  /** A directory or a tar file, compressed or not. */
  readonly path: string
  /** Overrides the name in the archive. Required if there is none. */
  readonly name?: string | undefined
  readonly architecture: string
}

export interface LoadPlatform {
  readonly files: Files
  readonly processes: Processes
  readonly crypto: Crypto
}

/** Loads every image in an archive into the store. @throws ImageError */
export async function loadArchive(
  platform: LoadPlatform,
  store: ImageStore,
  options: ImageLoadOptions,
): Promise<readonly Image[]> {
  const { files } = platform
  if (!files.exists(options.path)) throw new ImageError('ErrImagePull', 'there is no such file')
  const directory = store.temporaryPath()
  files.makeDirectory(directory)
  try {
    const source = await open(platform, options.path, directory)
    if (files.exists(`${source}/index.json`)) return await loadLayout(platform, store, source, options)
    if (files.exists(`${source}/manifest.json`)) return await loadDocker(platform, store, source, options)
  } finally {
    await removeLargeTree(platform, directory)
  }
  throw new ImageError(
    'ErrImagePull',
    'it holds neither index.json (OCI layout) nor manifest.json (docker save)',
  )
}

async function open(platform: LoadPlatform, path: string, directory: string): Promise<string> {
  if (kindAt(platform.files, path) === 'directory') return path
  const target = `${directory}/archive`
  platform.files.makeDirectory(target)
  const result = await platform.processes.run({
    command: 'tar',
    args: ['-xf', path, '-C', target, '--no-same-owner', '--no-same-permissions'],
    timeoutMs: 600_000,
    allowFailure: true,
  })
  if (result.code !== 0)
    throw new ImageError(
      'ErrImagePull',
      `it is not a tar archive (${result.stderr.trim().split('\n')[0] ?? ''})`,
    )
  return target
}

type Loading = readonly [LoadPlatform, ImageStore, string, ImageLoadOptions]

async function loadLayout(...[platform, store, source, options]: Loading): Promise<readonly Image[]> {
  const index = parseImageManifest(platform.files.readBytes(`${source}/index.json`))
  if (index.kind !== 'index') throw new ImageError('ErrImagePull', 'index.json is not an image index')
  const images: Image[] = []
  for (const entry of index.manifests) {
    // Skip attestations and signatures, which Docker lists beside the image.
    if (entry.annotations['io.containerd.manifest.subject'] !== undefined) continue
    const { manifest, digests } = imageManifest(platform, source, entry, options)
    const reference = parseReference(options.name ?? nameOf(entry))
    const config = blob(platform, source, manifest.config.digest)
    const layers = manifest.layers.map(({ digest }) => layerAt(platform, digest, blobPath(source, digest)))
    const loadedDigests = digests.map((digest) => formatReference({ ...reference, digest }))
    images.push(await store.add({ config, layers, names: [formatReference(reference)], loadedDigests }))
  }
  return images
}

/** `ref.name` may hold a full name or only a tag. A single word is a name unless it looks like a version. */
function nameOf({ annotations, digest }: Descriptor): string {
  const name = annotations['io.containerd.image.name'] ?? annotations['org.opencontainers.image.ref.name']
  if (name && !/^(latest|v?\d+)([._-][\w.-]*)?$/.test(name)) return name
  const problem = name
    ? `has only the tag ${name}; name it with --tag NAME:${name}`
    : 'has no name; set one with --tag'
  throw new ImageError('ErrImagePull', `the image ${digest} ${problem}`)
}

function imageManifest(platform: LoadPlatform, source: string, entry: Descriptor, options: ImageLoadOptions) {
  let manifest = parseImageManifest(blob(platform, source, entry.digest))
  const digests = [entry.digest]
  if (manifest.kind === 'index') {
    const matching = pickPlatform(manifest.manifests, options.architecture)
    if (matching === undefined)
      throw new ImageError('ErrImagePull', `it has no image for linux/${options.architecture}`)
    manifest = parseImageManifest(blob(platform, source, matching.digest))
    digests.push(matching.digest)
  }
  if (manifest.kind === 'index')
    throw new ImageError('ErrImagePull', 'nested image indexes are not supported')
  return { manifest, digests }
}

async function loadDocker(...[platform, store, source, options]: Loading): Promise<readonly Image[]> {
  const entries = parseDockerManifest(platform.files.readBytes(`${source}/manifest.json`))
  const existing = (path: string): string => {
    if (kindAt(platform.files, inside(source, path)) === 'file') return inside(source, path)
    throw new ImageError('ErrImagePull', `${path} is missing`)
  }
  const images: Image[] = []
  for (const entry of entries) {
    const names = options.name === undefined ? entry.names : [options.name]
    if (names.length === 0)
      throw new ImageError('ErrImagePull', 'an image in it has no name; set one with --tag')
    const config = platform.files.readBytes(existing(entry.configPath))
    const layers: LayerArchive[] = []
    for (const archive of entry.layerPaths.map(existing))
      layers.push(layerAt(platform, await archiveDigest(platform, archive), archive))
    images.push(
      await store.add({ config, layers, names: names.map((name) => formatReference(parseReference(name))) }),
    )
  }
  return images
}

async function archiveDigest(platform: LoadPlatform, path: string): Promise<string> {
  const { stdout } = await platform.processes.run({
    command: 'sha256sum',
    args: ['--', path],
    timeoutMs: 600_000,
  })
  return `sha256:${stdout.slice(0, 64)}`
}

/** Resolves a path inside the archive, and rejects one that escapes it. */
function inside(source: string, path: string): string {
  if (path.startsWith('/') || path.split('/').includes('..'))
    throw new ImageError('ErrImagePull', `the archive refers to ${path}, which is outside of it`)
  return `${source}/${path}`
}

function layerAt({ files }: LoadPlatform, digest: string, path: string): LayerArchive {
  if (kindAt(files, path) !== 'file')
    throw new ImageError('ErrImagePull', `the archive lacks the layer ${digest}`)
  return { digest, path, sizeBytes: files.stat(canonicalPath(files, path))?.sizeBytes ?? 0 }
}

function blobPath(source: string, digest: string): string {
  return `${source}/blobs/${digest.replace(':', '/')}`
}

function blob(platform: LoadPlatform, source: string, digest: string): Uint8Array {
  const path = blobPath(source, digest)
  if (!platform.files.exists(path))
    throw new ImageError('ErrImagePull', `the OCI layout lacks the blob ${digest}`)
  const bytes = platform.files.readBytes(path)
  const found = blobDigestOf(platform.crypto, bytes)
  if (found !== digest)
    throw new ImageError('ErrImagePull', `the blob ${digest} has the digest ${found}: the layout is damaged`)
  return bytes
}
