/**
 * What a process serves, saved so that its successor can serve the same before it reaches the API. The API
 * can rebuild the file, so it is not synced, and one that is damaged or has another version counts as
 * missing.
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
   * For a value that will overwrite live state. Undefined if the file cannot be written, because on a
   * read-only disk the earlier process could neither update nor remove it.
   */
  readIfWritable(): T | undefined {
    const value = this.read()
    this.#text = undefined
    if (value !== undefined) this.write(value)
    return this.#text === undefined ? undefined : value
  }

  /**
   * A failure is only logged, because a full disk must not stop traffic. The outdated file is removed, so
   * that no successor goes back to it.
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
