/** In cgroup v2, a cgroup only has the controllers that all of its ancestors enable for their children. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { messageOf } from '../../../lib/platform/assert.ts'
import type { Log } from '../../../lib/platform/log.ts'

/** Processes can fork while they are being moved. */
const evacuationRoundsMax = 10

/** Returns a function that enables every available controller for a path. Each failure is logged once. */
export function createControllerEnabler(mountPoint: string, log: Log): (path: string) => void {
  const reported = new Set<string>()
  return (path) => {
    let cgroup = mountPoint
    for (const child of path.split('/').filter(Boolean)) {
      mkdirSync(cgroup, { recursive: true })
      const enabled = readList(`${cgroup}/cgroup.subtree_control`)
      for (const controller of readList(`${cgroup}/cgroup.controllers`)) {
        if (enabled.includes(controller)) continue
        try {
          // Only the host's root cgroup has no `cgroup.type`.
          if (cgroup === mountPoint && existsSync(`${cgroup}/cgroup.type`)) evacuate(cgroup)
          writeFileSync(`${cgroup}/cgroup.subtree_control`, `+${controller}`)
        } catch (error) {
          if (reported.has(controller)) continue
          reported.add(controller)
          log.warn('cannot enable a cgroup controller; its limits do not work', {
            controller,
            cgroup,
            error: messageOf(error),
          })
        }
      }
      cgroup = `${cgroup}/${child}`
    }
  }
}

/**
 * Inside a container, the apparent root is an ordinary cgroup, which cannot enable controllers while it has
 * processes. They are moved to a child, as Docker-in-Docker does. The container's limits still apply to them.
 */
function evacuate(cgroup: string): void {
  for (let round = 0; round < evacuationRoundsMax; round += 1) {
    const pids = readList(`${cgroup}/cgroup.procs`)
    if (pids.length === 0) return
    mkdirSync(`${cgroup}/init`, { recursive: true })
    for (const pid of pids) {
      try {
        writeFileSync(`${cgroup}/init/cgroup.procs`, pid)
      } catch {
        // The process has exited. Any other cause surfaces when the controller is enabled.
      }
    }
  }
}

function readList(path: string): readonly string[] {
  return readFileSync(path, 'utf8').split(/\s/).filter(Boolean)
}
