/**
 * Moves a run through time, for the page. It uses no DOM and no timer, so tests drive it in Node.
 *
 * The state of a simulation consists of closures, which cannot be copied. Going back therefore replays the
 * run in another worker. To shorten that, spare copies follow the shown one at a distance:
 *
 *     0 ───── spare ───── spare ───── spare ───── shown ─ ─ ─ ─ furthest
 *
 * After going back, the later actions are kept and happen again, until the visitor does something else.
 */
import {
  emptyRecording,
  withStreamEvent,
  type DashboardRecording,
} from '../../cluster/dashboard/recording.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { version } from '../../lib/platform/version.ts'
import type { Position, SessionView, StepGoal } from './protocol.ts'
import { RunCopy } from './run-copy.ts'
import {
  actionsMax,
  type ClusterSetup,
  parseVisitorAction,
  runUsMax,
  savedBytesMax,
  type SavedRun,
  type TimedAction,
  type VisitorAction,
} from './script.ts'
import { type StartWorker, type WorkerClient, WorkerClosed } from './worker-client.ts'

export interface RunState {
  readonly setup: ClusterSetup
  readonly actions: readonly TimedAction[]
  readonly position: Position
  readonly furthestUs: number
  readonly recording: DashboardRecording
  readonly view: SessionView
  /** Answers questions about the shown moment. It changes when the run goes back. */
  readonly client: WorkerClient
  /** Set while the run is being replayed towards `untilUs`. The other fields are then out of date. */
  readonly seeking?: { readonly atUs: number; readonly untilUs: number } | undefined
}

const sparesMax = 3
/** There is one spare for each such span of the run, up to `sparesMax`. */
const spareSpanUs = 45_000_000
/** A copy runs at most this far in one call, so that it soon answers other calls. */
const sliceUs = 2_000_000
/** A step ends after this time if its goal is not reached. */
const stepUsMax = 30_000_000

export class TimeMachine {
  readonly #start: StartWorker
  readonly #setup: ClusterSetup
  readonly #onChange: (state: RunState) => void
  readonly #onError: (message: string) => void
  #actions: readonly TimedAction[]
  #shown: RunCopy
  #spares: RunCopy[] = []
  #sparesMax = sparesMax
  #recording = emptyRecording
  #furthestUs = 0
  #state: RunState | undefined
  /** Counts the calls of `goTo`. A later call ends the replay of an earlier one. */
  #seeks = 0

  constructor(options: {
    readonly start: StartWorker
    readonly setup: ClusterSetup
    readonly actions: readonly TimedAction[]
    readonly onChange: (state: RunState) => void
    /** Receives the failure of a worker. */
    readonly onError: (message: string) => void
  }) {
    this.#start = options.start
    this.#setup = { seed: options.setup.seed, machines: options.setup.machines }
    this.#actions = options.actions
    this.#onChange = options.onChange
    this.#onError = options.onError
    this.#shown = new RunCopy(this.#start, this.#setup)
  }

