/**
 * Simple tokens, as one member holds them: who showed a right password may come back with the token for five
 * minutes after he last did. They are issued by a log entry, so every member knows each (`<random>.<log
 * index>`), but live in memory: a member that restarts, or was given a snapshot, knows the older ones no
 * more, and the client authenticates anew. Not replicated state: what runs out when differs between members.
 *
 * Source: etcd server/auth/simple_token.go.
 */
import type { AuthAction } from './actions.ts'

/** Life of a token after its last use. */
export const tokenTtlMs = 300_000
/** Tokens at most; beyond them the least recently used go. */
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

  /** `nowMs`: monotonic. */
  constructor(options: { readonly nowMs: () => number; readonly ttlMs?: number }) {
    this.#nowMs = options.nowMs
    this.#ttlMs = options.ttlMs ?? tokenTtlMs
  }

  get size(): number {
    return this.#tokens.size
  }

  /** Issues or revokes tokens for an action that the log entry `index` has carried out. */
  applied(action: AuthAction, index: number): void {
    if (action.type === 'authenticate') this.#issue(tokenOf(action.tokenPrefix, index), action.user)
    else if (action.type === 'disable') this.#tokens.clear()
    else if (action.type === 'user-change-password' || action.type === 'user-delete')
      for (const [token, { user }] of this.#tokens) if (user === action.user) this.#tokens.delete(token)
  }

  #issue(token: string, user: string): void {
    this.#expire()
    const oldest = this.#tokens.keys().next()
    if (this.#tokens.size >= tokensMax && !oldest.done) this.#tokens.delete(oldest.value)
    this.#tokens.set(token, { user, expiresAtMs: this.#nowMs() + this.#ttlMs })
  }

  /** The user of a token, whose life begins anew. Undefined: never issued here, over, or taken back. */
  use(token: string): string | undefined {
    const held = this.#tokens.get(token)
    if (held === undefined) return undefined
    this.#tokens.delete(token)
    if (held.expiresAtMs <= this.#nowMs()) return undefined
    held.expiresAtMs = this.#nowMs() + this.#ttlMs
    this.#tokens.set(token, held)
    return held.user
  }

  /** The least recently used come first, and all live equally long. */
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

/** The log index that must be applied before this member can know a simple token; undefined: it is none. */
export function indexOfToken(token: string): number | undefined {
  const match = /^[A-Za-z]+\.(\d{1,15})$/.exec(token)
  return match === null ? undefined : Number(match[1])
}

const letters = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ'

/** 16 random letters: 91 bits. */
export function newTokenPrefix(random: { bytes(length: number): Uint8Array }): string {
  let prefix = ''
  while (prefix.length < 16) {
    // Bytes from 208 on would favour some letters.
    for (const byte of random.bytes(32)) if (byte < 208 && prefix.length < 16) prefix += letters[byte % 52]
  }
  return prefix
}
