/** Builds the images of scenarios, and serves them on loopback under the name of any registry. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { gzipSync } from 'node:zlib'
import { pack } from 'tar-stream'
import { packed } from '../../../kubelet/images/layers.ts'
import { imageMediaTypes } from '../../../kubelet/images/manifest.ts'
import { machineArchitecture } from '../../../kubelet/index.ts'

const port = 5000
export const mirrors = {
  'registry.test': `http://127.0.0.1:${port}`,
  'docker.io': `http://127.0.0.1:${port}`,
}

/** Any other field belongs to the image's config. */
export interface ImageFields {
  /** Above the base layer. `README.md` describes the entries. */
  readonly layers?: readonly (readonly string[])[]
  /** Makes the image an index. `native` is this machine's architecture. */
  readonly platforms?: readonly string[]
}

interface Descriptor {
  readonly mediaType: string
  readonly digest: string
  readonly size: number
}

const baseEntries = [
  ...['bin/', 'etc/', 'var/', 'run/', 'home/', 'root/ 700', 'tmp/ 1777', 'home/app/ 750 1000:1000'],
  ...['sh', 'cat', 'echo', 'true', 'false', 'sleep', 'env', 'test'].map((name) => `bin/${name} -> busybox`),
  'var/run -> /run',
  'etc/passwd 644 0:0 root:x:0:0::/root:/bin/sh\napp:x:1000:1001::/home/app:/bin/sh\n',
  'etc/group 644 0:0 root:x:0:\nwheel:x:10:root\nstaff:x:50:other,app\napp:x:1001:\n',
]

export class TestImageRegistry {
  readonly #blobs = new Map<string, { readonly mediaType: string; readonly bytes: Uint8Array }>()
  /** Digests by `repository:tag`. */
  readonly #tags = new Map<string, string>()
  readonly #server = createServer((request, response) => this.#serve(request, response))
  readonly #base: Descriptor[] = []

  async start(): Promise<void> {
    const programs = Object.entries({ busybox: '/bin/busybox', see: 'test/upstream/node/see.sh' }).map(
      ([name, path]) => `bin/${name} 755 0:0 ${readFileSync(path, 'latin1')}`,
    )
    this.#base.push(this.#put(imageMediaTypes.ociLayer, await archiveOf([...baseEntries, ...programs])))
    await once(this.#server.listen(port, '127.0.0.1'), 'listening')
  }

  close(): void {
    this.#server.close()
  }

  /** No two names get the same image. */
  async push(name: string, { layers = [], platforms, ...config }: ImageFields): Promise<void> {
    const json = (mediaType: string, value: object) =>
      this.#put(mediaType, Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType, ...value })))
    const archives = await Promise.all(layers.map(archiveOf))
    const native = machineArchitecture()
    const manifest = json(imageMediaTypes.ociManifest, {
      config: json(imageMediaTypes.ociConfig, {
        architecture: native,
        os: 'linux',
        config: { ...config, Labels: { name } },
        rootfs: {
          type: 'layers',
          diff_ids: [...this.#base.map(({ digest }) => digest), ...archives.map(digestOf)],
        },
      }),
      layers: [
        ...this.#base,
        ...archives.map((bytes) => this.#put(`${imageMediaTypes.ociLayer}+gzip`, gzipSync(bytes))),
      ],
    })
    const manifests = platforms?.map((text) => {
      const [os, architecture] = text.replace('native', native).split('/')
      return { ...manifest, platform: { os, architecture } }
    })
    this.#tags.set(name, (manifests ? json(imageMediaTypes.ociIndex, { manifests }) : manifest).digest)
  }

  digestOf(name: string): string | undefined {
    return this.#tags.get(name)
  }

  /** Digests depend on the machine's BusyBox, so they become `INDEX`, `MANIFEST` or `CONFIG`. */
  withoutDigests(text: string): string {
    return text.replace(
      /sha256:\w{64}/g,
      (digest) => this.#blobs.get(digest)?.mediaType.split('.')[3]?.toUpperCase() ?? digest,
    )
  }

  #put(mediaType: string, bytes: Uint8Array): Descriptor {
    const digest = digestOf(bytes)
    this.#blobs.set(digest, { mediaType, bytes })
    return { mediaType, digest, size: bytes.length }
  }

  #serve({ url = '', headers }: IncomingMessage, response: ServerResponse): void {
    const [, repository = '', reference = ''] = /^\/v2\/(.+)\/(?:manifests|blobs)\/([^?]+)/.exec(url) ?? []
    const digest = this.#tags.get(`${repository}:${reference}`) ?? reference
    const blob = this.#blobs.get(digest)
    if (repository.includes('private') && headers.authorization !== `Basic ${btoa('user:pass:word')}`)
      response.writeHead(401, { 'www-authenticate': 'Basic realm="scenarios"' }).end()
    else if (blob === undefined) response.writeHead(404).end()
    else
      response
        .writeHead(200, {
          'content-type': blob.mediaType,
          'content-length': blob.bytes.length,
          'docker-content-digest': digest,
        })
        .end(blob.bytes)
  }
}

function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash('sha256').update(bytes).digest('hex')}`
}

function archiveOf(entries: readonly string[]): Promise<Uint8Array> {
  const archive = pack()
  for (const entry of entries) {
    const [name = '', mode = '755', third = '0:0', ...words] = entry.split(' ')
    const [uid = 0, gid = 0] = third.split(':').map(Number)
    const header = { name, mtime: new Date(0) }
    const owned = { ...header, mode: Number.parseInt(mode, 8), uid, gid }
    if (mode.endsWith('>'))
      archive.entry({ ...header, type: mode === '->' ? 'symlink' : 'link', linkname: third, mode: 0o755 })
    else if (name.endsWith('/')) archive.entry({ ...owned, type: 'directory' })
    else archive.entry(owned, Buffer.from(words.join(' '), 'latin1'))
  }
  archive.finalize()
  return packed(archive)
}
