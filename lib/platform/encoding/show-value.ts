/** Formats a user's value for a message. */
import { inspect } from 'node:util'

/** On one line. Unlike JSON, it shows Maps, Sets, bigints and undefined. */
export function showValue(value: unknown): string {
  return inspect(value, { breakLength: Infinity, compact: true, depth: 5 })
}
