/** Tracks callers that are waiting for a leadership transfer. */
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import type { MemberId } from '../types.ts'

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  readonly timer: Timer
}

export class Transfers {
  readonly #clock: Clock
  #waiting: Waiter[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves when another member is the leader. @throws DeadlineExceeded, or Error if this member closes */
  await(target: MemberId, timeoutMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(timeoutMs, () =>
        reject(new DeadlineExceeded(`transfer of leadership to ${target}`, timeoutMs)),
      )
      this.#waiting.push({ resolve, reject, timer })
    })
  }

  /** Call when another member has become the leader. */
  moved(): void {
    for (const { resolve, timer } of this.#waiting.splice(0)) {
      timer.cancel()
      resolve()
    }
  }

  close(): void {
    for (const { reject, timer } of this.#waiting.splice(0)) {
      timer.cancel()
      reject(new Error('the member is closing'))
    }
  }
}
