/**
 * An ext4 file system in a sparse image, on a loop device. It can lose power, fill up or be corrupted without
 * harm to the host. Needs root.
 *
 *     <mount point>/data      the files of its user. It is missing while the disk is not mounted.
 *     <mount point>/ballast   takes up all free space while the disk is full
 *
 * The kernel detaches the loop device with its last mount. Every method can be repeated after a failure.
 */
import { codeOf, messageOf } from '../assert.ts'
import type { Files } from '../files.ts'
import guardedProgram from './loop-disk.pl' with { type: 'text' }
import { isMountPoint, unmountUnder } from './mounts.ts'
import { ProcessError, type Processes } from '../processes.ts'
import { hasProgram } from './programs.ts'
import { Semaphore } from '../async/semaphore.ts'
import { isInUserNamespace } from './user-namespace.ts'

export interface LoopDiskHost {
  readonly files: Files
  readonly processes: Processes
}

/**
 * What is mounted at the mount point. `replaced` means this disk, but from an image file that has since been
 * moved or deleted.
 */
type Mount = 'none' | 'own' | 'replaced' | 'foreign'

/** Appended to the name of an image until it is complete. */
export const unfinishedSuffix = '~'

/** The smallest disk. The ext4 journal alone takes 4 MiB. */
const sizeBytesMin = 32 * 1024 * 1024
/** A large image may have to be copied. */
const timeoutMs = 600_000
/** The exit codes of loop-disk.pl for a mount that is not that of the present image. */
const mountsByExitCode: Readonly<Record<number, Mount>> = { 78: 'foreign', 79: 'replaced' }
/** A file counts as in use if it was last written at most this long before the most recently written file. */
const inUseMs = 10_000
/**
 * With these mount options an idle disk does not change its image, which a backup relies on.
 *
 * A container has a copy of /dev, in which new loop devices do not appear (moby issue 27886), so this creates
 * the node of the next free device. It tries again because another process may take that device first.
 */
const mountOnce = `mountpoint -q "$1" && exit
  for attempt in 1 2 3 4 5; do
    name=$(losetup --find | grep -o 'loop[0-9]*')
    [ -e "/dev/$name" ] || mknod -m 660 "/dev/$name" b $(tr : ' ' <"/sys/block/$name/dev")
    error=$(mount -t ext4 -o loop,noatime,noinit_itable "$0" "$1" 2>&1) && exit
  done
  echo "$error" >&2; exit 1`
/**
 * A command that fsyncs one file. `sync FILE` will not do, because in Rust's coreutils it syncs every file
 * system, which would save the unsynced data of all disks.
 */
const fsync = ['perl', '-MIO::Handle', '-e', 'open($f, "<", shift) && $f->sync or die "fsync: $!"'] as const

/** Every method can throw ProcessError and FilesError. */
export class LoopDisk {
  readonly image: string
  /** The directory for the user's files. */
  readonly path: string
  readonly #host: LoopDiskHost
  readonly #mountPoint: string
  readonly #unfinished: string
  readonly #turns = new Semaphore(1)

  constructor(host: LoopDiskHost, { image, mountPoint }: { image: string; mountPoint: string }) {
    this.image = image
    this.path = `${mountPoint}/data`
    this.#host = host
    this.#mountPoint = mountPoint
    this.#unfinished = image + unfinishedSuffix
  }

  get isMounted(): boolean {
    return !this.#isLink() && isMountPoint(this.#host.files, this.#mountPoint)
  }

