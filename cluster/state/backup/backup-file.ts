/**
 * The format of a backup: an uncompressed tar archive that standard tools can read.
 *
 *     backup.json     {"format": 1, "createdAt": …}
 *     cluster.json, pki/…, manifests/<node>/…
 *     store.db        the store, as an etcd snapshot
 *     volumes/n1.tar  optional: the data of a node's local claims
 *     SHA256SUMS      of all entries above, in the format of sha256sum
 *
 * Files are read a megabyte at a time, because a supervisor's event loop also carries the API's traffic.
 * Reading takes time in proportion to the size, and stops after `entriesMax` entries.
 */
import { extract, pack } from 'tar-stream'
import { valueAt } from '../../../lib/api/meta/json.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { canonicalPath } from '../../../lib/platform/host/canonical-path.ts'
import { type Clock, sleep } from '../../../lib/platform/clock.ts'
import type { DiskFile } from '../../../lib/platform/disk.ts'
import { toHex } from '../../../lib/platform/encoding/hex.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { completeInTurns } from '../../../lib/platform/async/slices.ts'
import { type RandomAccessFile, readSnapshotStatus } from '../../../store/index.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import { type ClusterFile, parseClusterFile } from '../../definition/cluster-file.ts'

export interface Backup {
  readonly createdAt: string
  readonly cluster: ClusterFile
  /** Keys and static pods, by path relative to the cluster's directory. */
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly snapshot: RandomAccessFile
  /** The archive of each node's volumes, by node. */
  readonly volumes?: ReadonlyMap<string, RandomAccessFile> | undefined
}

type Hashing = Pick<Platform, 'clock' | 'crypto'>

const format = 1
const chunkBytes = 1024 * 1024
const tarBlockBytes = 512
/** A backup has about twenty entries, and one more for each static pod and node. */
const entriesMax = 10_000
/** No segment starts with a dot, so no path leaves the cluster's directory. */
const restorablePath = /^(pki|manifests\/n\d+)\/[^./][^/]*$/

/** Writes and syncs `target`. The snapshot is streamed. */
export async function writeBackup(platform: Hashing, target: DiskFile, backup: Backup): Promise<void> {
  const entries = [
    bytesEntry('backup.json', JSON.stringify({ format, createdAt: backup.createdAt })),
    bytesEntry('cluster.json', JSON.stringify(backup.cluster, undefined, 2)),
    ...[...backup.files].map(([path, bytes]) => bytesEntry(path, bytes)),
    { ...backup.snapshot, path: 'store.db' },
    ...Array.from(backup.volumes ?? [], ([node, source]) => ({ ...source, path: `volumes/${node}.tar` })),
  ]
  const tar = pack()
  const fill = async () => {
    for (const entry of [...entries, bytesEntry('SHA256SUMS', await checksumsOf(platform, entries))])
      await copyStream(
        platform.clock,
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
export async function readBackup(platform: Hashing & Pick<Platform, 'files'>, path: string): Promise<Backup> {
  const { files, clock } = platform
  try {
    const stat = files.stat(canonicalPath(files, path))
    if (stat?.type !== 'file') throw new Error('there is no such file')
    const entries = await entriesOf(clock, {
      path,
      sizeBytes: stat.sizeBytes,
      read: (position, length) => files.readBytes(path, { position, length }),
    })
    return await parseBackup(platform, entries)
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

async function parseBackup(platform: Hashing, entries: readonly RandomAccessFile[]): Promise<Backup> {
  const named = (name: string): RandomAccessFile => {
    const entry = entries.find(({ path }) => path === name)
    if (entry === undefined) throw new Error(`it does not contain ${name}`)
    return entry
  }
  const text = (name: string) => new TextDecoder().decode(bytesOf(named(name)))
  if (text('SHA256SUMS') !== (await checksumsOf(platform, entries.slice(0, -1))))
    throw new Error('it is corrupt: the checksums do not match')
  const header: { format: number; createdAt: string } = JSON.parse(text('backup.json'))
  if (header.format !== format)
    throw new Error(`it has format ${header.format}, which needs a newer release of Skedia`)
  await completeInTurns(platform.clock, readSnapshotStatus(platform.crypto, named('store.db')))
  return {
    createdAt: header.createdAt,
    cluster: parseClusterFile(text('cluster.json')),
    files: new Map(
      entries.filter(({ path }) => restorablePath.test(path)).map((entry) => [entry.path, bytesOf(entry)]),
    ),
    snapshot: named('store.db'),
    volumes: new Map(
      entries
        .map((entry) => {
          const node = /^volumes\/(n\d+)\.tar$/.exec(entry.path)?.[1]
          return node === undefined ? undefined : ([node, entry] as const)
        })
        .filter(isDefined),
    ),
  }
}

async function entriesOf(clock: Clock, archive: RandomAccessFile): Promise<readonly RandomAccessFile[]> {
  const tar = extract()
  const entries: RandomAccessFile[] = []
  let endOffset = 0
  const list = async () => {
    for await (const entry of tar) {
      const { name, size, type } = entry.header
      // tar-stream never ends an entry whose size is unreadable, or a directory that has a size.
      if (type !== 'file' || !Number.isSafeInteger(size) || entries.length === entriesMax)
        throw new Error('unexpected entry')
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
  const isWellFormed = await Promise.all([copyStream(clock, archive, tar), list()]).then(
    () => true,
    () => false,
  )
  if (!isWellFormed && entries.length === entriesMax) throw new Error(`it has more than ${entriesMax} files`)
  // Two empty blocks end a tar archive.
  if (!isWellFormed || archive.sizeBytes < endOffset + 2 * tarBlockBytes)
    throw new Error('it is truncated, corrupt or not a Skedia backup')
  return entries
}

async function copyStream(
  clock: Clock,
  source: RandomAccessFile,
  sink: NodeJS.WritableStream,
): Promise<void> {
  for await (const chunk of chunksOf(clock, source))
    if (!sink.write(chunk)) await new Promise((resolve) => sink.once('drain', resolve))
  sink.end()
}

export async function* chunksOf(clock: Clock, source: RandomAccessFile): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < source.sizeBytes; at += chunkBytes) {
    if (at > 0) await sleep(clock, 0)
    yield Buffer.from(source.read(at, Math.min(chunkBytes, source.sizeBytes - at)))
  }
}

/** In the format of sha256sum. */
export async function checksumsOf(
  { clock, crypto }: Hashing,
  entries: readonly RandomAccessFile[],
): Promise<string> {
  let lines = ''
  for (const entry of entries) {
    const hasher = crypto.hasher()
    for await (const chunk of chunksOf(clock, entry)) hasher.update(chunk)
    lines += `${toHex(hasher.digest())}  ${entry.path}\n`
  }
  return lines
}

function bytesEntry(path: string, content: Uint8Array | string): RandomAccessFile {
  const bytes = Buffer.from(content)
  return {
    path,
    sizeBytes: bytes.length,
    read: (position, length) => bytes.subarray(position, position + length),
  }
}

function bytesOf(entry: RandomAccessFile): Uint8Array {
  return entry.read(0, entry.sizeBytes)
}
