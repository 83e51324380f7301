/**
 * Records which credentials have pulled an image, so that a pod without them cannot use the copy on the node
 * (KEP-2535). An image without a record was loaded or came with the node, and any pod may use it. An image is
 * stored before its record can be written, so a pull with credentials first writes an intent file, which
 * keeps the image private after a crash.
 */
import { toHex } from '../../lib/platform/encoding/hex.ts'
import type { KubeletPlatform } from '../platform.ts'
import type { Image } from './image-service.ts'

const anonymous = 'anonymous'
const intentPrefix = 'pulling-'

/** One file for each image, with a line for the hash of each `PullLogin.owner`. */
export class PullRecords {
  readonly #platform: Pick<KubeletPlatform, 'files' | 'crypto'>
  readonly #directory: string
  /** The number of pulls in flight, by image name. */
  readonly #pulls = new Map<string, number>()
  /** The names whose intent an earlier process left behind. */
  readonly #crashed = new Set<string>()

  constructor(platform: Pick<KubeletPlatform, 'files' | 'crypto'>, directory: string) {
    this.#platform = platform
    this.#directory = directory
  }

  /**
   * Whether the image has only ever been pulled with credentials, so that pods without them must not use it.
   * `find` looks up an image on the node by name.
   */
  async isPrivate(imageId: string, find: (name: string) => Promise<Image | undefined>): Promise<boolean> {
    const { files } = this.#platform
    const names = (files.exists(this.#directory) ? files.list(this.#directory) : [])
      .filter((file) => file.startsWith(intentPrefix))
      .map((file) => files.readText(`${this.#directory}/${file}`))
    const intended = await Promise.all(names.map(find))
    const lines = this.#read(imageId)
    return lines.length > 0 ? !lines.includes(anonymous) : intended.some((image) => image?.id === imageId)
  }

  hasPulled(imageId: string, owner: readonly string[]): boolean {
    return this.#read(imageId).includes(this.#lineOf(imageId, owner))
  }

  /** Records the result of `pull`. A crash leaves the intent, until the next pull of that name succeeds. */
  async record(
    name: string,
    owner: readonly string[] | undefined,
    pull: () => Promise<Image>,
  ): Promise<Image> {
    const intent = `${this.#directory}/${intentPrefix}${toHex(this.#platform.crypto.digest(name))}`
    const { files } = this.#platform
    if (!this.#pulls.has(name) && files.exists(intent)) this.#crashed.add(name)
    if (owner) this.#write(intent, name)
    this.#count(name, 1)
    try {
      const image = await pull()
      const line = owner ? this.#lineOf(image.id, owner) : anonymous
      this.#write(this.#pathOf(image.id), [...new Set([...this.#read(image.id), line])].join('\n'))
      this.#crashed.delete(name)
      return image
    } finally {
      this.#count(name, -1)
      if (!this.#pulls.has(name) && !this.#crashed.has(name)) files.remove(intent)
    }
  }

  #count(name: string, change: number): void {
    const count = (this.#pulls.get(name) ?? 0) + change
    if (count === 0) this.#pulls.delete(name)
    else this.#pulls.set(name, count)
  }

  #write(path: string, text: string): void {
    const { files } = this.#platform
    files.makeDirectory(this.#directory, { mode: 0o700 })
    files.write(path, text, { mode: 0o600, isDurable: true })
  }

  #read(imageId: string): readonly string[] {
    const { files } = this.#platform
    const path = this.#pathOf(imageId)
    return files.exists(path) ? files.readText(path).split('\n') : []
  }

  /** The image's id salts the hash. */
  #lineOf(imageId: string, owner: readonly string[]): string {
    return toHex(this.#platform.crypto.digest(JSON.stringify([imageId, ...owner])))
  }

  #pathOf(imageId: string): string {
    return `${this.#directory}/${imageId.replace(/\W/g, '-')}`
  }
}
