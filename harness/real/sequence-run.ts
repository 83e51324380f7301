/** Plays one of `sequences.ts`, and provides the steps from which sequences are built. */
import type { UntimedFault } from '../../lib/faults/fault.ts'
import { Nemesis, type NemesisOptions } from '../../lib/faults/nemesis.ts'
import { defined } from '../../lib/platform/assert.ts'
import { sleep, type Timer } from '../../lib/platform/clock.ts'
import { pick, type Random } from '../../lib/platform/random.ts'
import type { StoreWorkload } from '../history/workload.ts'
import { type FaultFamily, kindsOf } from './families.ts'
import type { Sampler } from './sampler.ts'
import { logLimits, type CheckSubject } from './subject.ts'

export interface FaultSequence {
  readonly title: string
  /** The families that the sequence requires. It skips any other fault that the check does not include. */
  readonly needs: readonly FaultFamily[]
  readonly play: (run: SequenceRun, roles: Roles) => Promise<void>
}

/** The roles of the members at the start of a sequence. */
export interface Roles {
  readonly leader: string
  readonly follower: string
  readonly others: readonly string[]
}

export interface SequenceParts extends Omit<NemesisOptions, 'onError'> {
  readonly random: Random
  readonly subject: CheckSubject
  readonly sampler: Sampler
  readonly workload: StoreWorkload
  readonly families: readonly FaultFamily[]
  readonly onWait?: (wanted: string) => void
}

type End = () => Promise<void>

const sequenceMsMax = 30_000
const stepMsMax = 15_000
const pollMs = 5
/**
 * How many entries `makeLogLongest` gives an isolated leader. It is more than the successor appends while the
 * clients are held.
 */
const paddingEntries = 50
/** The padding writes are spaced out, because requests that arrive together share an entry. */
const paddingEveryMs = 4
const probeEveryMs = 50
const patientWriteMs = 5_000
/** The most probes of each kind. Each write with an unknown outcome slows the search for a linearization. */
const probesMax = { read: 100, write: 6 }

/** The members did not reach the state that the next step needs. */
class Unreached extends Error {}

export class SequenceRun {
  readonly members: readonly string[]
  readonly #parts: SequenceParts
  readonly #nemesis: Nemesis
  readonly #endMs: number
  /** The function that ends each fault, including those that are still being injected. */
  readonly #ends: Promise<End>[] = []

  constructor(parts: SequenceParts) {
    this.members = parts.subject.members
    this.#parts = parts
    // Resolve every name to itself, because a member that was slow to answer the last poll must be hit too.
    this.#nemesis = new Nemesis({ ...parts, target: { ...parts.target, resolve: async (name) => [name] } })
    this.#endMs = parts.clock.monotonicMs() + sequenceMsMax
  }

  /**
   * Leaves no fault active.
   * @returns why the sequence did not finish, if it did not
   * @throws the error of a fault that could not be injected or removed
   */
  async play(sequence: FaultSequence): Promise<string | undefined> {
    try {
      await sequence.play(this, await this.#untilWhole())
      return undefined
    } catch (error) {
      if (error instanceof Unreached) return error.message
      throw error
    } finally {
      this.#parts.workload.isHeld = false
      const begun = await Promise.allSettled(this.#ends)
      await Promise.all(begun.filter((end) => end.status === 'fulfilled').map((end) => end.value()))
    }
  }

  allows(family: FaultFamily): boolean {
    return this.#parts.families.includes(family)
  }

  /** The faults last until the returned function is called, or the sequence ends. */
  inject(...faults: readonly UntimedFault[]): Promise<End> {
    const kinds: readonly string[] = this.#parts.families.flatMap((family) => kindsOf[family])
    const allowed = faults.filter(({ kind }) => kinds.includes(kind))
    let ended: Promise<void> | undefined
    const begun = this.#nemesis.begin(allowed.map((fault) => ({ ...fault, durationMs: sequenceMsMax }))).then(
      ({ end }): End =>
        () =>
          (ended ??= end()),
    )
    this.#ends.push(begun)
    return begun
  }

  async kill(members: readonly string[]): Promise<End> {
    const restart = await this.inject(...members.map((target) => ({ kind: 'kill', target }) as const))
    await this.#until('the killed members to stop responding', () =>
      members.every((member) => !this.#parts.sampler.isResponding(member)),
    )
    return restart
  }

  async untilLeaderless(member: string): Promise<void> {
    await this.#until(`${member} to lose its leader`, () =>
      this.#parts.sampler.inRole('leaderless').includes(member),
    )
  }

