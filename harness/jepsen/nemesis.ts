/** Carries out a schedule on real processes, and notes for each fault what showed that it took effect. */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import type { Strike } from '../history/run.ts'
import { describeFault, type Fault, type Schedule, type Target } from '../schedule/fault.ts'
import { linksOf } from '../schedule/links.ts'
import type { Sampler } from './sampler.ts'
import type { Harm, Subject, Undo } from './subject.ts'

interface NemesisOptions {
  readonly clock: Clock
  readonly subject: Subject
  readonly sampler: Sampler
  /** Ends the faults that are in force, and skips the rest. */
  readonly signal: AbortSignal
  readonly onStrike: (strike: Strike) => void
}

/** How long a fault waits for its target to be there: a leader, or a member that is starting. */
const targetWaitMs = 10_000
/** If this process is killed, an impairment ends by itself so long after its time. */
const graceMs = 10_000
const pollMs = 20

export class Nemesis {
  readonly strikes: Strike[] = []
  /** Faults that could not be begun or ended. */
  readonly problems: string[] = []
  readonly #options: NemesisOptions
  /** The members that are killed or paused. */
  readonly #stopped = new Set<string>()

  constructor(options: NemesisOptions) {
    this.#options = options
  }

  /** Resolves when every fault has ended. A fault that has to wait for its target delays those after it. */
  async run(schedule: Schedule): Promise<void> {
    const running: Promise<void>[] = []
    let lastMs = 0
    for (const fault of schedule) {
      await this.#wait(fault.atMs - lastMs)
      lastMs = fault.atMs
      await this.#wait(targetWaitMs, () => this.#resolve(fault.target).length > 0)
      if (!this.#options.signal.aborted) running.push(this.#strike(fault))
    }
    await Promise.all(running)
    this.strikes.sort((a, b) => a.startMs - b.startMs)
  }

  async #strike(fault: Fault): Promise<void> {
    const { clock, onStrike } = this.#options
    const targets = this.#resolve(fault.target)
    const startMs = clock.monotonicMs()
    const seen = await Promise.all(
      targets.map(async (target) => {
        try {
          const undo = await this.#begin(fault, target)
          await this.#wait(fault.durationMs)
          return await undo?.()
        } catch (error) {
          this.problems.push(`a fault went wrong (${describeFault(fault)}): ${messageOf(error)}`)
          return undefined
        }
      }),
    )
    const evidence = [...new Set(seen.filter(Boolean))].join(', ') || undefined
    const strike = { fault, targets, startMs, endMs: clock.monotonicMs(), evidence }
    this.strikes.push(strike)
    onStrike(strike)
  }

  #resolve(target: Target): readonly string[] {
    const { subject, sampler } = this.#options
    const isUp = (member: string): boolean => sampler.isAnswering(member) && !this.#stopped.has(member)
    if (target === 'members' || subject.members.length === 1) return subject.members.filter(isUp)
    return (subject.members.includes(target) ? [target] : sampler.inRole(target)).filter(isUp).slice(0, 1)
  }

  async #begin(fault: Fault, member: string): Promise<Undo | undefined> {
    const { subject, sampler } = this.#options
    if (fault.kind !== 'kill' && fault.kind !== 'pause') {
      const harm = this.#harmOf(fault, member)
      return 'links' in harm && harm.links.length === 0 ? undefined : subject.harm(harm)
    }
    this.#stopped.add(member)
    await subject.act(fault.kind, member)
    return async () => {
      const evidence = sampler.isAnswering(member) ? undefined : 'it fell silent'
      await subject.act(fault.kind === 'kill' ? 'start' : 'resume', member)
      this.#stopped.delete(member)
      return evidence
    }
  }

  #harmOf(fault: Fault, member: string): Harm {
    const { members } = this.#options.subject
    const to = 'to' in fault ? this.#resolve(fault.to)[0] : undefined
    const links = linksOf(fault, { target: member, to, members, hosts: members })
    const forMs = fault.durationMs + graceMs
    switch (fault.kind) {
      case 'partition':
      case 'isolate':
      case 'bridge':
      case 'ring':
      case 'cut':
        return { kind: 'cut', links, forMs }
      case 'delay':
        return { kind: fault.kind, links, delayMs: fault.delayMs, forMs }
      case 'slow-disk':
        return { kind: fault.kind, member, delayMs: fault.delayMs, forMs }
      case 'clock-jump':
        return { kind: fault.kind, member, offsetMs: fault.offsetMs, forMs }
      case 'clock-drift':
        return { kind: fault.kind, member, ratePercent: fault.ratePercent, forMs }
      case 'full-disk':
        return { kind: fault.kind, member }
      default:
        throw new Error(`${fault.kind} exists only in the simulation`)
    }
  }

  async #wait(timeMs: number, isDone: () => boolean = () => false): Promise<void> {
    const { clock, signal } = this.#options
    const endMs = clock.monotonicMs() + timeMs
    while (!signal.aborted && !isDone() && clock.monotonicMs() < endMs) await sleep(clock, pollMs)
  }
}
