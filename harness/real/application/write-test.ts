/** The writes and reads of a test for lost writes: before its faults, during them, and after the recovery. */
import type { Cluster } from '../../../cluster/library/types.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { crashLines } from '../../report/run-text.ts'
import type { ApplicationRun } from './application-run.ts'
import { ClientMistake, errorText, isProgramError, requireUnchanged, readValuesOf } from './client-results.ts'
import type { Replica, ApplicationReplicas } from './replicas.ts'
import { EarlierValues, type ReplicaReads, allReadValues } from './values.ts'
import { waitForApplication, untilClientWorks, untilReplicasWork } from './waiting.ts'

export interface ReplicaClient {
  /** Stores `value` through this replica, as `perform` of `Recorder.write` does. */
  write(replica: Replica, value: string, signal: AbortSignal): unknown
  /** Returns all values, as this replica has them. It is called until all replicas agree. */
  read(replica: Replica, signal: AbortSignal): Promise<Iterable<string | number>>
}

/** One way into the application: a replica, or a client that finds its own. */
export interface StoreAccess {
  readonly name: string
  write(value: string, signal: AbortSignal): unknown
  read(signal: AbortSignal): Promise<Iterable<string | number>>
}

interface WriteTestParts {
  readonly cluster: Cluster
  readonly replicas: ApplicationReplicas
  readonly run: ApplicationRun<unknown, unknown>
  readonly accesses: () => readonly StoreAccess[]
}

const readTimeoutMs = 10_000

export function replicaAccesses(
  replicas: ApplicationReplicas,
  client: ReplicaClient,
): readonly StoreAccess[] {
  return replicas.current.map((replica) => ({
    name: replica.name,
    write: (value, signal) => client.write(replica, value, signal),
    read: (signal) => client.read(replica, signal),
  }))
}

export class WriteTest {
  /** For each access, a function that writes a new value through it. */
  readonly writers: readonly (() => Promise<boolean>)[]
  readonly #cluster: Cluster
  readonly #replicas: ApplicationReplicas
  readonly #accesses: WriteTestParts['accesses']
  readonly #run: ApplicationRun<unknown, unknown>
  readonly #written = new Set<string>()
  /** By value, the replica that has acknowledged it. */
  readonly #acknowledged = new Map<string, string>()
  /** The acknowledged values of this test and of all earlier ones. */
  readonly #everAcknowledged: Set<string>
  readonly #earlier: EarlierValues

