/**
 * Polls each member's status ten times a second through the client API, and finds the violations that clients
 * may not notice: two leaders in one term, and a member that reports a fork or other corruption.
 */
import { defined } from '../../lib/platform/assert.ts'
import { type Clock, sleep } from '../../lib/platform/clock.ts'
import type { MemberStatus, StoreClient } from '../../store/client/index.ts'
import type { Violation } from '../checkers/verdict.ts'
import type { MemberSample } from '../checkers/run.ts'
import type { CheckSubject } from './subject.ts'

const everyMs = 100
const timeoutMs = 500

export class Sampler {
  readonly samples: MemberSample[] = []
  readonly violations: Violation[] = []
  readonly #clients = new Map<string, StoreClient>()
  readonly #leadersByTerm = new Map<number, string>()
  readonly #alarms = new Set<string>()
  readonly #clock: Clock
  readonly #subject: CheckSubject
  /** The status of each member that responded to its last poll. */
  readonly #statuses = new Map<string, MemberStatus>()

  constructor(clock: Clock, subject: CheckSubject) {
    this.#clock = clock
    this.#subject = subject
  }

  /** Samples until `signal` aborts. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all(this.#subject.members.map((member) => this.#follow(member, signal)))
  }

  isResponding(member: string): boolean {
    return this.#statuses.has(member)
  }

  /** The members that claim `role`, the highest term first. */
  inRole(role: string): readonly string[] {
    return [...this.#statuses]
      .filter(([, status]) => roleOf(status) === role)
      .sort(([, a], [, b]) => b.term - a.term)
      .map(([member]) => member)
  }

  /** Undefined if no leader was seen in `term`, or the members do not report exact terms. */
  leaderOf(term: number): string | undefined {
    return this.#leadersByTerm.get(term)
  }

  violate(message: string): void {
    if (!this.violations.some((known) => known.message === message))
      this.violations.push({ checker: 'members', message, atMs: this.#clock.monotonicMs(), operations: [] })
  }

  /** Polls a member at once. Undefined if it does not respond. */
  async sample(member: string): Promise<MemberStatus | undefined> {
    const status = (await defined(this.#clients.get(member), member).status({ timeoutMs }))[0]?.status
    if (status) this.#statuses.set(member, status)
    else this.#statuses.delete(member)
    const { term, commitIndex, appliedIndex } = status ?? {}
    const role = status ? roleOf(status) : 'silent'
    this.samples.push({ atMs: this.#clock.monotonicMs(), member, role, term, commitIndex, appliedIndex })
    if (status) this.#check(member, status)
    return status
  }

  #check(member: string, { alarms, role, term }: MemberStatus): void {
    for (const alarm of alarms.filter((one) => /corrupt/i.test(one) && !this.#alarms.has(one))) {
      this.#alarms.add(alarm)
      this.violate(`${member} reports that the members' histories or data differ (${alarm.trim()})`)
    }
    if (role !== 'leader' || !this.#subject.hasExactTerms) return
    const first = this.#leadersByTerm.get(term) ?? member
    this.#leadersByTerm.set(term, first)
    if (first !== member) this.violate(`both ${first} and ${member} were leaders in term ${term}`)
  }

  async #follow(member: string, signal: AbortSignal): Promise<void> {
    const client = this.#subject.connect(member)
    this.#clients.set(member, client)
    while (!signal.aborted) {
      await this.sample(member)
      await sleep(this.#clock, everyMs)
    }
    await client.close()
  }
}

function roleOf({ role, leaderId }: MemberStatus): string {
  return leaderId === undefined ? 'leaderless' : role
}
