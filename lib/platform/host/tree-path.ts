/**
 * Builds the path of every recursive deletion. An id that is empty, is `..` or contains a slash would select
 * the parent directory or a different one, so ids are passed separately and never joined by the caller.
 */

/** @throws Error unless `directory` ends in a name, and each of `ids` is a single name */
export function treePath(directory: string, ...ids: readonly string[]): string {
  const path = [directory, ...ids].join('/')
  const names = ids.length > 0 && directory !== '' ? ids : [directory.slice(directory.lastIndexOf('/') + 1)]
  const invalid = names.find((name) => /^\.{0,2}$|\//.test(name))
  if (invalid !== undefined) throw new Error(`refusing to delete "${path}": "${invalid}" is not a file name`)
  return path
}