  async untilFollowing(member: string): Promise<void> {
    await this.#until(`${member} to follow a leader`, () =>
      this.#parts.sampler.inRole('follower').includes(member),
    )
  }

  untilLeaderOtherThan(former: string): Promise<string> {
    return this.#until(`a leader other than ${former}`, () => {
      const [leader] = this.#parts.sampler.inRole('leader')
      return leader !== former && leader
    })
  }

  async write(member: string): Promise<void> {
    const { clock, workload } = this.#parts
    await this.#until(
      `a write at ${member}`,
      async () => (await workload.writeAt(member)) ?? sleep(clock, probeEveryMs),
    )
  }

  /** Waits long enough to hear the member's own answer, even if the answer is an error. */
  async writePatiently(member: string): Promise<void> {
    await this.#parts.workload.writeAt(member, patientWriteMs)
  }

  /** Each read begins the moment that a write is acknowledged, when a stale response is most likely. */
  async readAfterWrites({
    writer,
    reader,
  }: {
    readonly writer: string
    readonly reader: string
  }): Promise<void> {
    for (let count = 0; count < probesMax.write; count += 1) {
      await this.write(writer)
      this.#parts.workload.startProbeAt(reader, 'read')
    }
  }

  whileReading<T>(members: readonly string[], step: () => Promise<T>): Promise<T> {
    return this.#whileSending('read', members, step)
  }

  whileWriting<T>(member: string, step: () => Promise<T>): Promise<T> {
    return this.#whileSending('write', [member], step)
  }

  /** Fills the log of a leader that is cut off, and holds the clients for the rest of the sequence. */
  async makeLogLongest(leader: string): Promise<void> {
    const { clock, workload } = this.#parts
    for (let count = 0; count < paddingEntries; count += 1) {
      workload.padLogAt(leader)
      await sleep(clock, paddingEveryMs)
    }
    workload.isHeld = true
  }

  /** Makes a leader with `logLimits` discard all entries that it has now. */
  async outgrowLog(leader: string): Promise<void> {
    const { sampler, workload, subject } = this.#parts
    if (!subject.isCompacted) return
    const { commitIndex } = await this.#until(`the status of ${leader}`, () => sampler.sample(leader))
    const wantedIndex = commitIndex + logLimits.snapshotEntries + logLimits.catchUpEntries
    await this.#until(`the log of ${leader} to grow`, () => {
      workload.padLogAt(leader)
      return Number(sampler.samples.findLast(({ member }) => member === leader)?.commitIndex) > wantedIndex
    })
  }

  /**
   * Checks that `stale` lags, and that all other members are still in the term of `leader`, which it returns.
   * The writes that have been acknowledged so far then come from no later leader.
   */
  async confirmLag(stale: string, leader: string): Promise<number> {
    const ask = (member: string) =>
      this.#until(`the status of ${member}`, () => this.#parts.sampler.sample(member))
    const rest = this.members.filter((member) => member !== stale && member !== leader)
    const [behind, ahead, ...voters] = await Promise.all([ask(stale), ask(leader), ...rest.map(ask)])
    if (ahead.role !== 'leader' || voters.some(({ term }) => term !== ahead.term))
      throw new Unreached(`${leader} lost its leadership too early`)
    if (behind.leaderId === ahead.id || behind.commitIndex >= ahead.commitIndex)
      throw new Unreached(`${stale} did not fall behind`)
    return ahead.term
  }

  /**
   * Checks directly that the lagging member was not elected. Skedia's followers refuse a leader that lacks a
   * committed entry, so clients would see only an outage.
   */
  checkNotElected(stale: string, term: number): void {
    const { sampler } = this.#parts
    if (sampler.leaderOf(term) === stale)
      sampler.violate(`${stale} became leader in term ${term} without a write that was committed before`)
  }

  /**
   * Sends extra requests to `members` while `step` runs. The ordinary clients wait for their responses, so
   * during a fault all of them may be blocked at the decisive moment.
   */
  async #whileSending<T>(
    kind: 'read' | 'write',
    members: readonly string[],
    step: () => Promise<T>,
  ): Promise<T> {
    const { clock, workload } = this.#parts
    let timer: Timer | undefined
    const send = (leftCount: number): void => {
      for (const member of members) workload.startProbeAt(member, kind)
      if (leftCount > 1) timer = clock.setTimer(probeEveryMs, () => send(leftCount - 1))
    }
    send(probesMax[kind])
    await sleep(clock, 2 * probeEveryMs)
    return step().finally(() => timer?.cancel())
  }

  async #untilWhole(): Promise<Roles> {
    const { sampler, random } = this.#parts
    // The faults before may have left a member behind. A write through each member shows that it has caught
    // up.
    await Promise.all(this.members.map((member) => this.write(member)))
    await Promise.all(this.members.map((member) => sampler.sample(member)))
    return this.#until('all members to follow one leader', () => {
      const leaders = sampler.inRole('leader')
      const followers = sampler.inRole('follower').toSorted()
      if (leaders.length !== 1 || followers.length < this.members.length - 1) return undefined
      const follower = pick(random, followers)
      const others = followers.filter((member) => member !== follower)
      return { leader: defined(leaders[0], 'the leader'), follower, others }
    })
  }

  async #until<T>(wanted: string, find: () => Promise<T | undefined> | T | false | undefined): Promise<T> {
    const { clock, signal } = this.#parts
    const endMs = Math.min(this.#endMs, clock.monotonicMs() + stepMsMax)
    for (; !signal?.aborted && clock.monotonicMs() < endMs; await sleep(clock, pollMs)) {
      const found = await find()
      if (found) return found
      this.#parts.onWait?.(wanted)
    }
    throw new Unreached(`timed out waiting for ${wanted}`)
  }
}
