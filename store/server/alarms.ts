/** Alarm verbs, and the alarm that a member without room raises and takes back by itself. */
import type { Alarm, AlarmType } from '../alarm/alarm-table.ts'
import { StoreError } from '../client/store-client.ts'
import type { Space } from './space.ts'
import { type Answer, mapAnswer, type VerbHost } from './verb-host.ts'

export interface AlarmRequest {
  readonly action: 'get' | 'activate' | 'deactivate'
  /** Not looked at by `get`. */
  readonly memberId: string
  /** `none` with `get`: all. */
  readonly alarm: AlarmType
}

export class AlarmVerbs {
  readonly #host: VerbHost
  readonly #space: Space
  readonly #selfId: string
  /** A change of the own alarm is on its way. */
  #isChanging = false

  constructor(host: VerbHost, space: Space, selfId: string) {
    this.#host = host
    this.#space = space
    this.#selfId = selfId
  }

  /** Gives the alarms that are there, or those that came or went. */
  alarm({ action, memberId, alarm }: AlarmRequest, answer: Answer<readonly Alarm[]>): void {
    if (action === 'get') {
      this.#host.read(false, answer, () => this.#host.machine.state.alarms.list(alarm))
    } else if (alarm === 'none') {
      answer([])
    } else {
      this.#host.propose(
        { kind: 'alarm', action, memberId, alarm, isAutomatic: false },
        mapAnswer(answer, ({ alarms }) => alarms ?? []),
      )
    }
  }

  /**
   * Raises this member's `nospace` when there is no room, and takes it back, as well as the alarms of removed members, who
   * cannot. Call a few times a second.
   */
  keep(): void {
    const { state } = this.#host.machine
    if (this.#isChanging) return
    const left = state.alarms.list().find(({ memberId }) => state.members.isRemoved(memberId))
    if (left) {
      this.#change('deactivate', left)
      return
    }
    const own = state.alarms.of(this.#selfId, 'nospace')
    if (own === undefined && this.#space.isOver())
      this.#change('activate', { memberId: this.#selfId, alarm: 'nospace' })
    else if (own?.isAutomatic && this.#space.hasRecovered) this.#change('deactivate', own)
  }

  #change(action: 'activate' | 'deactivate', { memberId, alarm }: Pick<Alarm, 'memberId' | 'alarm'>): void {
    this.#isChanging = true
    this.#host.propose({ kind: 'alarm', action, memberId, alarm, isAutomatic: true }, () => {
      this.#isChanging = false
    })
  }

  /** Whether this member must not serve. */
  get isCorrupt(): boolean {
    const { alarms } = this.#host.machine.state
    return alarms.size > 0 && alarms.list('corrupt').some((each) => namesMember(each, this.#selfId))
  }
}

/** The answer of a member that must not serve. */
export function corruptMember(): StoreError {
  return new StoreError(
    'corrupt',
    'this member does not serve: an alarm says that its data differs from its peers; replace it, or disarm the alarm',
  )
}

/** Whether an alarm is about a member: it names it, or nobody. */
function namesMember({ memberId }: Alarm, id: string): boolean {
  return memberId === id || /^0+$/.test(memberId)
}
