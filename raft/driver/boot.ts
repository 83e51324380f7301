/**
 * Reconciles the WAL with the state machine at startup. They are written independently, so either may be
 * ahead after a crash. The outcome depends on where the applied index falls:
 *
 * - Within the log: the normal case. Later entries are applied as they commit.
 * - Past the end of the log: acknowledged entries are missing, so startup fails.
 * - Before the start of the log: the state machine has regressed, so startup fails.
 * - At a snapshot marker: the member crashed between installing a snapshot and resetting its log, so the log
 *   restarts there. This may be any marker, because a later install may have been interrupted.
 *
 * The hard state's commit index may lag behind the applied index; the higher one wins.
 */
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import type { StateMachine } from '../state-machine.ts'
import { initialConfState } from '../conf-change.ts'
import type { RestoredState } from '../raw-node.ts'
import { initialState } from '../raw-node.ts'
import type { LogPosition, MemberId } from '../types.ts'
import type { RecoveredWal } from '../wal/recovery.ts'
import { hasPosition, WalError } from '../wal/recovery.ts'

/** Returns the core's initial state. @throws WalError if the WAL and state machine are inconsistent */
export function reconcile(options: {
  readonly recovered: RecoveredWal | undefined
  readonly applied: ReturnType<StateMachine['applied']>
  readonly voters: readonly MemberId[]
  readonly directory: string
}): RestoredState {
  const { recovered, applied, voters, directory } = options
  const confState = applied.confState ?? initialConfState(voters)
  if (!recovered) {
    if (applied.index > 0) throw behind(directory, `has applied entry ${applied.index}, but there is no WAL`)
    return initialState(confState)
  }
  const { hardState, offset, entries, markers } = recovered
  const restored = { hardState, appliedIndex: applied.index, confState }
  if (termAt(recovered, applied) === applied.term) return { ...restored, offset, entries }
  // Check this before the markers. A marker older than the start of the log is obsolete.
  if (applied.index < offset.index) {
    throw behind(
      directory,
      `has applied only entry ${applied.index}, but the WAL begins after ${offset.index}`,
    )
  }
  if (hasPosition(markers, applied)) {
    sometimes('wal: the log restarts at a snapshot marker')
    return { ...restored, offset: { index: applied.index, term: applied.term }, entries: [] }
  }
  const lastIndex = offset.index + entries.length
  if (applied.index > lastIndex) {
    throw behind(directory, `has applied entry ${applied.index}, but the WAL ends at ${lastIndex}`)
  }
  throw behind(
    directory,
    `has applied entry ${applied.index} of term ${applied.term}, but the WAL has a different term at that index`,
  )
}

function termAt(recovered: RecoveredWal, position: LogPosition): number | undefined {
  const { offset, entries } = recovered
  if (position.index === offset.index) return offset.term
  return entries[position.index - offset.index - 1]?.term
}

function behind(directory: string, what: string): WalError {
  return new WalError(
    'E_WAL_BEHIND',
    `cannot start with the WAL in ${directory}: the state machine ${what}. One of the two has lost data or was copied ` +
      'from elsewhere; nothing was changed. Remove this member from the cluster and add it again with an empty data ' +
      'directory, or restore both from the same backup.',
  )
}
