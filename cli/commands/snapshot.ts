/** `skedia snapshot save|status|restore`: store snapshots in the format of etcd's tools. */
import { type Command, Option } from 'commander'
import { CliError, exitCodes, type Fix } from '../../lib/component/cli-error.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { DiskFile } from '../../lib/platform/disk.ts'
import { GrpcError } from '../../lib/platform/grpc.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { complete } from '../../lib/platform/async/slices.ts'
import {
  type RandomAccessFile,
  DataDirectoryError,
  defaultBumpRevision,
  fetchSnapshot,
  readSnapshotStatus,
  restoreSnapshot,
  SnapshotFileError,
  SnapshotRefused,
  type SnapshotStatus,
} from '../../store/index.ts'
import { parseInitialCluster, parseUrlsFlag, type StoreUrl } from '../../store/startup/flags.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { renderTable } from '../output/table.ts'
import type { Subcommand } from '../subcommand.ts'
import { addEndpointFlags, type EndpointFlags, openChannel } from './member-endpoint.ts'

interface StatusFlags {
  readonly writeOut: 'simple' | 'table' | 'json'
}

interface RestoreFlags {
  readonly name: string
  readonly dataDir?: string
  readonly initialCluster?: readonly { readonly name: string; readonly url: StoreUrl }[]
  readonly initialClusterToken: string
  readonly initialAdvertisePeerUrls?: readonly StoreUrl[]
  readonly bumpRevision: number
  readonly skipHashCheck?: boolean
}

const checkFix: Fix = { command: 'skedia snapshot status FILE', why: 'verify the snapshot' }

export const snapshot: Subcommand = {
  define: (command, choose) => {
    const save = command.command('save').description('fetch a snapshot from a running member')
    defineSave(save).action((file: string) =>
      choose((shell) => runSave(shell, save.opts<EndpointFlags>(), file)),
    )
    const status = command.command('status').description('verify a snapshot and print its revision and size')
    status
      .argument('<file>', 'the snapshot')
      .addOption(
        new Option('-w, --write-out <form>', 'output format')
          .choices(['simple', 'table', 'json'])
          .default('simple'),
      )
      .action((file: string) => choose((shell) => runStatus(shell, status.opts<StatusFlags>(), file)))
    const restore = command
      .command('restore')
      .description(
        "create one member's data directory for a new cluster; run it for each member with the same file",
      )
    defineRestore(restore).action((file: string) =>
      choose((shell) => runRestore(shell, restore.opts<RestoreFlags>(), file)),
    )
  },
}

function defineSave(command: Command): Command {
  return addEndpointFlags(command.argument('<file>', 'the file to write'))
}

function defineRestore(command: Command): Command {
  return command
    .argument('<file>', 'the snapshot')
    .option('--name <name>', "this member's name", 'default')
    .option('--data-dir <path>', 'the directory to create (default: ./<name>.skedia)')
    .option(
      '--initial-cluster <name=url,…>',
      'all members, including this one (default: only this one)',
      parseInitialCluster,
    )
    .option('--initial-cluster-token <token>', 'unique token of the new cluster', 'etcd-cluster')
    .option('--initial-advertise-peer-urls <urls>', "this member's peer URLs", parseUrlsFlag)
    .option(
      '--bump-revision <count>',
      'amount to add to the revision, so that clients detect the restore',
      integer(1),
      defaultBumpRevision,
    )
    .option('--mark-compacted', 'always on: history before the restore cannot be read or watched')
    .option('--skip-hash-check', 'accept a file without a digest, such as a copied etcd database')
}

function openPlatform(): Platform {
  return createNodePlatform({ component: 'cli', logLevel: 'silent' })
}

function absolute(shell: Shell, path: string): string {
  return path.startsWith('/') ? path : `${shell.cwd}/${path}`
}

async function runSave(shell: Shell, flags: EndpointFlags, file: string): Promise<number> {
  const platform = openPlatform()
  const path = absolute(shell, file)
  const part = `${path}.part`
  try {
    platform.files.remove(part)
    const target = platform.disk.open(part, { create: true })
    const sizeBytes = await fetchTo(platform, flags, target)
    platform.disk.rename(part, path)
    platform.disk.syncDirectory(path.slice(0, path.lastIndexOf('/')) || '/')
    shell.stdout.write(`Snapshot of ${sizeBytes} bytes saved at ${path}\n`)
    return exitCodes.ok
  } catch (error) {
    if (platform.files.stat(part)?.type === 'file') platform.files.remove(part)
    const { address } = flags.endpoints
    throw snapshotError(`cannot save a snapshot of ${address.host}:${address.port} at ${path}`, error, {
      command: 'skedia snapshot save --help',
      why: 'check --endpoints and --user',
    })
  }
}

