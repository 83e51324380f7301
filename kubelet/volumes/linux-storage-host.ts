/**
 * Local-path volumes, stored in `<rootDir>/volumes/<name>`. They survive restarts of pods, the kubelet and
 * the machine, and are deleted only with their PersistentVolume or the node's directory.
 */
import { canonicalPath } from '../../platform/canonical-path.ts'
import type { Files } from '../../platform/files.ts'
import { mountPointsUnder } from '../../platform/mounts.ts'
import type { Processes } from '../../platform/processes.ts'
import type { StorageHost } from './storage-host.ts'

/** Trees may be large. */
const treeTimeoutMs = 600_000
const groupBits = 0o2070

export class LinuxStorageHost implements StorageHost {
  readonly #files: Files
  readonly #processes: Processes
  readonly #volumesDir: string
  readonly #pods: string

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

  async applyFsGroup(path: string, group: number): Promise<void> {
    const run = (command: string, ...args: string[]) =>
      this.#processes.run({ command, args, timeoutMs: treeTimeoutMs })
    await run('chgrp', '-R', '-h', String(group), '--', path)
    await run('chmod', '-R', 'g+rwX', '--', path)
    await run('find', path, '-type', 'd', '-exec', 'chmod', 'g+s', '{}', '+')
  }

  hasFsGroup(path: string, group: number): boolean {
    const found = this.#files.stat(path)
    return found?.gid === group && (found.mode & groupBits) === groupBits
  }

  remember(podUid: string, volume: string, path: string): void {
    const directory = `${this.#pods}/${podUid}/volumes`
    this.#files.makeDirectory(directory)
    this.#files.symlink(path, `${directory}/${volume}`)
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
