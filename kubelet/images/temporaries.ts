/**
 * Each name in the image store's tmp/ begins with its owner: `<pid>-<start time>-<rest>`. A pid alone would
 * belong to another process after a reboot. Releases before 0.6.0 wrote `<pid>-<rest>`.
 */
import type { Processes } from '../../lib/platform/processes.ts'

/** The beginning of this process's names. */
export function ownPrefix(processes: Processes): string {
  return `${processes.pid}-${processes.find(processes.pid)?.startTicks ?? 0}-`
}

export function isAbandoned(processes: Processes, name: string): boolean {
  const [, pid, startTicks] = /^(\d+)-(?:(\d+)-)?/.exec(name) ?? []
  if (pid === undefined) return false
  const owner = processes.find(Number(pid))
  return owner === undefined || (startTicks !== undefined && owner.startTicks !== Number(startTicks))
}

/** The hexadecimal digest of the layer, if this is the name of a download. */
export function downloadedLayer(name: string): string | undefined {
  return /-([0-9a-f]{64})$/.exec(name)?.[1]
}
