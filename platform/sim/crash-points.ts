/**
 * Ends a run at its k-th effect. A scenario is run once to count its effects, then once more for each of
 * them: "the power fails just before effect k", for all k. What the dead process still does within the same
 * event does nothing any more, and no callback reaches it.
 *
 *   const count = run(undefined)         for (k = 1 … count) run(k), recover, check
 *
 * `disk` makes the parts of `replaceFile` effects of their own: temporary file, rename, directory.
 */
import type { Disk, DiskFile } from '../disk.ts'

export class CrashPoints {
  /** What each effect was, in order. */
  readonly effects: string[] = []
  readonly #crashAt: number | undefined
  readonly #cutPower: () => void
  #isDown = false
  #isArmed = false

  /** `crashAt`: from 1 on; undefined: never, only count. `cutPower` loses what is not durable. */
  constructor(crashAt: number | undefined, cutPower: () => void) {
    this.#crashAt = crashAt
    this.#cutPower = cutPower
  }

  get isDown(): boolean {
    return this.#isDown
  }

  /** From here on effects count. */
  arm(): void {
    this.#isArmed = true
  }

  /** Whether the effect `what` may happen; false when the power is gone, or goes now. */
  allows(what: string): boolean {
    if (this.#isDown) return false
    if (!this.#isArmed) return true
    this.effects.push(what)
    if (this.effects.length !== this.#crashAt) return true
    this.#isDown = true
    this.#cutPower()
    return false
  }

  /** The disk whose effects count. */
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

/** What a process gets that is dead already. */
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
