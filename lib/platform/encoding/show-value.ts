/** Formats a user's value for a message. */
import { inspect } from 'node:util'

/** Formats a value on one line. Unlike `JSON.stringify`, it can show Maps, Sets, bigints and undefined. */
export function showValue(value: unknown): string {
  return inspect(value, { breakLength: Infinity, compact: true, depth: 5 })
}
