/**
 * Pod volumes on Linux: directories and tmpfs mounts at `<rootDir>/pods/<uid>/volumes/<name>`.
 *
 * Projected content is updated atomically. The files are in a versioned directory, `..data` links to it, and
 * the visible names link through `..data`. An update writes a new directory and swaps that one link.
 * Source: kubelet `volume/util/atomic_writer.go`, `volume/emptydir`, `subpath`.
 */
import { fieldOf } from '../../lib/api/meta/json.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import { type FileKind, kindAt } from '../../lib/platform/host/canonical-path.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { type Files, FilesError } from '../../lib/platform/files.ts'
import { isMountPoint, unmountUnder } from '../../lib/platform/host/mounts.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { treePath } from '../../lib/platform/host/tree-path.ts'
import { isPodUid } from '../state/ids.ts'
import { removeLargeTree } from '../state/large-trees.ts'
import { type OwnState, resolveHostPath } from '../state/own-state.ts'
import { mountOverlay } from '../runtime/oci/bundle.ts'
import type { NodeView } from '../runtime/oci/container-logs.ts'
import { readFilesystemStats } from '../runtime/oci/machine.ts'
import { openInside } from '../runtime/oci/open-inside.ts'
import type { FilesystemStats, VolumeFile, VolumeHost } from './volume-host.ts'

export interface LinuxVolumeHostOptions {
  readonly clock: Clock
  readonly files: Files
  readonly processes: Processes
  readonly rootDir: string
  /** Host paths that are redirected to per-node directories. */
  readonly views?: readonly NodeView[] | undefined
  readonly ownState?: OwnState | undefined
}

const mountTimeoutMs = 30_000
/** Marks a pod's directory while it is being deleted. */
const deletedSuffix = /\.deleted-\d+$/
const envFileBytesMax = 1 << 20
const measureTimeoutMs = 120_000

export class LinuxVolumeHost implements VolumeHost {
  readonly #clock: Clock
  readonly #files: Files
  readonly #processes: Processes
  readonly #root: string
  readonly #views: readonly NodeView[]
  readonly #ownState: OwnState | undefined

  /** Creates the `pods` directory. */
  constructor(options: LinuxVolumeHostOptions) {
    this.#clock = options.clock
    this.#files = options.files
    this.#processes = options.processes
    this.#root = `${options.rootDir}/pods`
    this.#views = options.views ?? []
    this.#ownState = options.ownState
    this.#files.makeDirectory(this.#root, { mode: 0o711 })
  }

