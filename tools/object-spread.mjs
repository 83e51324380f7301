/**
 * Works around slow object spread in the V8 of Node 20. A literal that starts with a spread, `{ ...a, b }`, is
 * cloned into a hidden class without transitions, so each added property allocates a new hidden class in the old
 * generation. That is ten times slower than copying, defeats inline caches and forces full collections.
 * `{ ...null, ...a, b }` has the same value and takes the ordinary path.
 */
import { readFile } from 'node:fs/promises'

/** The start of such a literal. A test checks that it matches inside no string of the sources. */
export const leadingSpread = /\{(?=\s+\.\.\.[\w(])/g

/** An esbuild plugin that rewrites these literals in Skedia's own sources. */
export const objectSpreadPlugin = {
  name: 'object-spread',
  setup(build) {
    build.onLoad({ filter: /\.ts$/ }, async ({ path }) => ({
      contents: (await readFile(path, 'utf8')).replace(leadingSpread, '{ ...null,'),
      loader: 'ts',
    }))
  },
}
