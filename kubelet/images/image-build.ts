/**
 * Builds an OCI layout from in-memory files. The digests are reproducible.
 * Source: OCI image-spec layer.md, image-layout.md.
 */
import { pack } from 'tar-stream'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { Files } from '../../lib/platform/files.ts'
import { blobDigestOf } from './blob.ts'
import { packed } from './layers.ts'
import { imageMediaTypes } from './manifest.ts'

export type RootfsEntry =
  | {
      readonly type: 'file'
      readonly path: string
      readonly content: Uint8Array | string
      readonly mode: number
    }
  | {
      readonly type: 'directory'
      readonly path: string
      readonly mode: number
      /** User and group; default root. */
      readonly owner?: number
    }
  | { readonly type: 'symlink'; readonly path: string; readonly target: string }

export interface ImageDescription {
  /** `skedia.local/web:1` */
  readonly name: string
  readonly architecture: string
  /** Lowest first. */
  readonly layers: readonly (readonly RootfsEntry[])[]
  readonly config: Readonly<Record<string, unknown>>
}

/** Writes the images to `directory` as an OCI layout with shared layers. */
export async function writeLayout(
  platform: { readonly files: Files; readonly crypto: Crypto },
  directory: string,
  images: readonly ImageDescription[],
): Promise<void> {
  const { files, crypto } = platform
  files.makeDirectory(`${directory}/blobs/sha256`)
  const put = (mediaType: string, bytes: Uint8Array) => {
    const digest = blobDigestOf(crypto, bytes)
    files.write(`${directory}/blobs/${digest.replace(':', '/')}`, bytes)
    return { mediaType, digest, size: bytes.length }
  }
  const json = (value: unknown) => new TextEncoder().encode(JSON.stringify(value))
  const manifests: unknown[] = []
  for (const image of images) {
    const layers = []
    for (const entries of image.layers) layers.push(put(imageMediaTypes.ociLayer, await layerOf(entries)))
    const config = put(
      imageMediaTypes.ociConfig,
      json({
        created: '2026-01-01T00:00:00Z',
        architecture: image.architecture,
        os: 'linux',
        config: image.config,
        rootfs: { type: 'layers', diff_ids: layers.map((layer) => layer.digest) },
        history: [{ created: '2026-01-01T00:00:00Z', created_by: 'skedia' }],
      }),
    )
    const manifest = put(
      imageMediaTypes.ociManifest,
      json({ schemaVersion: 2, mediaType: imageMediaTypes.ociManifest, config, layers }),
    )
    const annotations = {
      'org.opencontainers.image.ref.name': image.name,
      'io.containerd.image.name': image.name,
    }
    manifests.push({ ...manifest, platform: { architecture: image.architecture, os: 'linux' }, annotations })
  }
  files.write(
    `${directory}/index.json`,
    json({ schemaVersion: 2, mediaType: imageMediaTypes.ociIndex, manifests }),
  )
  files.write(`${directory}/oci-layout`, json({ imageLayoutVersion: '1.0.0' }))
}

/** An uncompressed layer; times are 0 so that its digest depends on its content only. */
export async function layerOf(entries: readonly RootfsEntry[]): Promise<Uint8Array> {
  const archive = pack()
  const mtime = new Date(0)
  for (const entry of entries) {
    const owner = entry.type === 'directory' ? (entry.owner ?? 0) : 0
    const name = entry.path.replace(/^\//, '')
    const header = { name, mtime, uid: owner, gid: owner, uname: '', gname: '' }
    if (entry.type === 'directory') {
      archive.entry({ ...header, name: `${header.name}/`, type: 'directory', mode: entry.mode })
    } else if (entry.type === 'symlink') {
      archive.entry({ ...header, type: 'symlink', linkname: entry.target, mode: 0o777 })
    } else {
      const content =
        typeof entry.content === 'string' ? new TextEncoder().encode(entry.content) : entry.content
      archive.entry({ ...header, type: 'file', mode: entry.mode }, Buffer.from(content))
    }
  }
  archive.finalize()
  return await packed(archive)
}
