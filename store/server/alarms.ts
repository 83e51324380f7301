/** Alarm verbs, and the alarm that a member without room raises and takes back by itself. */
import type { Alarm, AlarmType } from '../alarm/alarm-table.ts'
import { type Answer, mapAnswer } from './answer.ts'
import type { Replica } from './replica.ts'
import type { Space } from './space.ts'

export interface AlarmRequest {
  readonly action: 'get' | 'activate' | 'deactivate'
  /** Not looked at by `get`. */
  readonly memberId: string
  /** `none` with `get`: all. */
  readonly alarm: AlarmType
}

export class AlarmOperations {
  readonly #replica: Replica
  readonly #space: Space
  /** Automatic changes of alarms that are on their way through the log. */
  #changing = 0

  constructor(replica: Replica, space: Space) {
    this.#replica = replica
    this.#space = space
  }

  /** Gives the alarms that are there, or those that came or went. */
  alarm({ action, memberId, alarm }: AlarmRequest, answer: Answer<readonly Alarm[]>): void {
    if (action === 'get') {
      this.#replica.read(false, answer, () => this.#replica.machine.state.alarms.list(alarm))
    } else if (alarm === 'none') {
      answer([])
    } else {
      this.#replica.propose(
        { kind: 'alarm', action, memberId, alarm, isAutomatic: false },
        mapAnswer(answer, ({ alarms }) => alarms ?? []),
      )
    }
  }

  /** Raises this member's `nospace`. `done` is called when the alarm stands, or could not be raised. */
  raiseNoSpace(done: () => void): void {
    const { machine, raft } = this.#replica
    // On a full disk the log may be stuck, too. The refusal must not wait for it; `tick` raises the alarm.
    if (machine.state.alarms.of(raft.id, 'nospace') || machine.backend.status().isFull) done()
    else this.#change('activate', { memberId: raft.id, alarm: 'nospace' }, done)
  }

  /**
   * Raises this member's `nospace` when there is no room and ends it when there is. Also ends the alarms of
   * removed members, which cannot do so themselves. Call a few times a second.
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
