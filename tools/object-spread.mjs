/**
 * Works around slow object spread in the V8 of Node 20. A literal that starts with a spread, `{ ...a, b }`, is
 * cloned into a hidden class without transitions, so each added property allocates a new hidden class in the old
 * generation. That is ten times slower than copying, defeats inline caches and forces full collections.
 * `{ ...null, ...a, b }` has the same value and takes the ordinary path.
 */
import { readFileSync } from 'node:fs'

/** The start of such a literal. A test checks that it matches inside no string of the sources. */
export const leadingSpread = /\{(?=\s+\.\.\.[\w(])/g

/** Tests and planted bugs quote source code, so they are left as they are. */
export const notRewritten = /\.(test\.ts|tsx)$|(^|\/)test\/planted\//

/** The text of a source file, as both the tests and the bundle run it. */
export function readRewritten(path, text = readFileSync(path, 'utf8')) {
  return notRewritten.test(path) ? text : text.replace(leadingSpread, '{ ...null,')
}
