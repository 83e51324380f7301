/**
 * Reads a log across its rotations. The writer renames the file to `<path>.1` and creates a new one, so the
 * reader holds descriptors: it opens each file when it appears, and reads it to the end under whatever name.
 * Source: kubelet `kuberuntime/logs` (ReadLogs).
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { type Files, FilesError, type OpenFile } from '../../lib/platform/files.ts'
import type { Log } from '../../lib/platform/log.ts'

/** A sequence of files, of which one is being read. */
export interface OpenLog {
  /** Returns no bytes at the end of the file. */
  read(position: number, lengthMax: number): Uint8Array
  /**
   * Whether the reader should move on to the next file, because the current one will never grow again. A file
   * that is shorter than `position` was truncated, which also counts as a rotation.
   */
  hasNext(position: number): boolean
  /** Moves on to the next file. */
  next(): void
  close(): void
}

interface LogPlatform {
  readonly files: Files
  readonly log: Log
}

/** An open file keeps its disk space. This is the default of Kubernetes' `containerLogMaxFiles`. */
const openFilesMax = 5

/**
 * Opens a log. With `onChange`, the reader follows it across rotations. Otherwise the log ends with the file
 * that is current now. @throws FilesError
 */
export function openLogFiles(platform: LogPlatform, path: string, onChange?: () => void): OpenLog {
  const log = new LogFiles(platform, path)
  try {
    log.open(onChange)
    return log
  } catch (error) {
    log.close()
    throw error
  }
}

class LogFiles implements OpenLog {
  readonly #platform: LogPlatform
  readonly #path: string
  /** Oldest first. The first is being read. */
  readonly #files: OpenFile[] = []
  #watch: { close(): void } | undefined
  #skippedFiles = 0

  constructor(platform: LogPlatform, path: string) {
    this.#platform = platform
    this.#path = path
  }

  open(onChange: (() => void) | undefined): void {
    const path = this.#path
    // In the middle of a rotation, only the old file exists.
    this.#append(this.#openIfPresent(path) ?? this.#openIfPresent(`${path}.1`))
    if (onChange === undefined) return
    this.#watch = this.#platform.files.watch(path.slice(0, path.lastIndexOf('/')), () => {
      try {
        this.#openNewFiles()
      } catch (error) {
        this.#platform.log.warn('cannot open a rotated log', { path, error: messageOf(error) })
      }
      onChange()
    })
  }

  read(position: number, lengthMax: number): Uint8Array {
    return this.#files[0]?.read(position, lengthMax) ?? new Uint8Array()
  }

  hasNext(position: number): boolean {
    this.#openNewFiles()
    const [current, ...later] = this.#files
    // Move on only once a later file has content, because a CRI runtime keeps writing to the old file until
    // it has reopened the log.
    return later.some((file) => file.sizeBytes() > 0) || (current?.sizeBytes() ?? 0) < position
  }

  next(): void {
    // If there is no later file, the log was truncated in place, as that of a host process is. Keep the file
    // open, to read it from the start.
    if (this.#files.length > 1) this.#files.shift()?.close()
    const fields = { path: this.#path, skippedFiles: this.#skippedFiles }
    if (this.#skippedFiles > 0) this.#platform.log.warn('a slow client has missed a part of a log', fields)
    this.#skippedFiles = 0
  }

  close(): void {
    this.#watch?.close()
    this.#watch = undefined
    for (const file of this.#files.splice(0)) file.close()
  }

  #openNewFiles(): void {
    if (this.#watch === undefined) return
    const newest = this.#platform.files.stat(this.#path)
    if (newest === undefined || newest.inode === this.#files.at(-1)?.inode) return
    // Open the rotated file too, because the log may have been rotated twice since the last check.
    for (const path of [`${this.#path}.1`, this.#path]) this.#append(this.#openIfPresent(path))
  }

  #append(file: OpenFile | undefined): void {
    if (file === undefined || this.#files.some(({ inode }) => inode === file.inode)) return file?.close()
    if (this.#files.push(file) <= openFilesMax) return
    this.#files.splice(1, 1)[0]?.close()
    this.#skippedFiles += 1
  }

  #openIfPresent(path: string): OpenFile | undefined {
    try {
      return this.#platform.files.openForReading(path)
    } catch (error) {
      if (error instanceof FilesError && error.code === 'ENOENT') return undefined
      throw error
    }
  }
}
