/**
 * The format of a backup: an uncompressed tar archive that standard tools can read.
 *
 *     backup.json     {"format": 1, "createdAt": …}
 *     cluster.json, pki/…, manifests/<node>/…
 *     store.db        the store, as an etcd snapshot
 *     volumes/n1.tar  optional: the data of a node's local claims
 *     SHA256SUMS      of all entries above, in the format of sha256sum
 */
import { extract, pack } from 'tar-stream'
import { valueAt } from '../../api/meta/json.ts'
import { messageOf } from '../../platform/assert.ts'
import { canonicalPath } from '../../platform/canonical-path.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { DiskFile } from '../../platform/disk.ts'
import { toHex } from '../../platform/hex.ts'
import type { Platform } from '../../platform/platform.ts'
import { type ByteSource, readSnapshotStatus } from '../../store/index.ts'
import { CliError } from '../messages/cli-error.ts'
import { type ClusterFile, parseClusterFile } from '../definition/cluster-file.ts'

export interface Backup {
  readonly createdAt: string
  readonly cluster: ClusterFile
  /** Keys and static pods, by path relative to the cluster's directory. */
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly snapshot: ByteSource
  /** By node. */
  readonly volumes?: ReadonlyMap<string, ByteSource> | undefined
}

const format = 1
const chunkBytes = 1024 * 1024
const tarBlockBytes = 512
/** No segment starts with a dot, so no path leaves the cluster's directory. */
const restorablePath = /^(pki|manifests\/n\d+)\/[^./][^/]*$/

/** Writes and syncs `target`. The snapshot is streamed. */
export async function writeBackup(crypto: Crypto, target: DiskFile, backup: Backup): Promise<void> {
  const entries = [
    bytesEntry('backup.json', JSON.stringify({ format, createdAt: backup.createdAt })),
    bytesEntry('cluster.json', JSON.stringify(backup.cluster, undefined, 2)),
    ...[...backup.files].map(([path, bytes]) => bytesEntry(path, bytes)),
    { ...backup.snapshot, path: 'store.db' },
    ...Array.from(backup.volumes ?? [], ([node, source]) => ({ ...source, path: `volumes/${node}.tar` })),
  ]
  const tar = pack()
  const fill = async () => {
    for (const entry of [...entries, bytesEntry('SHA256SUMS', checksumsOf(crypto, entries))])
      await copyStream(
        entry,
        tar
          .entry({ name: entry.path, size: entry.sizeBytes, mode: 0o600 })
          .on('error', (error) => tar.destroy(error)),
      )
    tar.finalize()
  }
  const drain = async () => {
    for await (const chunk of tar) if (chunk instanceof Uint8Array) target.write(chunk, target.sizeBytes())
  }
  await Promise.all([fill(), drain()])
  await new Promise<void>((resolve, reject) => target.sync((error) => (error ? reject(error) : resolve())))
}

/** Verifies the whole backup. @throws CliError E_BACKUP */
export async function readBackup(
  { files, crypto }: Pick<Platform, 'files' | 'crypto'>,
  path: string,
): Promise<Backup> {
  try {
    const stat = files.stat(canonicalPath(files, path))
    if (stat?.type !== 'file') throw new Error('there is no such file')
    const entries = await entriesOf({
      path,
      sizeBytes: stat.sizeBytes,
      read: (position, length) => files.readBytes(path, { position, length }),
    })
    return parseBackup(crypto, entries)
  } catch (cause) {
    throw new CliError({
      code: 'E_BACKUP',
      message: `cannot use the backup ${path}`,
      found: messageOf(cause),
      fixes: [{ command: 'skedia up --restore FILE', why: 'with an intact file from skedia backup' }],
      cause,
    })
  }
}

function parseBackup(crypto: Crypto, entries: readonly ByteSource[]): Backup {
  const named = (name: string): ByteSource => {
    const entry = entries.find(({ path }) => path === name)
    if (entry === undefined) throw new Error(`it does not contain ${name}`)
    return entry
  }
  const text = (name: string) => new TextDecoder().decode(bytesOf(named(name)))
  if (text('SHA256SUMS') !== checksumsOf(crypto, entries.slice(0, -1)))
    throw new Error('it is corrupt: the checksums do not match')
  const header: { format: number; createdAt: string } = JSON.parse(text('backup.json'))
  if (header.format !== format)
    throw new Error(`it has format ${header.format}, which needs a newer release of Skedia`)
  readSnapshotStatus(crypto, named('store.db'))
  return {
    createdAt: header.createdAt,
    cluster: parseClusterFile(text('cluster.json')),
    files: new Map(
      entries.filter(({ path }) => restorablePath.test(path)).map((entry) => [entry.path, bytesOf(entry)]),
    ),
    snapshot: named('store.db'),
    volumes: new Map(
      entries.flatMap((entry) => {
        const node = /^volumes\/(n\d+)\.tar$/.exec(entry.path)?.[1]
        return node === undefined ? [] : [[node, entry] as const]
      }),
    ),
  }
}

async function entriesOf(archive: ByteSource): Promise<readonly ByteSource[]> {
  const tar = extract()
  const entries: ByteSource[] = []
  let endOffset = 0
  const list = async () => {
    for await (const entry of tar) {
      const { name, size } = entry.header
      const offset = Number(valueAt(entry.header, ['byteOffset']))
      entries.push({
        path: name,
        sizeBytes: size,
        read: (position, length) => archive.read(offset + position, length),
      })
      endOffset = offset + Math.ceil(size / tarBlockBytes) * tarBlockBytes
      // The archive reports the same error.
      entry.on('error', () => {}).resume()
    }
  }
  const isWellFormed = await Promise.all([copyStream(archive, tar), list()]).then(
    () => true,
    () => false,
  )
  // Two empty blocks end a tar archive.
  if (!isWellFormed || archive.sizeBytes < endOffset + 2 * tarBlockBytes)
    throw new Error('it is truncated, corrupt or not a Skedia backup')
  return entries
}

async function copyStream(source: ByteSource, sink: NodeJS.WritableStream): Promise<void> {
  for (const chunk of chunksOf(source))
    if (!sink.write(chunk)) await new Promise((resolve) => sink.once('drain', resolve))
  sink.end()
}

export function* chunksOf(source: ByteSource): Generator<Uint8Array> {
  for (let at = 0; at < source.sizeBytes; at += chunkBytes)
    yield Buffer.from(source.read(at, Math.min(chunkBytes, source.sizeBytes - at)))
}

function checksumsOf(crypto: Crypto, entries: readonly ByteSource[]): string {
  return entries.map((entry) => `${digestOf(crypto, entry)}  ${entry.path}\n`).join('')
}

export function digestOf(crypto: Crypto, source: ByteSource): string {
  const hasher = crypto.hasher()
  for (const chunk of chunksOf(source)) hasher.update(chunk)
  return toHex(hasher.digest())
}

function bytesEntry(path: string, content: Uint8Array | string): ByteSource {
  const bytes = Buffer.from(content)
  return {
    path,
    sizeBytes: bytes.length,
    read: (position, length) => bytes.subarray(position, position + length),
  }
}

function bytesOf(entry: ByteSource): Uint8Array {
  return entry.read(0, entry.sizeBytes)
}
