/**
 * Recursive deletion that never crosses a Linux mount point. `fs.rmSync` descends into mounts, and comparing
 * device numbers (`rm --one-file-system`) misses bind mounts.
 */
import fs from 'node:fs'
import { codeOf } from '../assert.ts'
import { mountInfoPath, parseMountPoints } from '../host/mounts.ts'
import { treePath } from '../host/tree-path.ts'

/**
 * Removes `treePath(directory, ...ids)` if it exists. Symbolic links are removed, not followed.
 * @throws Error EBUSY, before deleting anything, if there is a mount point at or under it
 */
export function removeTree(directory: string, ...ids: readonly string[]): void {
  const path = treePath(directory, ...ids)
  try {
    if (!fs.lstatSync(path).isDirectory()) return fs.unlinkSync(path)
    const mountInfo = fs.existsSync(mountInfoPath) ? fs.readFileSync(mountInfoPath, 'utf8') : ''
    const [mountPoint] = parseMountPoints(mountInfo, fs.realpathSync.native(path))
    if (mountPoint !== undefined)
      throw Object.assign(new Error(`${mountPoint} is a mount point; unmount it first`), { code: 'EBUSY' })
    fs.rmSync(path, { recursive: true, force: true })
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw error
  }
}
