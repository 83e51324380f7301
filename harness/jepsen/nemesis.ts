/** Injects a schedule of faults into real processes, and records evidence that each took effect. */
import { messageOf } from '../../platform/assert.ts'
import { type Clock, sleep } from '../../platform/clock.ts'
import { hasWritten, isOk, type Operation } from '../history/history.ts'
import type { Injection } from '../history/run.ts'
import { describeFault, type Fault, type Schedule, type Target } from '../../faults/fault.ts'
import { linksOf } from '../../faults/links.ts'
import type { Sampler } from './sampler.ts'
import type { MemberImpairment, Subject, Undo } from './subject.ts'

interface NemesisOptions {
  readonly clock: Clock
  readonly subject: Subject
  readonly sampler: Sampler
  /** Ends the active faults and skips the rest. */
  readonly signal: AbortSignal
  readonly onInjection: (injection: Injection) => void
}

/** How long a fault waits for a successful write and for its target to be available. */
const readyWaitMs = 10_000
/** If this process is killed, an impairment expires this long after its scheduled end. */
const graceMs = 10_000
const pollMs = 20

export class Nemesis {
  readonly strikes: Injection[] = []
  /** Faults that could not be injected or removed. */
  readonly problems: string[] = []
  readonly #options: NemesisOptions
  /** The members that are killed or paused. */
  readonly #stopped = new Set<string>()

  constructor(options: NemesisOptions) {
    this.#options = options
  }

  /**
   * Resolves when every fault has ended. On a slow machine the schedule stretches: faults overlap only if
   * scheduled to, and otherwise wait until writes succeed again. `operations` is the clients' live history.
   */
  async run(schedule: Schedule, operations: readonly Operation[]): Promise<void> {
    const begun: { readonly endMs: number; readonly ended: Promise<void> }[] = []
    let lastMs = 0
    for (const fault of schedule) {
      const earlier = begun.filter(({ endMs }) => endMs <= fault.atMs)
      const due = this.#wait(fault.atMs - lastMs)
      await Promise.all(earlier.map(({ ended }) => ended))
      const quietFrom = operations.length
      await due
      const isWriting = (): boolean => operations.slice(quietFrom).filter(isOk).some(hasWritten)
      if (earlier.length === begun.length)
        await this.#wait(readyWaitMs, () => isWriting() && this.#resolve(fault.target).length > 0)
      if (this.#options.signal.aborted) break
      lastMs = fault.atMs
      begun.push({ endMs: fault.atMs + fault.durationMs, ended: this.#inject(fault) })
    }
    await Promise.all(begun.map(({ ended }) => ended))
    this.strikes.sort((a, b) => a.startMs - b.startMs)
  }

  async #inject(fault: Fault): Promise<void> {
    const { clock, onInjection } = this.#options
    const targets = this.#resolve(fault.target)
    const startMs = clock.monotonicMs()
    const seen = await Promise.all(
      targets.map(async (target) => {
        try {
          const undo = await this.#begin(fault, target)
          await this.#wait(fault.durationMs)
          return await undo?.()
        } catch (error) {
          this.problems.push(`fault injection failed (${describeFault(fault)}): ${messageOf(error)}`)
          return undefined
        }
      }),
    )
    const evidence = [...new Set(seen.filter(Boolean))].join(', ') || undefined
    const injection = { fault, targets, startMs, endMs: clock.monotonicMs(), evidence }
    this.strikes.push(injection)
    onInjection(injection)
  }

  #resolve(target: Target): readonly string[] {
    const { subject, sampler } = this.#options
    const isUp = (member: string): boolean => sampler.isResponding(member) && !this.#stopped.has(member)
    if (target === 'members' || subject.members.length === 1) return subject.members.filter(isUp)
    return (subject.members.includes(target) ? [target] : sampler.inRole(target)).filter(isUp).slice(0, 1)
  }

  async #begin(fault: Fault, member: string): Promise<Undo | undefined> {
    const { subject, sampler } = this.#options
    if (fault.kind !== 'kill' && fault.kind !== 'pause') {
      const impairment = this.#impairmentOf(fault, member)
      return 'links' in impairment && impairment.links.length === 0 ? undefined : subject.inject(impairment)
    }
    this.#stopped.add(member)
    await subject.act(fault.kind, member)
    return async () => {
      const evidence = sampler.isResponding(member) ? undefined : 'it stopped responding'
      await subject.act(fault.kind === 'kill' ? 'start' : 'resume', member)
      this.#stopped.delete(member)
      return evidence
    }
  }

  #impairmentOf(fault: Fault, member: string): MemberImpairment {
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
