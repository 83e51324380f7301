/**
 * What all layers above the store share: users who perform the scenario's actions, the invariants on the log,
 * and the wait for convergence.
 */
import type { ComponentClient } from '../../../lib/client/index.ts'
import type { ApiBackend, RequestOrigin, ApiWrite } from '../../../lib/client/model/api-backend.ts'
import type { ObjectLog } from '../../../lib/client/model/object-log.ts'
import { observeDecisions } from '../../../lib/platform/instrumentation/decisions.ts'
import type { Log } from '../../../lib/platform/log.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import { TaskGroup } from '../../../lib/platform/async/tasks.ts'
import { describeObjectChange } from '../../../lib/trace/objects.ts'
import type { DecisionStart } from '../../checkers/invariants/irreversible.ts'
import { findPendingWork, monitorInvariants } from '../../checkers/invariants/monitor.ts'
import { seconds } from '../../report/run-text.ts'
import type { UserAction } from '../../workloads/actions.ts'
import type { UserContext } from '../../workloads/user.ts'
import { Users } from '../../workloads/users.ts'
import type { UnmetCondition, Simulation } from './simulation.ts'
import { WriteTracker } from './write-tracker.ts'
import type { Violate } from '../../checkers/verdict.ts'

/**
 * The deadline for convergence. It is long, because a controller that has missed both the creation and the
 * deletion of a pod waits five minutes for that pod.
 */
const convergeWithinMs = 400_000

/**
 * This many changes of one object are a violation. Without this limit, components that undo each other's
 * writes would take hours of CPU time to reach a virtual deadline.
 */
const changesPerNameMax = 5000

const loggedChangesMax = 200
const reportedChangesMax = 2_000

/** The namespace of each workload begins with this prefix. */
export const namespacePrefix = 'team-'

export interface PlaybackOptions extends Pick<UserContext, 'nodes' | 'guests'> {
  readonly objects: ObjectLog
  readonly actions: readonly UserAction[]
  readonly clients: readonly ComponentClient[]
  /** The running components, by the names of their invariants. */
  readonly components: readonly string[]
  /** The time before which every change has reached every cache. */
  readonly horizonMs: () => number
}

export class ActionPlayback {
  readonly writes: WriteTracker
  readonly #simulation: Simulation
  readonly #options: PlaybackOptions
  readonly #users: Users
  /**
   * The current `DecisionStart` of each reconcile, by its signal, and that of each sent write, by its origin.
   */
  readonly #decisions = new WeakMap<AbortSignal | RequestOrigin, DecisionStart>()
  readonly #checkRequest: (write: ApiWrite) => void
  #phase: 'setting up' | 'acting' | 'finishing' | 'done' = 'setting up'

  constructor(simulation: Simulation, options: PlaybackOptions) {
    const platform = simulation.outside
    const violate: Violate = (...violation) => simulation.violate(...violation)
    const check: UserContext['check'] = (checker, subject, find) => {
      const problem = find()
      if (problem !== undefined) violate(checker, `${subject} ${problem}`)
    }
    const { signal } = new TaskGroup((error) => violate('users', String(error)))
    this.#simulation = simulation
    this.#options = options
    this.#users = new Users({ ...options, platform, check, prefix: namespacePrefix, signal })
    this.writes = new WriteTracker(simulation, options.objects)
    simulation.objectChanges = () => this.writes.changes(reportedChangesMax)
    simulation.onViolation.push(() => {
      for (const change of this.writes.changes(loggedChangesMax))
        simulation.world.log(
          'objects',
          `at ${seconds(change.atMs)}`,
          describeObjectChange(change).replace('\n', ' '),
        )
    })
    options.objects.onChange(({ kind, key }) => {
      if (options.objects.history(kind, key).length === changesPerNameMax)
        violate('liveness', `${kind.kind} ${key} has changed ${changesPerNameMax} times`)
    })
    observeDecisions((decided) => this.#decisions.set(decided, { revision: options.objects.revision }))
    this.#checkRequest = monitorInvariants({
      ...options,
      violate,
      wallMs: () => platform.clock.wallMs(),
      decisionOf: ({ origin }) => this.#decisions.get(origin),
    })
  }

  /** Lets the invariants know to which decision each write of a component belongs. */
  notingDecisions(backend: ApiBackend): ApiBackend {
    return {
      ...backend,
      write: (write) => {
        const decision = write.options.signal && this.#decisions.get(write.options.signal)
        if (decision) this.#decisions.set(write.origin, decision)
        this.#checkRequest(write)
        return backend.write(write)
      },
    }
  }

  /** Performs the actions, and lets the users clean up at `faultsEndMs`. */
  start(faultsEndMs: number): void {
    const play = async (): Promise<void> => {
      await this.#users.setUp()
      this.#phase = 'acting'
      await Promise.all([
        this.#users.act(0),
        this.#simulation.sleep(Math.max(0, faultsEndMs - this.#simulation.world.nowMs)),
      ])
      this.#phase = 'finishing'
      await this.#users.finish()
      this.#phase = 'done'
    }
    this.#simulation.background('users', play())
  }

  /**
   * Resolves when no user and no component has anything left to do, and `findMore` finds no problem.
   * `findPendingWork` asks each invariant what its component has yet to do.
   */
  async converge(findMore: () => UnmetCondition | Promise<UnmetCondition> = () => undefined): Promise<void> {
    const { objects, components } = this.#options
    const { outside, slots } = this.#simulation
    const sinceRestartMs = (process: string): number => slots.get(process)?.sinceRestartMs ?? Infinity
    const workOf = (names: readonly string[]) =>
      findPendingWork(objects, names, outside.clock.wallMs(), sinceRestartMs)
    const ofUsers = () =>
      this.#phase === 'done' ? this.#users.findProblem() : `the users are still ${this.#phase}`
    await this.#simulation.eventually(
      'convergence',
      convergeWithinMs,
      () => ofUsers() ?? workOf(components) ?? findMore(),
      () => (ofUsers() ? {} : { component: components.find((name) => workOf([name])) }),
    )
  }
}

/** Makes each logged error a violation, because components log errors only for what should never happen. */
export function withErrorsAsViolations(
  simulation: Simulation,
  platform: Platform,
  process: { readonly name: string; readonly isAlive: boolean },
): Platform {
  const wrap = (log: Log): Log => ({
    ...log,
    child: (fields) => wrap(log.child(fields)),
    error: (message, fields) => {
      log.error(message, fields)
      if (process.isAlive)
        simulation.violate('logged errors', `${process.name}: ${message}: ${String(fields?.['error'])}`)
    },
  })
  return { ...platform, log: wrap(platform.log) }
}
