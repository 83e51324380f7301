/** Chooses the target of a leadership transfer, and tracks the callers that wait for it. */
import type { Clock, Timer } from '../../lib/platform/clock.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import type { RawNode } from '../raw-node.ts'
import type { MemberId } from '../types.ts'

interface Waiter {
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  readonly timer: Timer
}

/** The connected voter with the longest log. Undefined if there is none, or if this member does not lead. */
export function mostCaughtUp(core: RawNode, isConnected: (id: MemberId) => boolean): MemberId | undefined {
  const { role, confState } = core.status()
  if (role.kind !== 'leader') return undefined
  const voters = [...role.progress].filter(([id]) => confState.voters.includes(id) && isConnected(id))
  voters.sort(([, a], [, b]) => b.matchIndex - a.matchIndex)
  return voters[0]?.[0]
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
