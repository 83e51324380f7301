/** How the simulated users of the API deal with failures. */
import { isAlreadyExists, isConflict } from '../../../api/meta/status.ts'
import { sleep } from '../../../platform/clock.ts'
import type { Powers } from '../../../platform/powers.ts'

/** Repeats `attempt` until it succeeds: what a person at a terminal does. */
export async function insist(powers: Powers, what: string, attempt: () => Promise<unknown>): Promise<void> {
  while (true) {
    try {
      await attempt()
      return
    } catch (error) {
      if (isAlreadyExists(error)) return
      if (!isConflict(error)) powers.log.debug(`could not ${what}, trying again`, { error })
      await sleep(powers.clock, 250)
    }
  }
}
