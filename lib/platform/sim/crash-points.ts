/**
 * Crashes a run at its k-th side effect. A scenario runs once to count its effects, and then once per effect
 * with a power loss just before it. After the crash, the process's calls have no effect and it receives no
 * callbacks.
 *
 *   const count = run(undefined)         for (k = 1 … count) run(k), recover, check
 *
 * `disk` counts the steps of `replaceFile` separately: temporary file, rename and directory sync.
 */
import type { Disk, DiskFile } from '../disk.ts'

export class CrashPoints {
  /** Descriptions of the effects, in order. */
  readonly effects: string[] = []
  readonly #crashAt: number | undefined
  readonly #cutPower: () => void
  #isDown = false
  #isArmed = false

  /** `crashAt` counts from 1; if undefined, effects are only counted. `cutPower` discards unsynced data. */
  constructor(crashAt: number | undefined, cutPower: () => void) {
    this.#crashAt = crashAt
    this.#cutPower = cutPower
  }

  get isDown(): boolean {
    return this.#isDown
  }

  /** Starts counting effects. */
  arm(): void {
    this.#isArmed = true
  }

  /** Counts an effect. Returns false at and after the crash. */
  allows(what: string): boolean {
    if (this.#isDown) return false
    if (!this.#isArmed) return true
    this.effects.push(what)
    if (this.effects.length !== this.#crashAt) return true
    this.#isDown = true
    this.#cutPower()
    return false
  }

  /** Wraps a disk so that its operations are counted. */
  disk(disk: Disk): Disk {
    const guard = (what: string, path: string, work: () => void) => {
      if (this.allows(`${what} ${path}`)) work()
    }
    return {
      ...disk,
      open: (path, options) => {
        if (options?.create && !this.allows(`create ${path}`)) return deadFile(path)
        return this.#file(disk.open(path, options))
      },
      replaceFile: (path, bytes) => {
        const temporary = `${path}.new`
        guard('write', temporary, () => disk.replaceFile(temporary, bytes))
        guard('rename', temporary, () => disk.rename(temporary, path))
        guard('sync directory of', path, () => disk.syncDirectory(path.slice(0, path.lastIndexOf('/'))))
      },
      rename: (from, to) => guard('rename', from, () => disk.rename(from, to)),
      remove: (path) => guard('remove', path, () => disk.remove(path)),
      removeTree: (...parts) => guard('remove', parts.join('/'), () => disk.removeTree(...parts)),
      syncDirectory: (path) => guard('sync directory', path, () => disk.syncDirectory(path)),
      renameSoon: (from, to, done) =>
        guard('rename', from, () =>
          disk.renameSoon(from, to, (error) => {
            if (this.allows(`renamed ${from}`)) done(error)
          }),
        ),
      removeSoon: (path, done) =>
        guard('remove', path, () =>
          disk.removeSoon(path, (error) => {
            if (this.allows(`removed ${path}`)) done(error)
          }),
        ),
    }
  }

  #file(file: DiskFile): DiskFile {
    return {
      path: file.path,
      write: (bytes, position) => {
        if (this.allows(`write ${file.path}`)) file.write(bytes, position)
      },
      sync: (done) => {
        if (!this.allows(`sync ${file.path}`)) return
        file.sync((error) => {
          if (this.allows(`synced ${file.path}`)) done(error)
        })
      },
      read: (position, length) => file.read(position, length),
      truncate: (sizeBytes) => {
        if (this.allows(`truncate ${file.path}`)) file.truncate(sizeBytes)
      },
      sizeBytes: () => file.sizeBytes(),
      close: () => file.close(),
    }
  }
}

/** The inert file that a crashed process gets. */
function deadFile(path: string): DiskFile {
  return {
    path,
    write: () => {},
    sync: () => {},
    read: () => new Uint8Array(0),
    truncate: () => {},
    sizeBytes: () => 0,
    close: () => {},
  }
}
