/**
 * Unpacks layers with GNU tar, which handles hard links, ownership, file capabilities and compression. OCI
 * whiteouts (`.wh.` files) are then converted to overlayfs's form: a 0/0 character device for a deleted file,
 * and an xattr for an opaque directory.
 *
 * Source: OCI image-spec layer.md "Whiteouts"; kernel Documentation/filesystems/overlayfs.rst.
 */
import { type Pack, pack } from 'tar-stream'
import { canonicalPath } from '../../platform/canonical-path.ts'
import type { Files } from '../../platform/files.ts'
import { ProcessError, type Processes } from '../../platform/processes.ts'
import { isInUserNamespace } from '../../platform/user-namespace.ts'
import { cleanPath } from '../container-path.ts'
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
  const { files } = platform
  const { archive, directory, signal } = options
  const [index, padded] = [`${directory}.names`, `${directory}.tar`]
  const readNames = (): readonly string[] => (files.exists(index) ? files.readText(index).split('\n') : [])
  const extract = (...flags: readonly string[]): Promise<unknown> =>
    platform.processes
      .run({
        command: 'sh',
        // The umask decides the mode of the directories that the archive only implies.
        args: [
          '-c',
          'umask 022 && chmod 755 "$0" && exec tar "$@"',
          directory,
          ...extractFlags,
          `--directory=${directory}`,
          `--index-file=${index}`,
          ...flags,
        ],
        timeoutMs: unpackTimeoutMs,
        signal,
      })
      .catch((error: unknown) => {
        if (!isHarmless(error, isInUserNamespace(files))) throw error
      })
  try {
    await extract(`--file=${archive}`).catch(async (error: unknown) => {
      if (signal?.aborted) throw error
      // containerd accepts two things that GNU tar does not: an archive without padding after its last file,
      // and entries below the archive's own symbolic links.
      const transforms = linkTransforms(files, directory, readNames())
      await writePadded(platform, { archive, padded, signal })
      files.remove(directory)
      files.makeDirectory(directory)
      await extract(`--file=${padded}`, ...transforms)
    })
    const names = readNames()
    await convertWhiteouts(platform, directory, names)
    return impliedBy(names)
  } finally {
    for (const path of [index, padded]) files.remove(path)
  }
}

const extractFlags = [
  '--extract',
  '--numeric-owner',
  '--same-owner',
  '--same-permissions',
  '--delay-directory-restore',
  '--xattrs',
  '--xattrs-include=security.capability',
  '--warning=none',
  '--verbose',
  '--show-transformed-names',
  '--quoting-style=literal',
]

/**
 * tar unpacks everything else after these failures. Of a whiteout, only the name matters. A user namespace
 * cannot create device nodes, but the runtime mounts its own /dev anyway; containerd skips them too.
 */
function isHarmless(error: unknown, skipsDevices: boolean): boolean {
  if (!(error instanceof ProcessError) || error.code !== 'EXIT') return false
  const lines = error.result?.stderr.trim().split('\n') ?? []
  const complaints = lines.filter(
    (line) => !/^tar: (Exiting with failure status|Removing leading)/.test(line),
  )
  const isSkipped = (line: string): boolean =>
    /^tar: (.*\/)?\.wh\.[^/]*: Cannot hard link/.test(line) ||
    (skipsDevices && line.endsWith(': Cannot mknod: Operation not permitted'))
  return complaints.length > 0 && complaints.every(isSkipped)
}

/** Follows links as if the layer were the root, so that none leads out of it. Both paths are relative. */
function resolveIn(files: Files, directory: string, path: string): string {
  const inside = {
    stat: (name: string) => files.stat(`${directory}${name}`),
    readLink: (name: string) => files.readLink(`${directory}${name}`),
  }
  return canonicalPath(inside, `/${path}`).slice(1)
}

/** Splits `a/b` into `a/` and `b`. */
function splitName(path: string): readonly [parent: string, name: string] {
  const start = path.lastIndexOf('/') + 1
  return [path.slice(0, start), path.slice(start)]
}

/** Flags that make tar put the entries below a symbolic link into its target. The deepest link is first. */
function linkTransforms(files: Files, directory: string, names: readonly string[]): readonly string[] {
  const parents = new Set(names.map((name) => splitName(cleanPath(name))[0].slice(1, -1)))
  for (const path of parents) parents.add(splitName(path)[0].slice(0, -1))
  return [...parents]
    .sort()
    .reverse()
    .flatMap((path) => {
      const [parent, name] = splitName(path)
      if (files.stat(`${directory}/${resolveIn(files, directory, parent)}/${name}`)?.type !== 'symlink')
        return []
      const from = path.replace(/[\\.*[^$,]/g, '\\$&')
      const to = resolveIn(files, directory, path).replace(/[\\&,]/g, '\\$&')
      return String.raw`--transform=s,^\(\.\?/\)*${from}/,./${to}/,S`
    })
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
  names: readonly string[],
): Promise<void> {
  // aufs kept its own files below directories such as `.wh..wh.plnk`.
  const found = names
    .map((name) => splitName(cleanPath(name)))
    .filter(([parent, name]) => name.startsWith(prefix) && !parent.includes(`/${prefix}`))
  if (found.length === 0) return
  const xattr = `${isInUserNamespace(platform.files) ? 'user' : 'trusted'}.overlay.opaque`
  const archive = pack()
  for (const [written, name] of found) {
    const parent = `${resolveIn(platform.files, directory, written)}/`
    platform.files.remove(`${directory}/${parent}${name}`)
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