  async prepareDirectory(options: Parameters<VolumeHost['prepareDirectory']>[0]): Promise<string> {
    const path = this.#volume(options.podUid, options.volume)
    const { medium, fsGroup } = options
    if (this.#files.exists(path) && (medium === 'disk' || isMountPoint(this.#files, path))) return path
    // Prepare the directory under a temporary name. Otherwise a crash before the chmod would leave a volume
    // that the pod cannot write to.
    if (medium === 'disk') {
      const unfinished = this.#volume(options.podUid, `.${options.volume}.new`)
      this.#files.makeDirectory(unfinished)
      this.#setDirectoryMode(unfinished, 0o777, fsGroup)
      this.#files.rename(unfinished, path)
    } else {
      this.#files.makeDirectory(path)
      const mode = (medium === 'memory' ? 0o1777 : 0o777) | (fsGroup === undefined ? 0 : 0o2000)
      const owner = [`mode=${mode.toString(8)}`, ...(fsGroup === undefined ? [] : [`gid=${fsGroup}`])]
      const size = options.sizeLimitBytes === undefined ? [] : [`size=${options.sizeLimitBytes}`]
      const type = medium === 'memory' ? 'tmpfs' : 'hugetlbfs'
      const pages = medium === 'memory' ? [] : [`pagesize=${medium.hugePageBytes}`]
      const args = ['-t', type, '-o', [...owner, ...pages, ...size].join(','), type, path]
      await this.#processes.run({ command: 'mount', args, timeoutMs: mountTimeoutMs })
    }
    return path
  }

  async writeFiles(options: Parameters<VolumeHost['writeFiles']>[0]): Promise<string> {
    const directory = this.#volume(options.podUid, options.volume)
    this.#files.makeDirectory(directory)
    // A volume that an earlier release wrote to disk stays there, because containers have it mounted.
    const isOnDisk = this.#files.exists(`${directory}/..data`)
    if (options.isSecret && !isOnDisk && !isMountPoint(this.#files, directory)) {
      const args = ['-t', 'tmpfs', '-o', 'mode=0755', 'tmpfs', directory]
      await this.#processes.run({ command: 'mount', args, timeoutMs: mountTimeoutMs })
    }
    const current = this.#files.exists(`${directory}/..data`)
      ? this.#files.readLink(`${directory}/..data`)
      : undefined
    const isSame = current !== undefined && this.#isSame(`${directory}/${current}`, options.files)
    const next = isSame ? current : this.#writeVersion(options, current)
    // Link even if nothing has changed, because a crash may have come between the version and its links.
    const visible = new Set(options.files.map((file) => file.path.split('/')[0] ?? ''))
    for (const name of visible) {
      if (!this.#files.exists(`${directory}/${name}`))
        this.#files.symlink(`..data/${name}`, `${directory}/${name}`)
    }
    for (const name of this.#files.list(directory)) {
      const path = `${directory}/${name}`
      // Delete only the versions and symlinks that this class has created. Any other entry is the mount point
      // of a volume that a container mounts inside this one.
      const isOwn = name.startsWith('..') || this.#files.stat(path)?.type === 'symlink'
      if (isOwn && !visible.has(name) && name !== '..data' && name !== next)
        this.#files.removeTree(directory, name)
    }
    return directory
  }

  /** Writes the files to a new directory, points `..data` at it, and returns its name. */
  #writeVersion(options: Parameters<VolumeHost['writeFiles']>[0], current: string | undefined): string {
    const directory = this.#volume(options.podUid, options.volume)
    // The name begins with `..` and a timestamp, because programs that watch a volume ignore names of that
    // form.
    const time = formatApiTime(this.#clock.wallMs()).slice(0, -1).replace(/\D/g, '_')
    const next = `..${time}.${(Number(current?.split('.').at(-1)) || 0) + 1}`
    // The volume is world-writable, so restrict its parent directory to keep the host's users out.
    this.#files.chmod(this.#volume(options.podUid, ''), 0o750)
    this.#setDirectoryMode(directory, options.isSecret ? 0o1777 : 0o777, options.fsGroup)
    this.#files.removeTree(directory, next)
    this.#writeTree(`${directory}/${next}`, options.files, options.fsGroup)
    this.#files.symlink(next, `${directory}/..data`)
    return next
  }

  async measure(paths: readonly string[], unit: 'bytes' | 'inodes' = 'bytes'): Promise<readonly number[]> {
    const present = paths.filter((path) => this.#files.exists(path))
    if (present.length === 0) return paths.map(() => 0)
    // du fails if files disappear during the scan, but its totals are still usable.
    const { code, stdout, stderr } = await this.#processes.run({
      command: 'du',
      args: ['-sx', unit === 'bytes' ? '-k' : '--inodes', '--', ...present],
      timeoutMs: measureTimeoutMs,
      allowFailure: true,
    })
    return paths.map((path) => {
      const end = stdout.indexOf(`\t${path}\n`)
      if (end !== -1)
        return Number(stdout.slice(stdout.lastIndexOf('\n', end) + 1, end)) * (unit === 'bytes' ? 1024 : 1)
      if (code === 0 || !present.includes(path) || !this.#files.exists(path)) return 0
      throw new Error(`cannot measure ${path}: du exited with ${code}: ${stderr.split('\n')[0]}`)
    })
  }

  filesystemStats(podUid: string, volume: string): Promise<FilesystemStats | undefined> {
    return readFilesystemStats(this.#volume(podUid, volume))
  }

  async find(podUid: string, volume: string): Promise<string | undefined> {
    const path = this.#volume(podUid, volume)
    return this.#files.exists(path) ? path : undefined
  }

  async checkHostPath(path: string, type: string): Promise<void> {
    // Without a type a missing path becomes a directory, as with containerd and Docker.
    if ((type === 'DirectoryOrCreate' || type === '') && !this.#files.exists(path))
      this.#files.makeDirectory(path)
    if (type === 'FileOrCreate' && !this.#files.exists(path)) this.#files.write(path, '')
    if (type === '') return
    const found = kindAt(this.#files, path)
    if (found === (hostPathTypes[type] ?? found)) return
    throw new Error(
      `hostPath type check failed: ${path} is not a ${type.replace('OrCreate', '').toLowerCase()} but ${found}`,
    )
  }

  viewOf(path: string, creates = false): ReturnType<VolumeHost['viewOf']> {
    const base = path.replace(/(?<!\/)\/+$/, '')
    const outer = this.#views.find((view) => `${base}/`.startsWith(`${view.path}/`))
    if (outer !== undefined) return { source: `${outer.source}${base.slice(outer.path.length)}`, inner: [] }
    const inner = this.#views
      .filter((view) => view.path.startsWith(`${base}/`))
      .map((view) => ({ ...view, path: view.path.slice(base.length) }))
    const source = this.#ownState ? resolveHostPath(this.#files, this.#ownState, { path, creates }) : path
    // The runtime cannot create a mount point in a volume that is read-only.
    if (source !== path) for (const view of inner) this.#files.makeDirectory(source + view.path)
    return { source, inner }
  }

  async mountSubPath(options: Parameters<VolumeHost['mountSubPath']>[0]): Promise<string> {
    const { podUid, container, index, volumePath, subPath } = options
    if (subPath.startsWith('/')) throw new Error(`subPath "${subPath}" must not be an absolute path`)
    if (subPath.split('/').includes('..')) throw new Error(`subPath "${subPath}" must not contain ".."`)
    const opened = openInside(volumePath, subPath, { createsMissing: true, onEscape: 'refuse' })
    try {
      const target = `${this.#root}/${podUid}/subpaths/${container}/${index}`
      await unmountUnder({ files: this.#files, processes: this.#processes }, target)
      this.#files.remove(target)
      if (opened.type === 'directory') {
        this.#files.makeDirectory(target)
      } else {
        this.#files.makeDirectory(target.slice(0, target.lastIndexOf('/')))
        this.#files.write(target, '')
      }
      // Mount the descriptor, because the path may have been replaced by a symlink since it was opened.
      const args = ['--no-canonicalize', '--bind', opened.path, target]
      await this.#processes.run({ command: 'mount', args, timeoutMs: mountTimeoutMs })
      return target
    } finally {
      opened.close()
    }
  }

  readFile(podUid: string, volume: string, path: string): string | undefined {
    try {
      const opened = openInside(this.#volume(podUid, volume), path, {
        createsMissing: false,
        onEscape: 'refuse',
      })
      try {
        return opened.readText(envFileBytesMax)
      } finally {
        opened.close()
      }
    } catch (error) {
      if (fieldOf(error, 'code') === 'ENOENT') return undefined
      throw error
    }
  }

  async mountImage(
    podUid: string,
    volume: string,
    { id, layers }: Parameters<VolumeHost['mountImage']>[2],
  ): Promise<string> {
    const path = this.#volume(podUid, volume)
    if (this.#files.exists(path) && isMountPoint(this.#files, path)) return path
    if (layers.length === 0) throw new Error('image volumes need the built-in runtime, not a CRI runtime')
    // The marker directory protects the image from garbage collection. It also serves as the second lower
    // layer that a read-only overlayfs needs.
    const marker = `${this.#root}/${podUid}/images/${volume}/${id.replace(':', '=')}`
    for (const directory of [path, marker]) this.#files.makeDirectory(directory)
    const platform = { files: this.#files, processes: this.#processes }
    await mountOverlay(platform, {
      source: 'overlay',
      layers: [marker, ...layers],
      options: 'ro,nosuid,nodev',
      target: path,
    })
    return path
  }

  mountedImages(): readonly string[] {
    return this.#files
      .list(this.#root)
      .filter((name) => !deletedSuffix.test(name))
      .map((podUid) => `${this.#root}/${podUid}/images`)
      .filter((directory) => this.#files.exists(directory))
      .flatMap((directory) =>
        this.#files.list(directory).flatMap((name) => this.#files.list(`${directory}/${name}`)),
      )
      .map((name) => name.replace('=', ':'))
  }

  async writePodFile(podUid: string, name: string, content: string, isOnce = false): Promise<string> {
    const path = `${this.#root}/${podUid}/${name}`
    this.#files.makeDirectory(`${this.#root}/${podUid}`, { mode: 0o711 })
    if (this.#files.exists(path) && (isOnce || this.#files.readText(path) === content)) return path
    const stem = name.slice(0, name.lastIndexOf('.') + 1)
    for (const other of isOnce && stem ? this.#files.list(`${this.#root}/${podUid}`) : [])
      if (other.startsWith(stem)) this.#files.remove(`${this.#root}/${podUid}/${other}`)
    this.#files.write(path, content, { mode: 0o644 })
    return path
  }

  async removePod(podUid: string): Promise<void> {
    const platform = { files: this.#files, processes: this.#processes }
    const directory = treePath(this.#root, podUid)
    if (this.#files.exists(directory)) await unmountUnder(platform, directory)
    if (this.#files.exists(directory)) this.#moveAside(directory)
    for (const name of this.#files.list(this.#root))
      if (name !== podUid && name.replace(deletedSuffix, '') === podUid)
        await removeLargeTree(platform, this.#root, name)
  }

  /**
   * Renames a pod's directory before it is deleted. After a reset of the store, the same pod can reappear and
   * mount volumes while its old ones are still being deleted.
   */
  #moveAside(directory: string): void {
    let count = 0
    while (this.#files.exists(`${directory}.deleted-${count}`)) count += 1
    try {
      this.#files.rename(directory, `${directory}.deleted-${count}`)
    } catch (error) {
      if (!(error instanceof FilesError && ['ENOSPC', 'EDQUOT', 'EXDEV'].includes(error.code))) throw error
      // A full disk or overlayfs can refuse the rename. Delete the directory synchronously instead, so that
      // the pod cannot reappear in the meantime.
      this.#files.removeTree(directory)
    }
  }

  async listPods(): Promise<readonly string[]> {
    return this.#files
      .list(this.#root)
      .map((name) => name.replace(deletedSuffix, ''))
      .filter(isPodUid)
  }

  #volume(podUid: string, volume: string): string {
    return `${this.#root}/${podUid}/volumes/${volume}`
  }

  /** What is created in the directory inherits `fsGroup`. */
  #setDirectoryMode(path: string, mode: number, fsGroup: number | undefined): void {
    if (fsGroup !== undefined) this.#files.chown(path, 0, fsGroup)
    this.#files.chmod(path, fsGroup === undefined ? mode : mode | 0o2000)
  }

  #writeTree(directory: string, entries: readonly VolumeFile[], fsGroup: number | undefined): void {
    this.#files.makeDirectory(directory)
    for (const entry of entries) {
      const path = `${directory}/${entry.path}`
      const parent = path.slice(0, path.lastIndexOf('/'))
      this.#files.makeDirectory(parent)
      this.#files.write(path, entry.content, { mode: entry.mode })
      this.#files.chmod(path, fsGroup === undefined ? entry.mode : entry.mode | 0o440)
      if (fsGroup !== undefined || entry.uid !== undefined)
        this.#files.chown(path, entry.uid ?? 0, fsGroup ?? 0)
    }
  }

  #isSame(directory: string, entries: readonly VolumeFile[]): boolean {
    const found = this.#tree(directory, '')
    if (found.length !== entries.length) return false
    return entries.every((entry) => {
      const path = `${directory}/${entry.path}`
      return found.includes(entry.path) && equalBytes(this.#files.readBytes(path), entry.content)
    })
  }

  #tree(directory: string, below: string): readonly string[] {
    if (!this.#files.exists(directory)) return []
    return this.#files.list(directory).flatMap((name) => {
      const path = `${directory}/${name}`
      const own = below === '' ? name : `${below}/${name}`
      return this.#files.stat(path)?.type === 'directory' ? this.#tree(path, own) : [own]
    })
  }
}

const hostPathTypes: Readonly<Record<string, FileKind>> = {
  Directory: 'directory',
  DirectoryOrCreate: 'directory',
  File: 'file',
  FileOrCreate: 'file',
  Socket: 'socket',
  CharDevice: 'character device',
  BlockDevice: 'block device',
}

function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}
