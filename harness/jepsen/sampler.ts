/** Polls each member's role and term ten times a second through the client API. */
import { type Clock, sleep } from '../../platform/clock.ts'
import type { MemberStatus } from '../../store/client/index.ts'
import type { MemberSample } from '../history/run.ts'
import type { Subject } from './subject.ts'

const everyMs = 100
const timeoutMs = 500

export class Sampler {
  readonly samples: MemberSample[] = []
  readonly #clock: Clock
  readonly #subject: Subject
  /** Only members that responded to the last poll. */
  readonly #statuses = new Map<string, MemberStatus>()

  constructor(clock: Clock, subject: Subject) {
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

  async #follow(member: string, signal: AbortSignal): Promise<void> {
    const client = this.#subject.connect(member)
    while (!signal.aborted) {
      const status = (await client.status({ timeoutMs }))[0]?.status
      if (status) this.#statuses.set(member, status)
      else this.#statuses.delete(member)
      const { term, commitIndex, appliedIndex } = status ?? {}
      this.samples.push({
        atMs: this.#clock.monotonicMs(),
        member,
        role: status ? roleOf(status) : 'silent',
        term,
        commitIndex,
        appliedIndex,
      })
      await sleep(this.#clock, everyMs)
    }
    await client.close()
  }
}

function roleOf({ role, leaderId }: MemberStatus): string {
  return leaderId === undefined ? 'leaderless' : role
}