  /** Leaves the disk mounted, with a directory that anybody may write to. An existing image is kept. */
  async create(sizeBytes: number): Promise<void> {
    const { files } = this.#host
    if (!files.exists(this.image)) {
      files.write(this.#unfinished, '', { mode: 0o600 })
      const size = `${Math.ceil(Math.max(sizeBytes, sizeBytesMin) / 1024)}k`
      // A new sparse file reads as zeros, so the tables and the journal need not be written.
      const options = ['-q', '-b', '4096', '-m', '0', '-E', 'lazy_itable_init,lazy_journal_init']
      await this.#run('mkfs.ext4', ...options, this.#unfinished, size)
      await this.#installImage()
    }
    await this.#whileMounted(() => this.#guarded('run', 'sh', '-c', 'mkdir -p -m 777 data && sync -f .'))
  }

  /**
   * Mounts the disk. This also restores a disk that has lost power, and switches to the new image if the
   * image was replaced.
   */
  mount(): Promise<void> {
    return this.#whileMounted(async () => {})
  }

  /**
   * Flushes the file system, so that a copy of the image contains everything that has been written so far.
   */
  async sync(): Promise<void> {
    if ((await this.#findMount()) === 'own' && !this.#isShutDown())
      await this.#run('sync', '-f', this.#mountPoint)
  }

  /** Leaves any other file system at the mount point alone. */
  async unmount(): Promise<void> {
    const mount = await this.#findMount()
    if (mount === 'own' || mount === 'replaced') await unmountUnder(this.#host, this.#mountPoint)
  }

  async remove(): Promise<void> {
    await this.unmount()
    for (const path of [this.#mountPoint, this.#unfinished, this.image]) this.#host.files.remove(path)
  }

  /** Drops whatever the kernel has not written to the image yet. All I/O then fails until `mount`. */
  async cutPower(): Promise<void> {
    await this.#turns.run(() => this.#guarded('shut-down'))
  }

  /** Fills the disk, or frees it again. A disk stays full across a power cut, but not across an unmount. */
  async setFull(isFull: boolean): Promise<void> {
    if (!isFull && (!this.isMounted || this.#isFree())) return
    await this.#whileMounted(() => (isFull ? this.#fill() : this.#free()))
  }

  /** Whether the mounted disk has no free block. */
  async isFull(): Promise<boolean> {
    return (await this.#guarded('run', 'stat', '-f', '-c', '%a', '.')).trim() === '0'
  }

  /**
   * Flips a bit in the middle of the largest file that is in use, which for a database is usually its log.
   * Undefined if no file has any data.
   */
  flipBit(): Promise<{ readonly file: string; readonly offset: number } | undefined> {
    return this.#whileMounted(async () => {
      const filter = ['-ignore_readdir_race', '-xdev', '-type', 'f', '-size', '+0']
      const listing = await this.#guarded('run', 'find', 'data', ...filter, '-printf', '%T@ %s %P\\0')
      for (const file of largestInUseFirst(listing)) {
        const offset = await this.#guarded('flip-bit', `data/${file}`)
        if (offset !== '') return { file, offset: Number(offset) }
      }
      return undefined
    })
  }

  #whileMounted<T>(work: () => Promise<T>): Promise<T> {
    return this.#turns.run(async () => {
      const mount = await this.#findMount()
      if (mount === 'foreign')
        throw new Error(
          `cannot mount ${this.image}: ${this.#mountPoint} is a link or has another file system; remove or unmount that`,
        )
      if (mount === 'replaced') await unmountUnder(this.#host, this.#mountPoint)
      const isNewMount = mount !== 'own'
      if (isNewMount) await this.#attach()
      if (this.#isShutDown()) await this.#restorePower()
      if (isNewMount) await this.#free()
      return work()
    })
  }

  async #findMount(): Promise<Mount> {
    if (!this.isMounted) return this.#isLink() ? 'foreign' : 'none'
    try {
      await this.#guarded('verify')
      return 'own'
    } catch (error) {
      const mount = error instanceof ProcessError && mountsByExitCode[error.result?.code ?? 0]
      if (!mount) throw error
      return mount
    }
  }

  #isLink(): boolean {
    return this.#host.files.stat(this.#mountPoint)?.type === 'symlink'
  }

  /**
   * Two loop devices on one image would corrupt it. mount(8) reuses one that exists, and the lock keeps two
   * processes from each creating one.
   */
  async #attach(): Promise<void> {
    const { files } = this.#host
    // Fail here if the image is missing, because flock would create an empty one.
    files.openForReading(this.image).close()
    files.makeDirectory(this.#mountPoint)
    await this.#run('flock', this.image, 'sh', '-c', mountOnce, this.image, this.#mountPoint)
  }

  /** Whether the mounted disk has lost power. The probe is a write, which creates a missing ballast file. */
  #isShutDown(): boolean {
    try {
      this.#host.files.write(`${this.#mountPoint}/ballast`, '', { append: true })
      return false
    } catch (error) {
      if (codeOf(error) === 'EIO' || codeOf(error) === 'EROFS') return true
      throw error
    }
  }

  /**
   * Mounts the disk again after a power cut. Another mount namespace, such as that of a pod which mounts the
   * host's root, can keep the old file system alive. That file system may still write blocks back, so it is
   * left with the old image, and the disk continues on a copy.
   */
  async #restorePower(): Promise<void> {
    await unmountUnder(this.#host, this.#mountPoint)
    if ((await this.#run('losetup', '--associated', this.image)) !== '') {
      await this.#run('cp', '--sparse=always', '--reflink=auto', this.image, this.#unfinished)
      await this.#installImage()
    }
    await this.#attach()
  }

  async #installImage(): Promise<void> {
    await this.#run(...fsync, this.#unfinished)
    this.#host.files.rename(this.#unfinished, this.image)
    await this.#run(...fsync, this.image.slice(0, this.image.lastIndexOf('/')))
  }

  /**
   * Fills the disk with the ballast file. fallocate fails with ENOSPC, but on ext4 the file keeps the blocks
   * that it got. A disk that is already full is not touched, because a backup needs the image to stay
   * unchanged.
   */
  async #fill(): Promise<void> {
    const script = `[ "$(stat -f -c %a .)" = 0 ] && exit
      fallocate -l "$0" ballast 2>&1 | grep "No space left" && "$@" ballast`
    const size = String(this.#host.files.stat(this.image)?.sizeBytes)
    await this.#guarded('run', 'sh', '-c', script, size, ...fsync)
  }

  /**
   * Empties the ballast file, unless it is empty already. Syncing that file commits the journal, which also
   * makes the user's unsynced changes durable.
   */
  async #free(): Promise<void> {
    if (!this.#isFree()) await this.#guarded('run', 'sh', '-c', ': >ballast && "$0" "$@" ballast', ...fsync)
  }

  #isFree(): boolean {
    return this.#host.files.stat(`${this.#mountPoint}/ballast`)?.sizeBytes === 0
  }

  #guarded(...operation: readonly string[]): Promise<string> {
    return this.#run('perl', '-e', guardedProgram, this.image, this.#mountPoint, ...operation)
  }

  async #run(command: string, ...args: readonly string[]): Promise<string> {
    return (await this.#host.processes.run({ command, args, timeoutMs })).stdout
  }
}

/** Why this user cannot have loop disks on this machine, as a phrase that follows "it needs". */
export function loopDiskObstacle(
  files: Files,
  user: { readonly uid: number | undefined; readonly env: Readonly<Record<string, string | undefined>> },
): string | undefined {
  if (user.uid !== 0 || isInUserNamespace(files)) return 'root on Linux, to mount disk images'
  if (!files.exists('/dev/loop-control')) return 'loop devices, and there is no /dev/loop-control'
  const needed = ['mkfs.ext4', 'losetup', 'mountpoint', 'flock', 'fallocate', 'find', 'perl']
  const missing = needed.filter((name) => !hasProgram(files, user.env, name))
  return missing.length > 0 ? `${missing.join(', ')} on the PATH` : undefined
}

/**
 * Takes a small disk in `directory` through every fault, because a host can have all the programs and still
 * forbid a mount or an ioctl. Like `loopDiskObstacle`, it returns a phrase that follows "it needs".
 */
export async function tryLoopDisk(host: LoopDiskHost, directory: string): Promise<string | undefined> {
  const disk = new LoopDisk(host, { image: `${directory}/trial.img`, mountPoint: `${directory}/trial` })
  try {
    await disk.create(0)
    host.files.write(`${disk.path}/file`, 'synced', { isDurable: true })
    await disk.cutPower()
    for (const isFull of [true, false]) await disk.setFull(isFull)
    await disk.flipBit()
    return undefined
  } catch (error) {
    // Prefer stderr, because the message of a ProcessError begins with the whole script.
    const reason = (error instanceof ProcessError && error.result?.stderr.trim()) || messageOf(error)
    return `loop devices that root may mount and shut down (a container must be privileged), but a trial failed: ${reason}`
  } finally {
    await disk.remove()
  }
}

/** Each entry of `listing` has a file's time of modification in seconds, its size and its path. */
function largestInUseFirst(listing: string): readonly string[] {
  const files = Array.from(listing.matchAll(/(\S+) (\d+) ([^\0]+)\0/g), ([, seconds, size, path = '']) => ({
    modifiedMs: Number(seconds) * 1000,
    sizeBytes: Number(size),
    path,
  })).sort((one, other) => other.sizeBytes - one.sizeBytes)
  const sinceMs = files.reduce((newestMs, file) => Math.max(newestMs, file.modifiedMs), 0) - inUseMs
  return [
    ...files.filter(({ modifiedMs }) => modifiedMs >= sinceMs),
    ...files.filter(({ modifiedMs }) => modifiedMs < sinceMs),
  ].map(({ path }) => path)
}
