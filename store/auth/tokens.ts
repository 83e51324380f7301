/**
 * One member's simple tokens. A token is valid for five minutes after its last use. It is issued by a log
 * entry as `<random>.<log index>`, so every member learns it.
 *
 * Tokens are kept only in memory and expire independently on each member. After a restart or a snapshot
 * install, a member knows no earlier token, and the client must authenticate again.
 *
 * Source: etcd server/auth/simple_token.go.
 */
import type { AuthAction } from './actions.ts'

/** How long a token stays valid after its last use. */
export const tokenTtlMs = 300_000
/** Beyond this limit, the least recently used tokens are evicted. */
const tokensMax = 100_000

interface Held {
  readonly user: string
  expiresAtMs: number
}

export class SimpleTokens {
  /** In the order of their last use. */
  readonly #tokens = new Map<string, Held>()
  readonly #nowMs: () => number
  readonly #ttlMs: number

  /** `nowMs` must be monotonic. */
  constructor(options: { readonly nowMs: () => number; readonly ttlMs?: number }) {
    this.#nowMs = options.nowMs
    this.#ttlMs = options.ttlMs ?? tokenTtlMs
  }

  get size(): number {
    return this.#tokens.size
  }

  /** Issues or revokes tokens for an action applied at log index `index`. */
  applied(action: AuthAction, index: number): void {
    if (action.type === 'authenticate') this.#issue(tokenOf(action.tokenPrefix, index), action.user)
    else if (action.type === 'disable') this.#tokens.clear()
    else if (action.type === 'user-change-password' || action.type === 'user-delete')
      for (const [token, { user }] of this.#tokens) if (user === action.user) this.#tokens.delete(token)
  }

  clear(): void {
    this.#tokens.clear()
  }

  #issue(token: string, user: string): void {
    this.#expire()
    const oldest = this.#tokens.keys().next()
    if (this.#tokens.size >= tokensMax && !oldest.done) this.#tokens.delete(oldest.value)
    this.#tokens.set(token, { user, expiresAtMs: this.#nowMs() + this.#ttlMs })
  }

  /**
   * Returns the token's user and renews the token. Returns undefined if it is unknown, expired or revoked.
   */
  use(token: string): string | undefined {
    const held = this.#tokens.get(token)
    if (held === undefined) return undefined
    this.#tokens.delete(token)
    if (held.expiresAtMs <= this.#nowMs()) return undefined
    held.expiresAtMs = this.#nowMs() + this.#ttlMs
    this.#tokens.set(token, held)
    return held.user
  }

  /** All tokens have the same TTL, so the expired ones are at the front of the map. */
  #expire(): void {
    const nowMs = this.#nowMs()
    for (const [token, { expiresAtMs }] of this.#tokens) {
      if (expiresAtMs > nowMs) return
      this.#tokens.delete(token)
    }
  }
}

/** The token that an entry issued. */
export function tokenOf(prefix: string, index: number): string {
  return `${prefix}.${index}`
}

/** Returns the log index that issued a simple token, or undefined if the token is malformed. */
export function indexOfToken(token: string): number | undefined {
  const match = /^[A-Za-z]+\.(\d{1,15})$/.exec(token)
  return match === null ? undefined : Number(match[1])
}

const letters = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ'

/** 16 random letters: 91 bits. */
export function newTokenPrefix(random: { bytes(length: number): Uint8Array }): string {
  let prefix = ''
  while (prefix.length < 16) {
    // Reject bytes of 208 and above to avoid modulo bias.
    for (const byte of random.bytes(32)) if (byte < 208 && prefix.length < 16) prefix += letters[byte % 52]
  }
  return prefix
}
