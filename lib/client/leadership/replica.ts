/**
 * One replica of a scheduler or controller-manager. It prepares its next term while it stands by, so that a
 * takeover costs the same in a large cluster (docs/decisions/fenced-leaders.md).
 *
 *   fill caches ──► follow the cluster ── elected ──► catch up ──► work ── the term ends ──► discard all
 *
 * Nothing is reused across terms, so a leader that was paused during another's term has no stale state.
 */
import { assert, defined } from '../../platform/assert.ts'
import { livenessClock, type Timer } from '../../platform/clock.ts'
import { sometimes } from '../../platform/instrumentation/coverage.ts'
import { untilAborted } from '../../platform/async/signals.ts'
import { TaskGroup } from '../../platform/async/tasks.ts'
import type { ComponentClient } from '../api-client.ts'
import { createEventRecorder, type EventRecorder } from '../event-recorder.ts'
import { createInformers, type Informers } from '../informers.ts'
import {
  type ElectionPlatform,
  type LeaderElection,
  type LeaderElectionOptions,
  runLeaderElection,
} from './leader-election.ts'
import { leaderElectionTimings } from './lease-timing.ts'
import { fencedClient, type LeaderTerm, soleTerm } from './term.ts'

/**
 * A standby discards its prepared term and prepares a new one after this long. Otherwise the keys of deleted
 * objects would pile up in its work queues.
 */
const preparationMsMax = 3_600_000

export interface ReplicaOptions extends Omit<LeaderElectionOptions, 'onStartedLeading'> {
  /** If set, the replica leads at once, without a Lease. */
  readonly isAlone?: boolean | undefined
  /** The source of its `LeaderElection` Events. Default: the name of the Lease. */
  readonly component?: string
  /**
   * Prepares a term, and does the leader's work once the term has begun. The function must request its
   * informers before its first `await`.
   */
  readonly serve: (term: NextTerm) => Promise<void>
}

export function runReplica(platform: ElectionPlatform, options: ReplicaOptions): LeaderElection {
  const clock = livenessClock(platform.clock)
  const { retryPeriodMs = leaderElectionTimings.retryPeriodMs } = options.settings ?? {}
  const tasks = new TaskGroup((error) => platform.fatal(error))
  let next: NextTerm | undefined
  let timer: Timer | undefined
  const create = (): NextTerm => {
    const term = new NextTerm(platform, options.client)
    term.tasks.run('term', async (signal) => (signal.aborted ? undefined : await options.serve(term)))
    return term
  }
  const prepare = (): void => {
    const closing = next?.tasks.close()
    tasks.run('discard', async () => await closing)
    const term = create()
    next = term
    term.tasks.run('report', async (signal) => {
      await term.informers.waitForSync(signal)
      if (!term.hasBegun) platform.log.info('standing by with warm caches')
    })
    timer = clock.setTimer(preparationMsMax, prepare)
  }
  // A standby prepares after a delay, because a cluster that starts or recovers needs its CPU for leaders.
  const prepareLater = (): void => {
    if (!tasks.isClosed) timer = clock.setTimer(2 * retryPeriodMs, prepare)
  }
  const lead = async (term: LeaderTerm): Promise<void> => {
    timer?.cancel()
    sometimes('leader election: a term begins with warm caches', next !== undefined)
    const prepared = next ?? create()
    next = undefined
    const leading = prepared.lead(term)
    // As in client-go's `resourcelock`. There is no "stopped leading", because that write would be fenced.
    if (term.lease) {
      const { client, identity, leaseName, component = leaseName } = options
      prepared
        .during(createEventRecorder(platform, prepared.fenced(client), { component }))
        .event(term.lease, 'Normal', 'LeaderElection', `${identity} became leader`)
    }
    await leading
    prepareLater()
  }
  if (options.isAlone) {
    tasks.run('sole term', (signal) => lead(soleTerm(signal)))
    const holder = (): string => options.identity
    return { isLeading: () => !tasks.isClosed, holder, stall: () => undefined, close: () => tasks.close() }
  }
  prepareLater()
  const election = runLeaderElection(platform, { ...options, onStartedLeading: lead })
  return {
    ...election,
    close: async () => {
      timer?.cancel()
      await Promise.all([tasks.close(), next?.tasks.close(), election.close()])
    },
  }
}

/** A term that may not have begun yet. */
export class NextTerm {
  /** Closed when the term ends or is discarded. The failure of a task is fatal. */
  readonly tasks: TaskGroup
  /** Once the term has begun, an informer that has synced includes every write of the earlier terms. */
  readonly informers: Informers
  readonly #begun = Promise.withResolvers<LeaderTerm>()
  #term: LeaderTerm | undefined

  constructor(platform: ElectionPlatform, client: ComponentClient) {
    this.tasks = new TaskGroup((error, task) => {
      platform.log.error('a task of the leader failed', { task, error: error.message })
      platform.fatal(error)
    })
    this.informers = createInformers(platform, client, this.tasks)
  }

  get hasBegun(): boolean {
    return this.#term !== undefined
  }

  /** @throws the reason of `tasks.signal` if the term is discarded first */
  begun(): Promise<LeaderTerm> {
    return untilAborted(this.#begun.promise, this.tasks.signal)
  }

  /**
   * Returns a client whose writes are refused after the term. It must not be used before the term, nor before
   * `hasSynced`, because a cache that has not synced looks as if its objects had been deleted.
   */
  fenced(client: ComponentClient, hasSynced: () => boolean = () => true): ComponentClient {
    return fencedClient(client, () => {
      assert(hasSynced(), 'a request precedes the sync of the caches that it is based on')
      return defined(this.#term, 'the term of a request').fence
    })
  }

  /** Returns a recorder that ignores events before the term, and drops those that are queued at its end. */
  during(recorder: EventRecorder): EventRecorder {
    const { signal } = this.tasks
    if (signal.aborted) void recorder.close()
    this.tasks.run('event recorder', () => whenAborted(signal).then(() => recorder.close()))
    return {
      event: (...event) => (this.hasBegun ? recorder.event(...event) : undefined),
      eventFor: (...event) => (this.hasBegun ? recorder.eventFor(...event) : undefined),
      close: () => recorder.close(),
    }
  }

  /** Begins the term. Resolves when the term and all its tasks have ended. */
  async lead(term: LeaderTerm): Promise<void> {
    this.informers.catchUp()
    this.#term = term
    this.#begun.resolve(term)
    await whenAborted(term.signal)
    await this.tasks.close()
  }
}

function whenAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve()
    else signal.addEventListener('abort', () => resolve(), { once: true })
  })
}
