/** One copy of the run, in a worker of its own. Each copy is at its own point in virtual time. */
import type { Position, StepGoal } from './protocol.ts'
import type { ClusterSetup, TimedAction } from './script.ts'
import { type StartWorker, WorkerClient } from './worker-client.ts'

export class RunCopy {
  readonly client: WorkerClient
  #position: Position = { atUs: 0, actionCount: 0, traceHash: '', isAtGoal: false }
  #dueUs = 0
  #last: Promise<unknown>

  constructor(start: StartWorker, { seed, machines }: ClusterSetup) {
    this.client = new WorkerClient(start)
    // If the worker cannot start, the next call fails too.
    this.#last = Promise.allSettled([this.client.call('open', { seed, machines })])
  }

  get position(): Position {
    return this.#position
  }

  /** The latest time that the copy may have reached by now. */
  get dueUs(): number {
    return this.#dueUs
  }

  /** Runs `work` when all earlier work has ended, so that `position` is current. */
  inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work)
    this.#last = Promise.allSettled([result])
    return result
  }

  /** Call within `inTurn`. `actions` are all actions of the run. */
  async advance(untilUs: number, actions: readonly TimedAction[], goal?: StepGoal): Promise<void> {
    this.#dueUs = untilUs
    const due = actions.slice(this.#position.actionCount).filter(({ atUs }) => atUs <= untilUs)
    this.#position = await this.client.call('advance', { untilUs, actions: due, goal })
    this.#dueUs = this.#position.atUs
  }
}
