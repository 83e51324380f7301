/** Deploys a replicated application, gives each replica an address, and tests it for lost writes. */
import type { Cluster } from '../../../cluster/library/types.ts'
import { completed, type Fault, type Schedule, type WrittenSchedule } from '../../../lib/faults/fault.ts'
import { untilAborted } from '../../../lib/platform/async/signals.ts'
import { withDeadline } from '../../../lib/platform/clock.ts'
import { createNodeClock } from '../../../lib/platform/node/clock.ts'
import { warnOfUnknownOptions } from '../../../lib/platform/node/warnings.ts'
import type { Run } from '../../checkers/run.ts'
import { crashLines } from '../../report/run-text.ts'
import { ApplicationRun } from './application-run.ts'
import { ClientMistake, errorText, isProgramError, requireUnchanged, valuesOf } from './client-results.ts'
import { requireRunnable } from './fault-log.ts'
import type { RecorderOptions } from './recorder.ts'
import { type DeployOptions, type Replica, Replicas } from './replicas.ts'
import { EarlierValues, type ReplicaReads, unionOf } from './values.ts'
import { until, untilClientWorks, untilReplicasWork } from './waiting.ts'

export interface ApplicationClient extends RecorderOptions {
  /** Stores `value` through this replica, as `perform` of `Recorder.write` does. */
  write(replica: Replica, value: string, signal: AbortSignal): unknown
  /** Returns all values, as this replica has them. It is called until all replicas agree. */
  read(replica: Replica, signal: AbortSignal): Promise<Iterable<string | number>>
}

export interface Application {
  readonly replicas: readonly Replica[]
  /** The replicas and their nodes, for `faults({ targets })`. They stay valid for every later `test`. */
  readonly targets: { readonly pods: readonly string[]; readonly nodes: readonly string[] }
  /**
   * Writes to every replica during the schedule, waits for the recovery, and reads. Every test but the first
   * begins with `reset`.
   * @throws Error if the application or the client does not work before the first fault
   */
  test(schedule: WrittenSchedule, client: ApplicationClient): Promise<Run>
  /**
   * Gives a StatefulSet of the manifests, or any application with a `setup`, new pods and claims on the same
   * nodes. Any other application keeps its data, and only its pods that have restarted are replaced.
   */
  reset(): Promise<void>
}

const readTimeoutMs = 10_000

/** Resolves when all replicas are ready. @throws Error that says why they are not */
export async function deploy(cluster: Cluster, options: DeployOptions): Promise<Application> {
  warnOfUnknownOptions('deploy', options, ['selector', 'manifests', 'namespace', 'setup'])
  if (typeof options?.selector !== 'string' || options.selector === '')
    throw new RangeError("deploy needs a selector for the replicas, such as { selector: 'app=db' }")
  if (!['undefined', 'function'].includes(typeof options.setup))
    throw new RangeError('deploy needs a function as its setup')
  const { selector, manifests = [], namespace = 'default' } = options
  const replicas = await Replicas.deploy({ ...options, cluster, manifests, namespace })
  const inheritance = replicas.renewsData
    ? 'this test began with new pods and claims; whatever you have prepared after deploy belongs in its option setup'
    : 'this test began with the data of the earlier tests; with the option setup of deploy, each gets new claims'
  let isUsed = false
  const acknowledged = new Set<string>()
  const reset = (): Promise<void> => {
    isUsed = true
    return replicas.renew()
  }
  return {
    get replicas() {
      return replicas.current
    },
    get targets() {
      return { pods: replicas.targets, nodes: replicas.nodes }
    },
    reset,
    test: async (schedule, client) => {
      if (
        !Array.isArray(schedule) ||
        typeof client?.write !== 'function' ||
        typeof client.read !== 'function'
      )
        throw new RangeError('test(schedule, { write, read }) needs a list of faults, and both functions')
      await requireRunnable(cluster, schedule)
      const advice = isUsed && !options.setup ? [inheritance] : []
      await replicas.update()
      if (isUsed) await reset()
      isUsed = true
      const test = new ApplicationTest(cluster, replicas, { title: selector, ...client }, acknowledged)
      await test.prepare(advice)
      return test.run(completed(schedule).map((fault) => withCurrentTargets(fault, replicas)))
    },
  }
}