  constructor({ cluster, replicas, run, accesses }: WriteTestParts, everAcknowledged: Set<string>) {
    this.#everAcknowledged = everAcknowledged
    this.#earlier = new EarlierValues(everAcknowledged)
    this.#cluster = cluster
    this.#replicas = replicas
    this.#run = run
    this.#accesses = accesses
    this.writers = accesses().map((access) => () => this.#write(access))
  }

  /**
   * Without any fault, a read must find what a write has acknowledged. Otherwise the client is wrong, and no
   * verdict could be trusted.
   * @throws Error that ends with `advice` if the application does not work
   */
  async prepare(advice: readonly string[]): Promise<void> {
    const step = (what: string, probe: () => Promise<unknown>) =>
      this.#run.untilRecovered(() => untilClientWorks(this.#cluster, what, probe))
    try {
      await step('a read from each replica', () => this.#readBeforeFaults())
      await step('ready replicas and a write', () => this.#requireWorking())
      // The second read shows whether the first has consumed the values.
      for (const what of ['a read of the first writes', 'another read of the first writes'])
        await step(what, () => this.#requireAcknowledgedWrites())
      // A power cut at the very start of the schedule must still meet a write that is newer than the sync.
      if (await this.#run.syncDisksOnce()) await step('a write', () => this.#requireWorking())
    } catch (cause) {
      const { verdict, directory, application } = this.#run.result()
      const lines = [
        cause instanceof ClientMistake
          ? `the client fails without any fault: ${cause.message}`
          : errorText(cause),
        ...(application?.crashes ?? []).flatMap(crashLines),
        ...(verdict.coverage?.warnings ?? []),
        ...advice,
        ...(directory ? [`see ${directory}/report.html`] : []),
      ]
      throw new Error(lines.join('\n  '), { cause })
    }
  }

  /** Waits for the recovery, and makes the last read. */
  async finish(): Promise<void> {
    await this.#run
      .untilRecovered(() =>
        untilReplicasWork(this.#cluster, 'ready replicas and a write', () => this.#requireWorking()),
      )
      .then(() => this.#run.read(() => this.#agreedValues()))
      // Ignore the error, which the run has recorded and its verdict reports.
      .catch(() => {})
  }

  /** Makes the last read at once, for an application that is not expected to recover. */
  async readOnce(): Promise<void> {
    const read = async (): Promise<Iterable<string>> => allReadValues(await this.#read(readTimeoutMs))
    // As in `finish`, the run has recorded the error.
    await this.#run.read(read).catch(() => {})
  }

  /** The values that were acknowledged before this call, and that no replica has. None if the read fails. */
  async missingValues(): Promise<readonly string[]> {
    const acknowledged = [...this.#acknowledged.keys()]
    const found = await this.#read(readTimeoutMs).then(allReadValues, () => undefined)
    if (!found) return []
    return acknowledged.filter((value) => !found.has(value))
  }

  async #write(access: StoreAccess): Promise<boolean> {
    let written = ''
    const isAcknowledged = await this.#run.write(access.name, (value, signal) => {
      written = value
      this.#written.add(value)
      return access.write(value, signal)
    })
    if (!isAcknowledged) return false
    this.#acknowledged.set(written, access.name)
    this.#everAcknowledged.add(written)
    return true
  }

  async #requireWorking(): Promise<true> {
    const results = await Promise.all(this.writers.map((write) => write()))
    await this.#replicas.requireReady()
    if (results.includes(true)) return true
    const cause = this.#run.lastWriteError
    if (isProgramError(cause)) throw new Error(`cannot write: ${errorText(cause)}`, { cause })
    throw new Error('no replica acknowledges a write')
  }

  async #readBeforeFaults(): Promise<ReplicaReads> {
    const reads = await this.#read(readTimeoutMs)
    this.#earlier.note(reads)
    return reads
  }

  async #requireAcknowledgedWrites(): Promise<true> {
    const found = allReadValues(await this.#readBeforeFaults())
    const missing = [...this.#acknowledged].find(([value]) => !found.has(value))
    if (missing === undefined) return true
    throw new RangeError(
      `write reported success for ${missing[0]} on ${missing[1]}, but no replica's read has that value; ` +
        'write must throw or return false when it fails, and read must return every value without removing it',
    )
  }

  /**
   * Reads until all replicas agree. One replica is not enough, because a former primary may still have writes
   * that it is about to discard. If the replicas still differ at the timeout, the divergence is recorded, and
   * the result is the union of their values.
   */
  async #agreedValues(): Promise<Iterable<string>> {
    const startMs = this.#cluster.nowMs()
    const earlier = this.#earlier.replicated
    const isKnown = (value: string): boolean => this.#written.has(value) || earlier.has(value)
    let differing: ReplicaReads | undefined
    const agreement = waitForApplication(this.#cluster, 'equal reads from all replicas', async () => {
      // The timeout grows with each attempt. A read that hangs is soon repeated, and a slow one gets more
      // time.
      const reads = await this.#read(readTimeoutMs + Math.round(this.#cluster.nowMs() - startMs)).catch(
        (error: unknown) => {
          differing = undefined
          throw error
        },
      )
      const known = [...allReadValues(reads)].filter(isKnown)
      differing = reads
      return [...reads.values()].every((own) => known.every((value) => own.has(value))) && reads
    })
    const last = await agreement.catch((error: unknown) => {
      if (differing === undefined) throw error
      this.#run.noteDivergence(differing)
      return differing
    })
    this.#run.noteOtherValues(this.#earlier.judge(last, this.#written))
    return [...allReadValues(last)].filter((value) => this.#written.has(value))
  }

  async #read(timeoutMs: number): Promise<ReplicaReads> {
    const reads = new Map<string, ReadonlySet<string>>()
    // Read one replica at a time, because the reader of a queue hides its messages from the others until it
    // returns them.
    for (const access of this.#accesses()) {
      const found = await withDeadline(
        { clock: createNodeClock(), timeoutMs, attempted: 'the read' },
        async (signal) => untilAborted(Promise.resolve(access.read(signal)), signal),
      ).catch((cause: unknown) => {
        throw new Error(`cannot read ${access.name}: ${errorText(cause)}`, { cause })
      })
      const values = readValuesOf(found)
      requireUnchanged(values, this.#written)
      reads.set(access.name, new Set(values))
    }
    return reads
  }
}
