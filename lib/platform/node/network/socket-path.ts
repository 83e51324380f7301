/** The address of a Unix socket holds at most 107 bytes, and a cluster's directory can be longer. */
import { closeSync, openSync } from 'node:fs'
import { basename, dirname } from 'node:path'

const pathBytesMax = 107

/**
 * Returns a path to the same socket that is short enough for a socket address. The path is valid until
 * `release` is called.
 */
export function shortPathOf(path: string): { readonly path: string; readonly release: () => void } {
  if (Buffer.byteLength(path) <= pathBytesMax) return { path, release: () => {} }
  const directory = openSync(dirname(path), 'r')
  return { path: `/proc/self/fd/${directory}/${basename(path)}`, release: () => closeSync(directory) }
}
