/**
 * Alarms as replicated: which member raised which. `nospace` makes every member refuse puts and lease grants
 * as entries are applied; `corrupt` makes the member that it names refuse all service at its door (one that
 * names nobody: every member), while it goes on applying, so that its log stays short and its data can be
 * looked at.
 * Source: etcd `alarm/alarms.go`, apply.go `Alarm`; there `corrupt` stops the whole cluster.
 */

/** `none` stands for any in questions, and for nothing in commands. */
export type AlarmType = 'none' | 'nospace' | 'corrupt'

export interface Alarm {
  /** 16 hex digits; all zero: no member in particular. */
  readonly memberId: string
  readonly alarm: Exclude<AlarmType, 'none'>
  /** The member raised it by itself and takes it back by itself. */
  readonly isAutomatic: boolean
}

/** An alarm that names nobody. */
export const anyMember = '0000000000000000'
/** Members and those that asked by hand, at most. */
const alarmsMax = 1_000

export class AlarmTable {
  readonly #alarms = new Map<string, Alarm>()

  /** Of a type, or all with `none`; by type and member. */
  list(type: AlarmType = 'none'): readonly Alarm[] {
    const all = [...this.#alarms.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, alarm]) => alarm)
    return type === 'none' ? all : all.filter(({ alarm }) => alarm === type)
  }

  get size(): number {
    return this.#alarms.size
  }

  has(type: Alarm['alarm']): boolean {
    for (const { alarm } of this.#alarms.values()) if (alarm === type) return true
    return false
  }

  of(memberId: string, type: Alarm['alarm']): Alarm | undefined {
    return this.#alarms.get(keyOf(memberId, type))
  }

  /** Gives the alarm when it was not there. */
  activate(alarm: Alarm): Alarm | undefined {
    const key = keyOf(alarm.memberId, alarm.alarm)
    if (this.#alarms.has(key) || this.#alarms.size >= alarmsMax) return undefined
    this.#alarms.set(key, alarm)
    return alarm
  }

  /** Gives the alarm when it was there. */
  deactivate(memberId: string, type: Alarm['alarm']): Alarm | undefined {
    const key = keyOf(memberId, type)
    const found = this.#alarms.get(key)
    this.#alarms.delete(key)
    return found
  }
}

function keyOf(memberId: string, type: Alarm['alarm']): string {
  return `${type} ${memberId}`
}
