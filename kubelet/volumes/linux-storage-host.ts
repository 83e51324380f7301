/**
 * Local-path volumes, stored in `<rootDir>/volumes/<name>`. They survive restarts of pods, the kubelet and
 * the machine, and are deleted only with their PersistentVolume or the node's directory.
 *
 * A PersistentVolume has the path at which it was created. Only the end of that path counts, because the
 * cluster's directory may have been moved or restored elsewhere since.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { canonicalPath, kindAt } from '../../lib/platform/host/canonical-path.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { LoopDisk } from '../../lib/platform/host/loop-disk.ts'
import { isMountPoint } from '../../lib/platform/host/mounts.ts'
import type { Processes } from '../../lib/platform/processes.ts'
import { Semaphore } from '../../lib/platform/async/semaphore.ts'
import { isInUserNamespace } from '../../lib/platform/host/user-namespace.ts'
import { removeLargeTree } from '../state/large-trees.ts'
import { type DeviceMount, LostVolumeError, type StorageHost } from './storage-host.ts'
import { volumeDisk } from './volume-disks.ts'

interface LinuxStorageOptions {
  readonly files: Files
  readonly processes: Processes
  readonly rootDir: string
  /** Whether new volumes are disks. Existing ones work either way. */
  readonly createsDisks?: boolean | undefined
}

/** Trees may be large. */
const treeTimeoutMs = 600_000
const formattable = new Set(['ext2', 'ext3', 'ext4', 'xfs'])
const blkidNothingFound = 2
const groupBits = 0o2070

export class LinuxStorageHost implements StorageHost {
  readonly #files: Files
  readonly #processes: Processes
  readonly #volumesDir: string
  readonly #pods: string
  readonly #rootDir: string
  /**
   * A directory with one file for each volume that an earlier release created. `locateVolume` removes the
   * file once it has checked the volume.
   */
  readonly #unchecked: string
  readonly #createsDisks: boolean
  /**
   * Serializes formatting and mounting, because two pods can start at once on the same blank device or
   * unmounted disk.
   */
  readonly #deviceTurns = new Semaphore(1)

