/**
 * What can become of a lease if the leader is lost while entries are uncommitted. Any prefix of them may
 * survive.
 */
import { type ModelCommand, StoreModel } from './model.ts'

export interface StampedCommand {
  readonly clockMs: number
  readonly command: ModelCommand
}

/** The least time that the lease has left under the next leader, or 0 if it may have ended. */
export function leastTimeLeftMs(
  id: string,
  committed: readonly StampedCommand[],
  uncommitted: readonly StampedCommand[],
): number {
  const model = new StoreModel()
  const timeLeftAfter = ({ clockMs, command }: StampedCommand): number => {
    model.advanceClock(clockMs)
    model.apply(command, undefined)
    return Math.max(0, (model.state.leases.get(id)?.expiresAtMs ?? 0) - model.state.clockMs)
  }
  return Math.min(...committed.map(timeLeftAfter).slice(-1), ...uncommitted.map(timeLeftAfter))
}
