/** Alarm operations, and the automatic raising and clearing of this member's `nospace` alarm. */
import type { Alarm, AlarmType } from '../alarm/alarm-table.ts'
import { type Responder, mapResponse } from './responder.ts'
import type { LocalReplica } from './replica.ts'
import type { StorageQuota } from './space.ts'

export interface AlarmRequest {
  readonly action: 'get' | 'activate' | 'deactivate'
  /** Ignored by `get`. */
  readonly memberId: string
  /** For `get`, `none` selects all types. */
  readonly alarm: AlarmType
}

export class AlarmOperations {
  readonly #replica: LocalReplica
  readonly #space: StorageQuota
  /** Number of automatic alarm proposals in flight. */
  #changing = 0

  constructor(replica: LocalReplica, space: StorageQuota) {
    this.#replica = replica
    this.#space = space
  }

  /** Responds with the active alarms for `get`, and otherwise with those that were raised or cleared. */
  alarm({ action, memberId, alarm }: AlarmRequest, respond: Responder<readonly Alarm[]>): void {
    if (action === 'get') {
      const list = () => this.#replica.alarms().filter((one) => alarm === 'none' || one.alarm === alarm)
      // Respond from the local state, because no quorum will confirm the reads of a member that has halted.
      if (this.#replica.hasLocalAlarm) respond(list())
      else this.#replica.read(false, respond, list)
    } else if (alarm === 'none') {
      respond([])
    } else {
      this.#replica.propose(
        { kind: 'alarm', action, memberId, alarm, isAutomatic: false },
        mapResponse(respond, ({ alarms }) => alarms ?? []),
      )
    }
  }

  /** Raises this member's `nospace` alarm. Calls `done` once it is active or could not be raised. */
  raiseNoSpace(done: () => void): void {
    const { machine, raft } = this.#replica
    // A full disk may also block the log, so do not make the client's error wait for the alarm. `tick` raises
    // the alarm later.
    if (machine.state.alarms.of(raft.id, 'nospace') || machine.backend.status().isFull) done()
    else this.#change('activate', { memberId: raft.id, alarm: 'nospace' }, done)
  }

  /**
   * Raises or clears this member's `nospace` alarm according to the available space, and clears the alarms of
   * removed members. Call a few times a second.
   */
  tick(): void {
    if (this.#changing > 0) return
    const { machine, raft } = this.#replica
    const { alarms, members } = machine.state
    const orphaned = alarms.list().find(({ memberId }) => members.isRemoved(memberId))
    const own = alarms.of(raft.id, 'nospace')
    if (own === undefined) this.#space.forgetRefusal()
    if (orphaned) this.#change('deactivate', orphaned)
    else if (own === undefined && this.#space.isExhausted)
      this.#change('activate', { memberId: raft.id, alarm: 'nospace' })
    else if (own?.isAutomatic && this.#space.hasRecovered) this.#change('deactivate', own)
  }

  #change(
    action: 'activate' | 'deactivate',
    { memberId, alarm }: Pick<Alarm, 'memberId' | 'alarm'>,
    done?: () => void,
  ): void {
    this.#changing += 1
    this.#replica.propose({ kind: 'alarm', action, memberId, alarm, isAutomatic: true }, () => {
      this.#changing -= 1
      done?.()
    })
  }
}
