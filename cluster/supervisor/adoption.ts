/** Lets a component wait for adoption after its detached supervisor has died; see `watchdog.ts`. */
import { silencesMs } from '../../lib/platform/timeouts/liveness.ts'
import { adoptProcess } from '../../lib/platform/node/process-table.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { readControlFile } from '../state/directory/control-file.ts'
import { findChildren, watchdogName } from '../host/orphans.ts'

/**
 * Resolves when this process has been abandoned: the cluster in `dir` no longer lists it as a child, or has
 * neither a supervisor nor a watchdog.
 */
export async function untilAbandoned(platform: Platform, dir: string): Promise<void> {
  const own = platform.processes.pid
  for (;;) {
    // Read the list of children before the control file, because a successor writes them in the other order.
    const listed = findChildren(platform, dir, ({ name, pid }) => pid === own || name === watchdogName)
    const guardian = readControlFile(platform, dir) ?? listed.find(({ pid }) => pid !== own)
    if (guardian === undefined || !listed.some(({ pid }) => pid === own)) return
    await adoptProcess(guardian.pid, silencesMs.watches).exited
  }
}
