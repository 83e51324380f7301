/** Keeps connections from taking the file descriptors that a process needs for its own files and children. */

/** File descriptors reserved for internal use (etcd's `reservedInternalFDNum`). */
const reserved = 150
/** This fraction of the limit is also reserved, because a larger cluster needs more files. */
const reservedShare = 1 / 4
const socketsMin = 16

/** How many sockets this process may open for its clients. Only Linux reports the limit. */
export function socketsAllowed(readText: (path: string) => string): number {
  let limits = ''
  try {
    limits = readText('/proc/self/limits')
  } catch {
    // not on Linux
  }
  const [, openMax = Number.POSITIVE_INFINITY] = /^Max open files +(\d+)/m.exec(limits) ?? []
  return Math.max(socketsMin, Math.floor(Number(openMax) * (1 - reservedShare)) - reserved)
}
