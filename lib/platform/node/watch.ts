/** Watches a path with inotify or its equivalent, and polls if the user has no watches left. */
import fs from 'node:fs'
import { warn } from './warnings.ts'

const pollMs = 250

/**
 * The inotify limit that each error code stands for. Editors and bundlers use up the same limits. Here ENOSPC
 * does not mean a full disk (inotify_add_watch(2)).
 */
const limits: Readonly<Record<string, string>> = {
  ENOSPC: 'fs.inotify.max_user_watches',
  EMFILE: 'fs.inotify.max_user_instances',
}

export function watchPath(path: string, onChange: () => void): { close(): void } {
  try {
    const watcher = fs.watch(path, () => onChange())
    watcher.on('error', () => onChange()) // missing or unreadable: the caller finds out when it reads
    return { close: () => watcher.close() }
  } catch (error) {
    const limit = error instanceof Error && 'code' in error ? limits[String(error.code)] : undefined
    if (limit === undefined) throw error
    warn(`cannot watch more files, so they are polled; raise the sysctl ${limit}`)
    let last = versionOf(path)
    const timer = setInterval(() => {
      const before = last
      last = versionOf(path)
      if (last !== before) onChange()
    }, pollMs)
    return { close: () => clearInterval(timer) }
  }
}

/** Returns a text that changes whenever the file, or any entry of the directory, changes. */
function versionOf(path: string): string {
  try {
    const entries = fs.statSync(path).isDirectory()
      ? fs.readdirSync(path).map((name) => `${path}/${name}`)
      : []
    return [path, ...entries]
      .map((one) => {
        const stat = fs.lstatSync(one, { throwIfNoEntry: false })
        return [one, stat?.ino, stat?.size, stat?.ctimeMs]
      })
      .join()
  } catch {
    return 'unreadable'
  }
}
