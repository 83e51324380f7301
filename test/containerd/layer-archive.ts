/** Writes layers that no well-behaved tar library would. Each character of a name is one byte. */
import { createHash } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { imageMediaTypes } from '../../kubelet/images/manifest.ts'

const typeFlags = { file: '0', link: '1', symlink: '2', device: '3', directory: '5', pipe: '6' } as const

export interface TarEntry {
  readonly type: keyof typeof typeFlags
  readonly name: string
  readonly target?: string
  readonly mode?: number
  readonly owner?: number
  readonly sizeBytes?: number
  /** In place of `sizeBytes`. */
  readonly body?: Buffer
  /** The name of an extended attribute. */
  readonly attribute?: string
}

/** `cap_net_bind_service=ep` */
const capability = `\x01\0\0\x02\0\x04${'\0'.repeat(14)}`

export function archiveOf(entries: readonly TarEntry[], content: Uint8Array = Buffer.of(120)): Buffer {
  const blocks = entries.flatMap((entry, index) => {
    const { type, name, target = '', mode = 0o755, owner = 0, attribute } = entry
    const value = attribute === 'security.capability' ? capability : 'y'
    const records = [
      ...(name.length > 100 ? [['path', name]] : []),
      ...(owner > 0
        ? [
            ['uid', `${owner}`],
            ['gid', `${owner + 1}`],
          ]
        : []),
      ...(attribute ? [[`SCHILY.xattr.${attribute}`, value]] : []),
    ].map((pair) => paxRecord(pair.join('=')))
    const body = entry.body ?? Buffer.alloc(type === 'file' ? (entry.sizeBytes ?? 0) : 0, content)
    const header = { name, target, mode, time: 1_000_000_000 + index }
    return [
      ...(records.length > 0
        ? member({ ...header, flag: 'x' }, Buffer.from(records.join(''), 'latin1'))
        : []),
      ...member({ ...header, flag: typeFlags[type] }, body),
    ]
  })
  return Buffer.concat([...blocks, Buffer.alloc(1024)])
}

/** A record starts with its own length. */
function paxRecord(text: string): string {
  const rest = text.length + 2
  return `${rest + `${rest + `${rest}`.length}`.length} ${text}\n`
}

function member(
  header: { name: string; target: string; mode: number; time: number; flag: string },
  body: Buffer,
): readonly Buffer[] {
  const block = Buffer.alloc(512)
  const octal = (value: number, at: number, width: number) =>
    block.write(value.toString(8).padStart(width - 1, '0'), at)
  block.write(header.name, 0, 100, 'latin1')
  octal(header.mode, 100, 8)
  octal(body.length, 124, 12)
  octal(header.time, 136, 12)
  block.write(`        ${header.flag}${header.target}`, 148, 109, 'latin1')
  block.write('ustar\x0000', 257)
  if (header.flag === typeFlags.device) block.write('0000001\x000000003', 329)
  const sum = block.reduce((total, byte) => total + byte, 0)
  octal(sum, 148, 8)
  return [block, body, Buffer.alloc((512 - (body.length % 512)) % 512)]
}

/** Writes an OCI layout of one image. */
export function writeImage(
  directory: string,
  image: {
    readonly name: string
    readonly architecture: string
    readonly archives: readonly Buffer[]
    readonly config?: object
  },
  gzip?: (archive: Buffer) => Buffer,
): void {
  const digestOf = (bytes: Buffer) => `sha256:${createHash('sha256').update(bytes).digest('hex')}`
  const put = (mediaType: string, bytes: Buffer) => {
    const digest = digestOf(bytes)
    writeFileSync(`${directory}/blobs/${digest.replace(':', '/')}`, bytes)
    return { mediaType, digest, size: bytes.length }
  }
  const json = (value: object) => Buffer.from(JSON.stringify(value))
  mkdirSync(`${directory}/blobs/sha256`, { recursive: true })
  const { name, architecture, archives } = image
  const layers = archives.map((one) =>
    gzip ? put(`${imageMediaTypes.ociLayer}+gzip`, gzip(one)) : put(imageMediaTypes.ociLayer, one),
  )
  const rootfs = { type: 'layers', diff_ids: archives.map(digestOf) }
  const config = put(
    imageMediaTypes.ociConfig,
    json({ architecture, os: 'linux', rootfs, config: image.config }),
  )
  const mediaType = imageMediaTypes.ociManifest
  const manifest = put(mediaType, json({ schemaVersion: 2, mediaType, config, layers }))
  const manifests = [{ ...manifest, annotations: { 'io.containerd.image.name': name } }]
  writeFileSync(`${directory}/index.json`, json({ schemaVersion: 2, manifests }))
  writeFileSync(`${directory}/oci-layout`, json({ imageLayoutVersion: '1.0.0' }))
}
