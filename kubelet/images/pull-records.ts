/**
 * Remembers which credentials have pulled an image, so that a pod without them cannot use the copy on the
 * node (KEP-2535). An image without a record was loaded or came with the node, and any pod may use it.
 */
import { toHex } from '../../platform/hex.ts'
import type { KubeletPlatform } from '../platform.ts'
import type { RegistryCredentials } from './image-service.ts'

const anonymous = 'anonymous'

/** One file for each image, with a line for the hash of each credential. */
export class PullRecords {
  readonly #platform: Pick<KubeletPlatform, 'files' | 'crypto'>
  readonly #directory: string

  constructor(platform: Pick<KubeletPlatform, 'files' | 'crypto'>, directory: string) {
    this.#platform = platform
    this.#directory = directory
  }

  isPrivate(imageId: string): boolean {
    const lines = this.#read(imageId)
    return lines.length > 0 && !lines.includes(anonymous)
  }

  hasPulled(imageId: string, credentials: RegistryCredentials): boolean {
    return this.#read(imageId).includes(this.#lineOf(credentials))
  }

  add(imageId: string, credentials: RegistryCredentials | undefined): void {
    const { files } = this.#platform
    const lines = new Set([...this.#read(imageId), credentials ? this.#lineOf(credentials) : anonymous])
    files.makeDirectory(this.#directory, { mode: 0o700 })
    files.write(this.#pathOf(imageId), [...lines].join('\n'), { mode: 0o600, isDurable: true })
  }

  #read(imageId: string): readonly string[] {
    const [{ files }, path] = [this.#platform, this.#pathOf(imageId)]
    return files.exists(path) ? files.readText(path).split('\n') : []
  }

  #lineOf({ username, password }: RegistryCredentials): string {
    return toHex(this.#platform.crypto.digest(JSON.stringify([username, password])))
  }

  #pathOf(imageId: string): string {
    return `${this.#directory}/${imageId.replace(/\W/g, '-')}`
  }
}
