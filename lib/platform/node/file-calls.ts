/** The calls of `node:fs` that `Disk` and `Files` have in common. */
import fs from 'node:fs'
import { dirname } from 'node:path'
import { codeOf } from '../assert.ts'
import { FilesError, type FileTree } from '../files.ts'
import { treePath } from '../host/tree-path.ts'
import { removeTree } from './remove-tree.ts'

export const fileTree: FileTree = {
  exists: (path) => fs.existsSync(path),
  rename: (from, to) => guarded(`rename to ${to}`, from, () => fs.renameSync(from, to)),
  remove: (path) => guarded('remove', path, () => remove(path)),
  removeTree: (...parts) => guarded('remove', treePath(...parts), () => removeTree(...parts)),
}

export function filesErrorOf(attempted: string, path: string, cause: unknown): FilesError {
  return new FilesError({ code: codeOf(cause) ?? 'EIO', path, attempted, cause })
}

export function guarded<T>(attempted: string, path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw filesErrorOf(attempted, path, error)
  }
}

/** Writes `temporary`, and renames it to `path`. A failure leaves no temporary file. */
export function replace(
  path: string,
  content: Uint8Array | string,
  { temporary, mode, isDurable }: { temporary: string; mode?: number; isDurable?: boolean },
): void {
  try {
    closing(fs.openSync(temporary, 'w', mode), (fd) => {
      fs.writeFileSync(fd, content)
      if (isDurable) fs.fsyncSync(fd)
    })
    fs.renameSync(temporary, path)
  } catch (error) {
    fs.rmSync(temporary, { force: true })
    throw error
  }
  if (isDurable) syncDirectory(dirname(path))
}

export function syncDirectory(directory: string): void {
  guarded('sync directory', directory, () => closing(fs.openSync(directory, 'r'), fs.fsyncSync))
}

export function closing<T>(fd: number, work: (fd: number) => T): T {
  try {
    return work(fd)
  } finally {
    fs.closeSync(fd)
  }
}

export function readAt(fd: number, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  let filled = 0
  while (filled < length) {
    const count = fs.readSync(fd, bytes, filled, length - filled, position + filled)
    if (count === 0) break
    filled += count
  }
  return bytes.subarray(0, filled)
}

function remove(path: string): void {
  try {
    if (fs.lstatSync(path).isDirectory()) fs.rmdirSync(path)
    else fs.unlinkSync(path)
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
  }
}
