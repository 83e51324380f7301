/** Keeps connections from taking the file descriptors that a process needs for its own files and children. */

/** File descriptors reserved for internal use (etcd's `reservedInternalFDNum`). */
const reserved = 150
/** This fraction of the limit is also reserved, because a larger cluster needs more files. */
const reservedShare = 1 / 4
const socketsMin = 16

/** The command that raises the hard limit, which needs root. Node raises its soft limit by itself. */
export const raiseOpenFilesCommand = 'sudo prlimit --pid $$ --nofile=65536'

/** How many sockets this process may open for its clients. */
export function socketsAllowed(readText: (path: string) => string): number {
  return Math.max(socketsMin, Math.floor(openFilesLimit(readText) * (1 - reservedShare)) - reserved)
}

/** Only Linux reports the limit. Elsewhere it is taken as infinite. */
export function openFilesLimit(readText: (path: string) => string): number {
  try {
    return Number(
      /^Max open files +(\d+)/m.exec(readText('/proc/self/limits'))?.[1] ?? Number.POSITIVE_INFINITY,
    )
  } catch {
    return Number.POSITIVE_INFINITY
  }
}
