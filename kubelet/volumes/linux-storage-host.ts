/**
 * Local-path volumes, stored in `<rootDir>/volumes/<name>`. They survive restarts of pods, the kubelet and
 * the machine, and are deleted only with their PersistentVolume or the node's directory.
 */
import { canonicalPath, kindAt } from '../../platform/canonical-path.ts'
import type { Files } from '../../platform/files.ts'
import { isMountPoint, mountPointsUnder } from '../../platform/mounts.ts'
import type { Processes } from '../../platform/processes.ts'
import { Semaphore } from '../../platform/semaphore.ts'
import type { DeviceMount, StorageHost } from './storage-host.ts'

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
  /** Two pods can start on the same blank device. */
  readonly #formatting = new Semaphore(1)

  constructor(options: { readonly files: Files; readonly processes: Processes; readonly rootDir: string }) {
    this.#files = options.files
    this.#processes = options.processes
    this.#volumesDir = `${options.rootDir}/volumes`
    this.#pods = `${options.rootDir}/pods`
  }

  async createVolumeDirectory(name: string): Promise<string> {
    const path = this.#checkVolumePath(`${this.#volumesDir}/${name}`)
    if (this.#files.exists(path)) return path
    this.#files.makeDirectory(this.#volumesDir, { mode: 0o711 })
    this.#files.makeDirectory(path)
    // Unlike mkdir, chmod is not affected by the umask.
    this.#files.chmod(path, 0o777)
    return path
  }

  async removeVolumeDirectory(path: string): Promise<void> {
    const directory = this.#checkVolumePath(path)
    if (!this.#files.exists(directory)) return
    const [mountPoint] = mountPointsUnder(this.#files, directory)
    if (mountPoint !== undefined)
      throw new Error(`cannot delete ${directory}: ${mountPoint} is a mount point`)
    const args = ['-rf', '--one-file-system', '--', directory]
    await this.#processes.run({ command: 'rm', args, timeoutMs: treeTimeoutMs })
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
    await this.#formatting.run(async () => {
      // Any signature, such as a partition table, means that the device holds data. So might a read error.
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
    this.#files.makeDirectory(directory)
    this.#files.symlink(path, `${directory}/${volume}`)
  }

  #run(command: string, args: readonly string[], allowFailure = false) {
    return this.#processes.run({ command, args, allowFailure, timeoutMs: treeTimeoutMs })
  }

  /** @throws Error unless the path is a direct child of the volumes directory */
  #checkVolumePath(path: string): string {
    const name = path.slice(path.lastIndexOf('/') + 1)
    // A PersistentVolume may spell the parent directory differently, for example through a symbolic link.
    const parent = canonicalPath(this.#files, path.slice(0, path.lastIndexOf('/')))
    const isVolumeDirectory =
      path.startsWith('/') && parent === canonicalPath(this.#files, this.#volumesDir) && !/^\.*$/.test(name)
    if (!isVolumeDirectory) throw new Error(`${path} is not a volume directory under ${this.#volumesDir}`)
    return path
  }
}
