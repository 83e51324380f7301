/**
 * Saves the data that a process serves, so that after a restart the process can serve the same data before it
 * has reached the API. The file can be rebuilt from the API, so it is not synced. A file that is damaged or
 * has another version counts as missing.
 */
import { messageOf } from '../assert.ts'
import type { Platform } from '../platform.ts'

export class LastKnown<T> {
  readonly #platform: Pick<Platform, 'files' | 'log'>
  readonly #path: string | undefined
  readonly #version: number
  #text: string | undefined

  /** Without a path, nothing is saved. */
  constructor(platform: Pick<Platform, 'files' | 'log'>, path: string | undefined, version: number) {
    this.#platform = platform
    this.#path = path
    this.#version = version
  }

  read(): T | undefined {
    const { files, log } = this.#platform
    if (this.#path === undefined || !files.exists(this.#path)) return undefined
    try {
      const saved: { version: number; value: T } = JSON.parse(files.readText(this.#path))
      return saved.version === this.#version ? saved.value : undefined
    } catch (error) {
      log.warn(`ignoring ${this.#path}`, { error: messageOf(error) })
      return undefined
    }
  }

  /**
   * Reads a value that will overwrite live state. Returns undefined if the file cannot be written: on a
   * read-only disk, the previous process could neither update nor remove the file, so the value may be stale.
   */
  readIfWritable(): T | undefined {
    const value = this.read()
    this.#text = undefined
    if (value !== undefined) this.write(value)
    return this.#text === undefined ? undefined : value
  }

  /**
   * Saves the value. A failure is only logged, because a full disk must not stop traffic. The outdated file
   * is then removed, so that the next process does not serve stale data.
   */
  write(value: T): void {
    const text = JSON.stringify({ version: this.#version, value })
    if (this.#path === undefined || text === this.#text) return
    try {
      this.#platform.files.write(this.#path, text, { mode: 0o600 })
      this.#text = text
    } catch (error) {
      this.#platform.log.warn(`cannot save ${this.#path}`, { error: messageOf(error) })
      this.#discard(this.#path)
    }
  }

  #discard(path: string): void {
    this.#text = undefined
    try {
      this.#platform.files.remove(path)
    } catch (error) {
      this.#platform.log.warn(`cannot remove ${path}`, { error: messageOf(error) })
    }
  }
}
