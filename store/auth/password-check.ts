/**
 * Verifies passwords and caches successes, so that a client that authenticates repeatedly costs a digest
 * instead of a bcrypt run (etcd 9615). The cache holds digests keyed with a per-process secret, never
 * passwords.
 */
import type { Crypto, PasswordError } from '../../lib/platform/crypto.ts'

const capacity = 1_000

export class PasswordCheck {
  readonly #crypto: Crypto
  readonly #secret: string
  /** Digests of verified (hash, password) pairs, oldest first. */
  readonly #verified = new Set<string>()

  constructor(crypto: Crypto) {
    this.#crypto = crypto
    this.#secret = Buffer.from(crypto.randomBytes(32)).toString('hex')
  }

  /** `done` may be called synchronously. */
  verify(
    pair: { readonly password: string; readonly hash: string },
    done: (result: boolean | PasswordError) => void,
  ): void {
    const digest = this.#digest(pair)
    if (this.#verified.has(digest)) {
      done(true)
      return
    }
    this.#crypto.verifyPassword(pair, (result) => {
      if (result === true) this.#remember(digest)
      done(result)
    })
  }

  #digest({ password, hash }: { readonly password: string; readonly hash: string }): string {
    const text = `${this.#secret} ${hash} ${password}`
    return Buffer.from(this.#crypto.digest(text)).toString('base64')
  }

  #remember(digest: string): void {
    const oldest = this.#verified.keys().next()
    if (this.#verified.size >= capacity && !oldest.done) this.#verified.delete(oldest.value)
    this.#verified.add(digest)
  }
}
