/**
 * Unpacks layers with GNU tar, which handles hard links, ownership, file capabilities and compression. OCI
 * whiteouts (`.wh.` files) are then converted to overlayfs's form: a 0/0 character device for a deleted file,
 * and an xattr for an opaque directory.
 *
 * Source: OCI image-spec layer.md "Whiteouts"; kernel Documentation/filesystems/overlayfs.rst.
 */
import { type Pack, pack } from 'tar-stream'
import type { Files } from '../../platform/files.ts'
import { ProcessError, type Processes } from '../../platform/processes.ts'
import { isInUserNamespace } from '../../platform/user-namespace.ts'
import { impliedBy } from './implied-directories.ts'

const unpackTimeoutMs = 600_000

/** Unpacks `archive` into the empty `directory`, and returns the archive's implied directories. */
export async function unpackLayer(
  platform: { readonly processes: Processes; readonly files: Files },
  options: {
    readonly archive: string
    readonly directory: string
    readonly signal?: AbortSignal | undefined
  },
): Promise<readonly string[]> {
  const { archive, directory, signal } = options
  const names = `${directory}.names`
  const run = (path: string): Promise<unknown> =>
    platform.processes.run({
      command: 'sh',
      args: [
        // The umask decides the mode of the directories that the archive only implies.
        '-c',
        'umask 022 && chmod 755 "$0" && exec tar "$@"',
        directory,
        '--extract',
        '--file',
        path,
        '--directory',
        directory,
        '--numeric-owner',
        '--same-owner',
        '--same-permissions',
        '--delay-directory-restore',
        '--xattrs',
        '--xattrs-include=security.capability',
        '--verbose',
        '--quoting-style=literal',
        `--index-file=${names}`,
      ],
      timeoutMs: unpackTimeoutMs,
      signal,
    })
  const extract = (path: string): Promise<unknown> =>
    run(path).catch((error: unknown) => {
      if (!isInUserNamespace(platform.files) || !isAboutDevicesOnly(error)) throw error
    })
  try {
    await extract(archive)
  } catch (error) {
    if (signal?.aborted) throw error
    // Some image builders omit the padding after the last file. Go's tar reader accepts that; GNU tar does
    // not.
    const padded = `${directory}.tar`
    try {
      await writePadded(platform, { archive, padded, signal })
      platform.files.remove(directory)
      platform.files.makeDirectory(directory)
      await extract(padded)
    } finally {
      platform.files.remove(padded)
    }
  }
  const implied = impliedBy(platform.files.readText(names).split('\n'))
  platform.files.remove(names)
  await convertWhiteouts(platform, directory)
  return implied
}

/**
 * A user namespace cannot create device nodes. tar unpacks everything else, and the runtime mounts its own
 * /dev anyway. containerd skips them too.
 */
function isAboutDevicesOnly(error: unknown): boolean {
  if (!(error instanceof ProcessError) || error.code !== 'EXIT') return false
  const complaints = error.result?.stderr.trim().split('\n') ?? []
  const isHarmless =
    /: Cannot mknod: Operation not permitted$|^tar: (Exiting with failure status|Removing leading)/
  return complaints.length > 1 && complaints.every((line) => isHarmless.test(line))
}

const zstdMagic = [0x28, 0xb5, 0x2f, 0xfd] as const

/** Decompresses an archive and pads it to a whole tar block. */
async function writePadded(
  { files, processes }: { readonly processes: Processes; readonly files: Files },
  options: { readonly archive: string; readonly padded: string; readonly signal: AbortSignal | undefined },
): Promise<void> {
  const { archive, padded, signal } = options
  const head = files.readBytes(archive, { position: 0, length: zstdMagic.length })
  // With --force, gzip passes uncompressed input through.
  const program = zstdMagic.every((byte, index) => head[index] === byte) ? 'zstd' : 'gzip'
  const args = [
    '-c',
    '"$0" --decompress --force <"$1" >"$2" && truncate -s %512 "$2"',
    program,
    archive,
    padded,
  ]
  const { code, stderr } = await processes.run({
    command: 'sh',
    args,
    timeoutMs: unpackTimeoutMs,
    allowFailure: true,
    signal,
  })
  if (code === 127) throw new Error(`a layer is compressed with ${program}: install ${program} on the node`)
  if (code !== 0) throw new Error(`failed to decompress a layer: ${stderr.trim()}`)
}

const prefix = '.wh.'
const opaque = '.wh..wh..opq'

async function convertWhiteouts(
  platform: { processes: Processes; files: Files },
  directory: string,
): Promise<void> {
  const { stdout } = await platform.processes.run({
    command: 'find',
    args: [directory, '-name', `${prefix}*`, '-printf', '%P\\0'],
    timeoutMs: unpackTimeoutMs,
  })
  const found = stdout.split('\0').filter((path) => path !== '')
  if (found.length === 0) return
  const xattr = `${isInUserNamespace(platform.files) ? 'user' : 'trusted'}.overlay.opaque`
  const archive = pack()
  for (const path of found) {
    const parent = path.slice(0, path.lastIndexOf('/') + 1)
    const name = path.slice(parent.length)
    platform.files.remove(`${directory}/${path}`)
    const hidden = name === opaque ? `./${parent}` : `./${parent}${name.slice(prefix.length)}`
    // A whiteout hides only what lower layers have. This layer's own entry of that name stays.
    const own = platform.files.stat(`${directory}/${hidden}`)
    if (own === undefined)
      archive.entry({ name: hidden, type: 'character-device', devmajor: 0, devminor: 0, mode: 0 })
    else if (own.type === 'directory') {
      const { mode, uid, gid } = own
      archive.entry({
        name: hidden,
        type: 'directory',
        mode,
        uid,
        gid,
        pax: { [`SCHILY.xattr.${xattr}`]: 'y' },
      })
    }
  }
  archive.finalize()
  await platform.processes.run({
    command: 'tar',
    args: [
      '--extract',
      '--file',
      '-',
      '--directory',
      directory,
      '--numeric-owner',
      '--xattrs',
      `--xattrs-include=${xattr}`,
    ],
    input: await packed(archive),
    timeoutMs: unpackTimeoutMs,
  })
}

/** Concatenates byte arrays. */
export function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
  let at = 0
  for (const chunk of chunks) {
    bytes.set(chunk, at)
    at += chunk.length
  }
  return bytes
}

/** The bytes of a finished archive. */
export async function packed(archive: Pack): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  for await (const chunk of archive) if (chunk instanceof Uint8Array) chunks.push(chunk)
  return joined(chunks)
}