async function fetchTo(platform: Platform, flags: EndpointFlags, target: DiskFile): Promise<number> {
  const channel = openChannel(platform, flags)
  let position = 0
  try {
    const sizeBytes = await fetchSnapshot(channel, {
      user: flags.user,
      write: (bytes) => {
        target.write(bytes, position)
        position += bytes.length
      },
    })
    await new Promise<void>((resolve, reject) => target.sync((error) => (error ? reject(error) : resolve())))
    return sizeBytes
  } finally {
    channel.close()
    target.close()
  }
}

/** Opens the file for random access. */
function openSource({ disk }: Platform, path: string): { readonly source: RandomAccessFile; close(): void } {
  const file = disk.open(path)
  return {
    source: {
      path,
      sizeBytes: file.sizeBytes(),
      read: (position, length) => file.read(position, length),
    },
    close: () => file.close(),
  }
}

async function runStatus(shell: Shell, flags: StatusFlags, file: string): Promise<number> {
  const platform = openPlatform()
  const path = absolute(shell, file)
  try {
    const { source, close } = openSource(platform, path)
    try {
      shell.stdout.write(statusText(complete(readSnapshotStatus(platform.crypto, source)), flags.writeOut))
    } finally {
      close()
    }
    return exitCodes.ok
  } catch (error) {
    throw snapshotError(`cannot read the snapshot ${path}`, error, {
      command: `skedia snapshot save ${quoted(file)}`,
      why: 'take a new one',
    })
  }
}

/** Formats the status like `etcdctl snapshot status`. */
function statusText(status: SnapshotStatus, form: StatusFlags['writeOut']): string {
  const { hash, revision, totalKeys, totalBytes, hasDigest } = status
  if (form === 'json') {
    return `${JSON.stringify({ hash, revision, totalKey: totalKeys, totalSize: totalBytes, hasDigest })}\n`
  }
  const cells = [hash.toString(16), String(revision), String(totalKeys), sizeText(totalBytes)]
  if (form === 'simple') return `${cells.join(', ')}\n`
  return renderTable([['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE'], cells])
}

/** Formats a size in decimal units like etcdctl: `20 kB`, `1.4 MB`. */
function sizeText(bytes: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB']
  let size = bytes
  let unit = 0
  while (size >= 1000 && unit < units.length - 1) {
    size /= 1000
    unit += 1
  }
  return `${size < 10 && unit > 0 ? size.toFixed(1) : Math.round(size)} ${units[unit]}`
}

async function runRestore(shell: Shell, flags: RestoreFlags, file: string): Promise<number> {
  const platform = openPlatform()
  const path = absolute(shell, file)
  const directory = absolute(shell, flags.dataDir ?? `${flags.name}.skedia`)
  const names = flags.initialCluster?.map(({ name }) => name) ?? [flags.name]
  if (!names.includes(flags.name)) {
    throw new CliError({
      code: 'E_USAGE',
      message: `--initial-cluster does not name this member, ${flags.name}`,
      found: names.join(', '),
      fixes: [
        { command: `skedia snapshot restore ${quoted(file)} --name ${names[0]}`, why: 'use a listed name' },
      ],
    })
  }
  try {
    const { source, close } = openSource(platform, path)
    try {
      const restored = await restoreSnapshot(platform, {
        source,
        directory,
        host: 'level',
        name: flags.name,
        memberNames: [...new Set(names)],
        clusterToken: flags.initialClusterToken,
        bumpRevision: flags.bumpRevision,
        skipHashCheck: flags.skipHashCheck ?? false,
      })
      shell.stdout.write(
        `Restored ${restored.records} records at revision ${restored.revision} in ${directory}, member ${restored.memberId} of cluster ${restored.clusterId}\n`,
      )
    } finally {
      close()
    }
    return exitCodes.ok
  } catch (error) {
    throw snapshotError(`cannot restore ${path} in ${directory}`, error)
  }
}

function snapshotError(message: string, error: unknown, fix: Fix = checkFix): CliError {
  const isKnown =
    error instanceof SnapshotFileError ||
    error instanceof SnapshotRefused ||
    error instanceof GrpcError ||
    error instanceof DataDirectoryError ||
    (error instanceof Error && 'code' in error)
  if (!isKnown) throw error
  return new CliError({
    code: error instanceof DataDirectoryError ? 'E_DIR_FOREIGN' : 'E_SNAPSHOT',
    message,
    found: messageOf(error),
    fixes: [fix],
    cause: error,
  })
}
