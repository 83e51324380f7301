/**
 * Copies `-` or a pipe to a temporary file, for commands that read their input twice or pass it to another
 * process.
 */
import { createReadStream, createWriteStream, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { pipeline } from 'node:stream/promises'

/**
 * Calls `use` with `path`. If `path` is standard input or a pipe, `use` gets a temporary file with its
 * content instead.
 */
export async function withInputFile<T>(path: string, use: (file: string) => Promise<T>): Promise<T> {
  const isStdin = path === '-' || path === '/dev/stdin'
  if (!isStdin && !isPipe(path)) return await use(path)
  const directory = mkdtempSync(`${tmpdir()}/skedia-piped-`)
  try {
    await pipeline(isStdin ? process.stdin : createReadStream(path), createWriteStream(`${directory}/stdin`))
    return await use(`${directory}/stdin`)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

export function isPipedInput(path: string): boolean {
  return /\/skedia-piped-\w+\/stdin$/.test(path)
}

function isPipe(path: string): boolean {
  try {
    return statSync(path).isFIFO()
  } catch {
    return false // the caller reports why it cannot be read
  }
}
