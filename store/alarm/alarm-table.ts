/**
 * The replicated table of alarms.
 *
 * - `nospace` makes every member reject puts and lease grants at apply time.
 * - `corrupt` makes the named member (or all members, if it names none) reject client requests. The member
 *   keeps applying entries, so that its log stays short and its data can be inspected.
 *
 * Source: etcd `alarm/alarms.go` and `Alarm` in apply.go. In etcd, `corrupt` stops the whole cluster.
 */

/** `none` matches any type in a query and has no effect in a command. */
export type AlarmType = 'none' | 'nospace' | 'corrupt'

export interface Alarm {
  /** 16 hex digits, or `anyMember`. */
  readonly memberId: string
  readonly alarm: Exclude<AlarmType, 'none'>
  /** The member raised this alarm automatically and will clear it automatically. */
  readonly isAutomatic: boolean
}

/** The member id of an alarm that applies to no specific member. */
export const anyMember = '0000000000000000'
/** Maximum number of alarms, including those raised by clients. */
const alarmsMax = 1_000

export class AlarmTable {
  readonly #alarms = new Map<string, Alarm>()

  /** Returns alarms of the given type (all for `none`), sorted by type and member. */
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

  /** Returns the alarm, or undefined if it was already active. */
  activate(alarm: Alarm): Alarm | undefined {
    const key = keyOf(alarm.memberId, alarm.alarm)
    if (this.#alarms.has(key) || this.#alarms.size >= alarmsMax) return undefined
    this.#alarms.set(key, alarm)
    return alarm
  }

  /** Returns the alarm, or undefined if it was not active. */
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
