/** Retries for simulated API clients. */
import { isAlreadyExists, isConflict } from '../../../api/meta/status.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Platform } from '../../../platform/platform.ts'

/** Repeats `attempt` until it succeeds. */
export async function retry(
  platform: Platform,
  what: string,
  attempt: () => Promise<unknown>,
): Promise<void> {
  while (true) {
    try {
      await attempt()
      return
    } catch (error) {
      if (isAlreadyExists(error)) return
      if (!isConflict(error)) platform.log.debug(`could not ${what}, trying again`, { error })
      await sleep(platform.clock, 250)
    }
  }
}
