/** Plays the phases of a check's plan, and records what each fault did. */
import { describeFault, type Fault, type Injection, type Schedule } from '../../lib/faults/fault.ts'
import { type Miss, missesOf } from '../../lib/faults/misses.ts'
import { Nemesis } from '../../lib/faults/nemesis.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { hasWritten, isOk } from '../history/history.ts'
import { type FaultPlan, fitted } from './plan.ts'
import { type FaultSequence, type SequenceParts, SequenceRun } from './sequence-run.ts'

interface PlayerParts extends Omit<SequenceParts, 'onChange'> {
  readonly signal: AbortSignal
  readonly onInjection: (injection: Injection) => void
  readonly onSequence?: (title: string) => void
}

/** How long a fault waits for a successful write and for its target to be available. */
const recoveryMsMax = 10_000
/** How long after the planned end a sequence may still begin. */
const overtimeMsMax = 60_000
const pollMs = 20

export class FaultPlayer {
  /** The injected faults in the order in which they ended, including those that hit no member. */
  readonly injections: Injection[] = []
  readonly misses: Miss[] = []
  /** The faults that could not be injected. */
  readonly problems: string[] = []
  /** The number of scheduled faults and sequences that have ended. */
  playedCount = 0
  /** The sequences that were left out or did not finish, each with the reason. */
  readonly untested: string[] = []
  waitingFor = 'the first fault'
  readonly #parts: PlayerParts

  constructor(parts: PlayerParts) {
    this.#parts = parts
  }

  /** On a slow machine, the sequences and the first random faults go on after `endMs`. */
  async play({ firstRound, sequences, rest, omitted }: FaultPlan, endMs: number): Promise<void> {
    this.untested.push(...omitted.map(({ title }) => `${title} (needs a longer --time)`))
    this.misses.push(...(await this.#playSchedule(firstRound)))
    for (const sequence of sequences) {
      await this.#playSequence(sequence, endMs + overtimeMsMax).catch((error: unknown) =>
        this.#noteFailure(sequence.title, error),
      )
      this.playedCount += 1
    }
    const random = fitted(rest, endMs - this.#parts.clock.monotonicMs())
    this.playedCount += rest.length - random.length
    const misses = await this.#playSchedule(random)
    // Report misses only if all random faults missed. By chance, one fault can target a member that another
    // has stopped.
    if (misses.length === random.length) this.misses.push(...misses)
  }

  /** @returns the faults that hit nothing */
  async #playSchedule(schedule: Schedule): Promise<readonly Miss[]> {
    const nemesis = new Nemesis({
      ...this.#parts,
      onChange: (change, injection) => {
        this.waitingFor = change === 'begins' ? `the end of ${injection.fault.kind}` : 'the next fault'
        if (change === 'begins') return
        this.playedCount += 1
        this.#record(injection)
      },
      onError: (error, fault) => this.#noteFailure(describeFault(fault), error),
    })
    await nemesis.run(schedule, { untilRecovered: (next) => this.#untilRecovered(next) })
    return this.#parts.signal.aborted ? [] : missesOf(schedule, nemesis.injections)
  }

  /** A sequence gets a second attempt, because a busy machine can cause an election that disturbs it. */
  async #playSequence(sequence: FaultSequence, lastStartMs: number): Promise<void> {
    const { clock, signal, onSequence } = this.#parts
    const onChange: SequenceParts['onChange'] = (change, injection) => {
      const durationMs = Math.round(injection.endMs - injection.startMs)
      if (change === 'ends') this.#record({ ...injection, fault: { ...injection.fault, durationMs } })
    }
    const attempt = async (title: string): Promise<string | undefined> => {
      if (signal.aborted) return undefined
      onSequence?.(title)
      const onWait = (wanted: string): void => {
        this.waitingFor = wanted
      }
      return new SequenceRun({ ...this.#parts, onChange, onWait }).play(sequence)
    }
    const hasTime = (): boolean => clock.monotonicMs() < lastStartMs
    let problem = hasTime() ? await attempt(sequence.title) : 'the check ran out of time; raise --time'
    if (problem && hasTime()) problem = await attempt(`once more (${problem})`)
    if (!problem || signal.aborted) return
    this.untested.push(`${sequence.title} (${problem})`)
    this.misses.push({ message: `not tested: ${sequence.title} (${problem})`, isMistake: false })
  }

  async #untilRecovered(next: Fault): Promise<void> {
    const { clock, signal, target, workload } = this.#parts
    const { operations } = workload.history()
    const from = operations.length
    const endMs = clock.monotonicMs() + recoveryMsMax
    this.waitingFor = 'a write to succeed'
    const isWriting = (): boolean => operations.slice(from).filter(isOk).some(hasWritten)
    for (; !signal.aborted && clock.monotonicMs() < endMs; await sleep(clock, pollMs))
      if (isWriting() && (await target.resolve(next.target)).length > 0) return
  }

  #record(injection: Injection): void {
    this.injections.push(injection)
    this.#parts.onInjection(injection)
  }

  #noteFailure(attempted: string, error: unknown): void {
    this.problems.push(`fault injection failed (${attempted}): ${messageOf(error)}`)
  }
}