  constructor(options: LinuxStorageOptions) {
    this.#createsDisks = options.createsDisks === true
    this.#files = options.files
    this.#processes = options.processes
    this.#volumesDir = `${options.rootDir}/volumes`
    this.#pods = `${options.rootDir}/pods`
    this.#rootDir = options.rootDir
    this.#unchecked = `${options.rootDir}/unchecked-volumes`
    if (this.#files.exists(this.#unchecked)) return
    const isUpgrade =
      this.#files.exists(`${options.rootDir}/checkpoints`) && this.#files.exists(this.#volumesDir)
    const unfinished = `${this.#unchecked}.new`
    this.#files.makeDirectory(unfinished)
    for (const name of isUpgrade ? this.#files.list(this.#volumesDir) : [])
      this.#files.write(`${unfinished}/${name}`, '')
    this.#files.rename(unfinished, this.#unchecked)
  }

  async createVolumeDirectory(name: string): Promise<string> {
    const path = `${this.#volumesDir}/${placeOf(`${this.#volumesDir}/${name}`).name}`
    this.#files.makeDirectory(this.#volumesDir, { mode: 0o711 })
    this.#files.makeDirectory(path)
    // Unlike mkdir, chmod is not affected by the umask. A volume with content has the mode that its pod
    // chose.
    if (this.#files.list(path).length === 0) this.#files.chmod(path, 0o777)
    await this.#run('sync', ['--', path, this.#volumesDir, this.#rootDir])
    return path
  }

  async createVolumeDisk(name: string, sizeBytes: number): Promise<string | undefined> {
    const disk = this.#diskOf(placeOf(`${this.#volumesDir}/${name}`).name)
    const existing = this.#files.stat(disk.image)
    if (existing ? existing.type !== 'file' : !this.#createsDisks) return undefined
    this.#files.makeDirectory(this.#volumesDir, { mode: 0o711 })
    await this.#deviceTurns.run(() => disk.create(sizeBytes))
    // Without -f, the sync of Rust's coreutils would also save the unsynced data of every other disk.
    await this.#run('sync', ['-f', this.#rootDir])
    return disk.image
  }

  async locateVolume(originalPath: string): Promise<string> {
    const { node, name } = placeOf(originalPath)
    // The nodes of a machine can share a volume. Their directories are siblings.
    const sibling = `${this.#rootDir.slice(0, this.#rootDir.lastIndexOf('/'))}/${node}`
    const root = [this.#rootDir, sibling].find((one) => this.#files.exists(`${one}/volumes/${name}`))
    const path = `${root ?? this.#rootDir}/volumes/${name}`
    const hasOtherCopy =
      this.#files.exists(originalPath) &&
      canonicalPath(this.#files, originalPath) !== canonicalPath(this.#files, path)
    if (root === undefined)
      throw new LostVolumeError(
        `${path} does not exist${hasOtherCopy ? `; copy it from ${originalPath}, where it was created` : ''}`,
      )
    if (this.#files.stat(path)?.type === 'file') return this.#mountDisk(this.#diskOf(name, root))
    // After a cluster's directory was moved, releases before 0.6.0 kept using the volume at its old path. The
    // copy in the new directory may therefore be out of date.
    const flag = `${root}/unchecked-volumes/${name}`
    if (!this.#files.exists(flag)) return path
    if (hasOtherCopy && (await this.#run('find', [originalPath, '-newercc', path, '-print', '-quit'])).stdout)
      throw new LostVolumeError(
        `${originalPath} has changed since it was copied to ${path}; stop the pod, and either move it there or rename it to keep the copy`,
      )
    this.#files.remove(flag)
    return path
  }

  async removeVolume(path: string): Promise<void> {
    const { name } = placeOf(path)
    this.#files.remove(`${this.#unchecked}/${name}`)
    const disk = this.#diskOf(name)
    if (this.#files.stat(disk.image)?.type === 'file' || disk.isMounted)
      return this.#deviceTurns.run(() => disk.remove())
    await removeLargeTree({ files: this.#files, processes: this.#processes }, this.#volumesDir, name)
  }

  async mountDevice(
    podUid: string,
    volume: string,
    { path, fsType, options }: DeviceMount,
  ): Promise<string | undefined> {
    const target = `${this.#pods}/${podUid}/volumes/${volume}`
    if (kindAt(this.#files, path) !== 'block device') return undefined
    if (this.#files.exists(target) && isMountPoint(this.#files, target)) return target
    if (!formattable.has(fsType)) throw new Error(`fsType must be one of ${[...formattable].join(', ')}`)
    await this.#deviceTurns.run(async () => {
      // Format the device only if blkid finds no signature, such as a partition table, and reports no error.
      // After a read error, the device might still hold data.
      const probe = await this.#run('blkid', ['--probe', path], true)
      if (probe.code === blkidNothingFound && probe.stderr === '')
        await this.#run(`mkfs.${fsType}`, ['-q', path])
    })
    this.#files.makeDirectory(target)
    try {
      await this.#run('mount', ['-t', fsType, '-o', ['defaults', ...options].join(','), path, target])
    } catch (error) {
      await this.#run('rmdir', [target], true)
      throw error
    }
    return target
  }

  async growFilesystem(device: string, path: string): Promise<void> {
    const { stdout } = await this.#run('stat', ['-f', '-c', '%T', '--', path])
    await (stdout.trim() === 'xfs' ? this.#run('xfs_growfs', [path]) : this.#run('resize2fs', [device]))
  }

  async applyFsGroup(link: string, group: number): Promise<void> {
    const path = canonicalPath(this.#files, link)
    await this.#run('chgrp', ['-R', '-h', String(group), '--', path])
    await this.#run('chmod', ['-R', 'g+rwX', '--', path])
    await this.#run('find', [path, '-type', 'd', '-exec', 'chmod', 'g+s', '{}', '+'])
  }

  hasFsGroup(path: string, group: number): boolean {
    const found = this.#files.stat(canonicalPath(this.#files, path))
    return found?.gid === group && (found.mode & groupBits) === groupBits
  }

  remember(podUid: string, volume: string, path: string): void {
    const directory = `${this.#pods}/${podUid}/volumes`
    const link = `${directory}/${volume}`
    if (this.#files.stat(link)?.type === 'symlink' && this.#files.readLink(link) === path) return
    this.#files.makeDirectory(directory)
    this.#files.symlink(path, link)
  }

  #diskOf(name: string, rootDir = this.#rootDir): LoopDisk {
    return volumeDisk({ files: this.#files, processes: this.#processes }, rootDir, name)
  }

  async #mountDisk(disk: LoopDisk): Promise<string> {
    if (isInUserNamespace(this.#files))
      throw new LostVolumeError(
        `${disk.image} is a disk image, which only a cluster started by root can mount`,
      )
    await this.#deviceTurns
      .run(() => disk.mount())
      .catch((cause: unknown) => {
        throw new LostVolumeError(`cannot mount the disk image ${disk.image}: ${messageOf(cause)}`, { cause })
      })
    return disk.path
  }

  #run(command: string, args: readonly string[], allowFailure = false) {
    return this.#processes.run({ command, args, allowFailure, timeoutMs: treeTimeoutMs })
  }
}

/** @throws Error unless the path ends in `<node>/volumes/<name>` */
function placeOf(path: string): { readonly node: string; readonly name: string } {
  const [, node, name] = /\/([^/]+)\/volumes\/([^/.][^/]*)$/.exec(path) ?? []
  if (node === undefined || name === undefined || node === '..')
    throw new Error(`${path} is not a volume directory`)
  return { node, name }
}
