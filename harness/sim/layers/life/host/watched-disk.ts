/**
 * Views of a simulated disk that call back before every change, so that a fault can be injected between any
 * two changes.
 */
import type { Disk } from '../../../../../lib/platform/disk.ts'
import type { Files } from '../../../../../lib/platform/files.ts'

function watching(beforeChange: () => void) {
  return <Args extends unknown[], Result>(change: (...args: Args) => Result) =>
    (...args: Args): Result => {
      beforeChange()
      return change(...args)
    }
}

export function watchedDisk(disk: Disk, beforeChange: () => void): Disk {
  const watched = watching(beforeChange)
  return {
    ...disk,
    open: (path, options) => {
      if (options?.create) beforeChange()
      const file = disk.open(path, options)
      return { ...file, sync: watched(file.sync) }
    },
    replaceFile: watched(disk.replaceFile),
    rename: watched(disk.rename),
    remove: watched(disk.remove),
    removeTree: watched(disk.removeTree),
    syncDirectory: watched(disk.syncDirectory),
  }
}

export function watchedFiles(files: Files, beforeChange: () => void): Files {
  const watched = watching(beforeChange)
  return {
    ...files,
    write: watched(files.write),
    symlink: watched(files.symlink),
    rename: watched(files.rename),
    remove: watched(files.remove),
    removeTree: watched(files.removeTree),
    chmod: watched(files.chmod),
  }
}