function withCurrentTargets(fault: Fault, replicas: Replicas): Fault {
  // `faults.run` refuses a malformed fault, and says why.
  const current = (name: string): string => (typeof name === 'string' ? replicas.currentTarget(name) : name)
  const renamed = { ...fault, target: current(fault?.target) }
  if (renamed.kind !== 'split' || ![renamed.with, renamed.from].every(Array.isArray)) return renamed
  return { ...renamed, with: renamed.with.map(current), from: renamed.from.map(current) }
}

class ApplicationTest {
  readonly #cluster: Cluster
  readonly #replicas: Replicas
  readonly #client: Pick<ApplicationClient, 'write' | 'read'>
  readonly #run: ApplicationRun<unknown, unknown>
  readonly #written = new Set<string>()
  /** By value, the replica that has acknowledged it. */
  readonly #acknowledged = new Map<string, string>()
  /** The acknowledged values of this test and of all earlier ones. */
  readonly #everAcknowledged: Set<string>
  readonly #earlier: EarlierValues
  /** For each replica, a function that writes a new value through it. */
  readonly #writers: readonly (() => Promise<boolean>)[]

  constructor(
    cluster: Cluster,
    replicas: Replicas,
    { write, read, ...options }: ApplicationClient,
    everAcknowledged: Set<string>,
  ) {
    this.#everAcknowledged = everAcknowledged
    this.#earlier = new EarlierValues(everAcknowledged)
    this.#cluster = cluster
    this.#replicas = replicas
    this.#client = { write, read }
    this.#run = new ApplicationRun(cluster, options, replicas.targets)
    this.#writers = replicas.current.map((replica) => () => this.#write(replica))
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

  async run(schedule: Schedule): Promise<Run> {
    await this.#run.run(schedule, this.#writers)
    await this.#run
      .untilRecovered(() =>
        untilReplicasWork(this.#cluster, 'ready replicas and a write', () => this.#requireWorking()),
      )
      .then(() => this.#run.read(() => this.#agreedValues()))
      // Ignore the error, which the run has recorded and its verdict reports.
      .catch(() => {})
    return this.#run.result()
  }

  async #write(replica: Replica): Promise<boolean> {
    let written = ''
    const isAcknowledged = await this.#run.write(replica.name, (value, signal) => {
      written = value
      this.#written.add(value)
      return this.#client.write(replica, value, signal)
    })
    if (!isAcknowledged) return false
    this.#acknowledged.set(written, replica.name)
    this.#everAcknowledged.add(written)
    return true
  }

  async #requireWorking(): Promise<true> {
    const results = await Promise.all(this.#writers.map((write) => write()))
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
    const found = unionOf(await this.#readBeforeFaults())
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
    const agreement = until(this.#cluster, 'equal reads from all replicas', async () => {
      // The timeout grows with each attempt. A read that hangs is soon repeated, and a slow one gets more
      // time.
      const reads = await this.#read(readTimeoutMs + Math.round(this.#cluster.nowMs() - startMs)).catch(
        (error: unknown) => {
          differing = undefined
          throw error
        },
      )
      const known = [...unionOf(reads)].filter(isKnown)
      differing = reads
      return [...reads.values()].every((own) => known.every((value) => own.has(value))) && reads
    })
    const last = await agreement.catch((error: unknown) => {
      if (differing === undefined) throw error
      this.#run.noteDivergence(differing)
      return differing
    })
    this.#run.noteOtherValues(this.#earlier.judge(last, this.#written))
    return [...unionOf(last)].filter((value) => this.#written.has(value))
  }

  async #read(timeoutMs: number): Promise<ReplicaReads> {
    const reads = new Map<string, ReadonlySet<string>>()
    // Read one replica at a time, because the reader of a queue hides its messages from the others until it
    // returns them.
    for (const replica of this.#replicas.current) {
      const found = await withDeadline(
        { clock: createNodeClock(), timeoutMs, attempted: 'the read' },
        async (signal) => untilAborted(Promise.resolve(this.#client.read(replica, signal)), signal),
      ).catch((cause: unknown) => {
        throw new Error(`cannot read ${replica.name}: ${errorText(cause)}`, { cause })
      })
      const values = valuesOf(found)
      requireUnchanged(values, this.#written)
      reads.set(replica.name, new Set(values))
    }
    return reads
  }
}