  /** Lets virtual time pass. @param isExact see `WorkerCalls.view` */
  play(durationUs: number, isExact: boolean): Promise<void> {
    return this.#withShown(async (copy) => {
      await copy.advance(Math.min(runUsMax, copy.position.atUs + Math.round(durationUs)), this.#actions)
      await this.#show(copy, isExact)
    })
  }

  step(goal: StepGoal): Promise<void> {
    return this.#withShown(async (copy) => {
      await copy.advance(Math.min(runUsMax, copy.position.atUs + stepUsMax), this.#actions, goal)
      await this.#show(copy, true)
    })
  }

  /**
   * Carries out the action now, and drops the actions that were still to come.
   * @returns its index, or undefined if the run was replaced first @throws RangeError if it is refused
   */
  async act(given: VisitorAction): Promise<number | undefined> {
    const action = parseVisitorAction(given, this.#setup.machines)
    let index: number | undefined
    await this.#withShown(async (copy) => {
      const { atUs, actionCount, failure } = copy.position
      if (failure !== undefined) throw new RangeError('the run has ended; go back to an earlier moment')
      const actions = [...this.#actions.slice(0, actionCount), { atUs, ...action }]
      const sizeBytes = new TextEncoder().encode(JSON.stringify({ ...this.#saved(copy), actions })).length
      // The rest of the limit is for the digits that the end time may still gain.
      if (actions.length > actionsMax || sizeBytes > savedBytesMax - 16)
        throw new RangeError(
          'this run has as many actions as a link can hold; go back, or start a new cluster',
        )
      this.#actions = actions
      this.#furthestUs = atUs
      index = actionCount
      await copy.advance(atUs, actions)
      await this.#show(copy, true)
    })
    return index
  }

  /** Goes to any moment, earlier or later. */
  goTo(untilUs: number): Promise<void> {
    this.#seeks += 1
    const seek = this.#seeks
    if (untilUs < this.#shown.dueUs) this.#replaceShown(untilUs)
    return this.#withShown(async (copy) => {
      do {
        if (seek !== this.#seeks) return
        const seeking = { atUs: copy.position.atUs, untilUs }
        if (this.#state) this.#onChange({ ...this.#state, seeking })
        await copy.advance(Math.min(untilUs, copy.position.atUs + sliceUs), this.#actions)
        if (this.#state === undefined && copy.position.atUs < untilUs) await this.#show(copy, false, seeking)
      } while (copy.position.atUs < untilUs && copy.position.failure === undefined)
      await this.#show(copy, true)
    })
  }

  /** Brings the spare that is furthest behind its place a little closer. @returns whether one was behind */
  async prepare(): Promise<boolean> {
    const { atUs } = this.#shown.position
    const count = Math.min(this.#sparesMax, Math.floor(atUs / spareSpanUs))
    if (this.#spares.length < count) this.#spares.unshift(new RunCopy(this.#start, this.#setup))
    const placeOf = (index: number): number => Math.floor((atUs * (index + 1)) / (this.#spares.length + 1))
    const lags = this.#spares.map((spare, index) => placeOf(index) - spare.dueUs)
    const spare = this.#spares[lags.indexOf(Math.max(...lags))]
    if (spare === undefined || Math.max(...lags) < sliceUs) return false
    try {
      await spare.inTurn(() => spare.advance(spare.position.atUs + sliceUs, this.#actions))
    } catch (error) {
      if (!(error instanceof WorkerClosed)) this.#giveUpSpares()
    }
    return true
  }

  /** The run up to the shown moment. */
  save(): SavedRun {
    return this.#saved(this.#shown)
  }

  close(): void {
    for (const { client } of [this.#shown, ...this.#spares]) client.close()
  }

  #saved({ position }: RunCopy): SavedRun {
    return {
      playground: 1,
      release: version,
      ...this.#setup,
      actions: this.#actions.slice(0, position.actionCount),
      endUs: position.atUs,
      traceHash: position.traceHash,
    }
  }

  /** The browser may refuse another worker. Going back then takes longer, and nothing else changes. */
  #giveUpSpares(): void {
    this.#sparesMax = 0
    for (const { client } of this.#spares.splice(0)) client.close()
  }

  #replaceShown(untilUs: number): void {
    // A spare may be about to run one more slice.
    const isUsable = (copy: RunCopy): boolean => Math.max(copy.dueUs, copy.position.atUs + sliceUs) <= untilUs
    for (const copy of [this.#shown, ...this.#spares.filter((spare) => !isUsable(spare))]) copy.client.close()
    this.#spares = this.#spares.filter(isUsable).sort((one, other) => one.dueUs - other.dueUs)
    this.#shown = this.#spares.pop() ?? new RunCopy(this.#start, this.#setup)
  }

  async #show(copy: RunCopy, isExact: boolean, seeking?: RunState['seeking']): Promise<void> {
    const view = await copy.client.call('view', isExact)
    const { client, position } = copy
    // The first view of a copy begins with `hello`, which empties the recording.
    this.#recording = view.events.reduce(withStreamEvent, this.#recording)
    this.#furthestUs = Math.max(this.#furthestUs, position.atUs)
    this.#state = {
      setup: this.#setup,
      actions: this.#actions,
      furthestUs: this.#furthestUs,
      recording: this.#recording,
      position,
      view,
      client,
    }
    this.#onChange({ ...this.#state, seeking })
  }

  #withShown(work: (copy: RunCopy) => Promise<void>): Promise<void> {
    const copy = this.#shown
    return this.#reporting(copy.inTurn(async () => (copy === this.#shown ? work(copy) : undefined)))
  }

  /** @throws only the RangeError of a refused action */
  async #reporting(work: Promise<void>): Promise<void> {
    try {
      await work
    } catch (error) {
      if (error instanceof RangeError) throw error
      if (!(error instanceof WorkerClosed)) this.#onError(messageOf(error))
    }
  }
}
