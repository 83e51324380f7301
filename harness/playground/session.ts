/**
 * One run of the playground: a cluster in virtual time, with the dashboard's observer. Only `advance` changes
 * the run, and the result does not depend on how the time is divided among its calls.
 */
import type { Details, StreamEvent } from '../../cluster/dashboard/index.ts'
import type { Phrase } from '../../cluster/dashboard/phrases.ts'
import type { DashboardCommand } from '../../cluster/dashboard/protocol.ts'
import {
  emptyRecording,
  backlogEventsOf,
  withStreamEvent,
  type DashboardRecording,
} from '../../cluster/dashboard/recording.ts'
import { MemoryCluster } from '../../cluster/library/memory-cluster.ts'
import { librarySettingsOf } from '../../cluster/library/settings.ts'
import { ClusterObserver } from '../../cluster/observer/cluster-observer.ts'
import { type Act, executeCommand } from '../../cluster/observer/commands.ts'
import { version } from '../../cluster/version.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { processesUnder } from '../../lib/faults/active/active-fault.ts'
import { applyAction, describeActive, isOfProcess, remedyFor } from '../../lib/faults/active/commands.ts'
import { describeUntimed } from '../../lib/faults/fault.ts'
import { assert, defined, messageOf } from '../../lib/platform/assert.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import type { Trace } from '../../lib/trace/trace.ts'
import { clipped } from '../../lib/trace/wording.ts'
import { RegisterCheck } from '../real/register-check.ts'
import { InjectedFaults } from './injected-faults.ts'
import { Journey } from './journey.ts'
import { LiveRecords } from './live-records.ts'
import type { Advance, Position, SessionView, StepGoal } from './protocol.ts'
import type { ClusterSetup, VisitorAction } from './script.ts'
import { SimulatedCluster } from './simulated-cluster.ts'
import { StoredObjects } from './stored-objects.ts'
import { changeWorkload } from './workload-actions.ts'

/** For this long after a fault, the test clients work at their full rate. Going back replays their work. */
const busyMs = 3_000
/** A manifest can ask for any number of pods, and a tab has little memory. */
const objectsMax = 2_000
const unviewedMax = 1_000
const outcomesMax = 20
const outcomeLengthMax = 2_000
const logLinesMax = 200

export class Session {
  readonly objects = new StoredObjects()
  readonly #world: SimWorld
  readonly #cluster: MemoryCluster
  readonly #api: ComponentClient
  readonly #observed: SimulatedCluster
  readonly #observer: ClusterObserver
  readonly #records = new LiveRecords()
  readonly #faults: InjectedFaults
  readonly #journey: Journey
  readonly #outcomes = new Map<number, Phrase>()
  #recording = emptyRecording
  /** The events since the last view. While this is undefined, the next view gets the whole recording. */
  #unviewed: StreamEvent[] | undefined
  #actionCount = 0
  #isTrafficOn = true
  #busyUntilMs = 0
  #message: string | undefined

  constructor({ seed, machines }: ClusterSetup) {
    const world = new SimWorld(BigInt(seed))
    world.recorder = this.#records
    this.#world = world
    this.#faults = new InjectedFaults(world, () => this.#cluster)
    const hooks = { ...this.#faults.hooks(), hasShortHistory: true }
    this.#cluster = new MemoryCluster(world, librarySettingsOf({ isolation: 'sim', machines }), hooks)
    this.#records.showMachines(this.#cluster.faults.layout)
    this.#observed = new SimulatedCluster(this.#cluster, machines)
    this.#journey = new Journey(this.#cluster)
    const { platform } = this.#cluster
    // The page shows the time since the run began, as the recorded elections do.
    const shown = { ...platform, clock: { ...platform.clock, wallMs: () => world.nowMs } }
    const clients = this.#observed.openClients()
    this.#api = clients.api
    this.#observer = new ClusterObserver({
      platform: shown,
      observed: this.#observed,
      clients,
      records: this.#records,
      check: new RegisterCheck(shown, clients),
      isTrafficOn: () => this.#isTrafficOn,
      isResting: () => world.nowMs > this.#busyUntilMs,
      publish: (event) => this.#publish(event),
    })
  }

  get recording(): DashboardRecording {
    return this.#recording
  }

  start(): void {
    const { platform } = this.#cluster
    this.#publish({ type: 'hello', v: 1, cluster: 'playground', version, store: 'skedia', runtime: 'fake' })
    this.#cluster.start(() => {
      this.#observer.start()
      this.objects
        .follow(platform.clock, this.#cluster.openStore(platform), (object) => this.#journey.see(object))
        .catch(platform.fatal)
    })
  }

  async advance({ untilUs, actions, goal }: Advance): Promise<Position> {
    const { loop } = this.#world
    const isAtGoal = this.#testOf(goal)
    const shouldEnd = (): boolean => isAtGoal() || this.#failure() !== undefined
    const runUntil = async (timeUs: number): Promise<void> => {
      await loop.runUntil(timeUs, shouldEnd)
      // An instant is never divided, so that an action's time says exactly which events precede it.
      await loop.runUntil(loop.nowUs)
    }
    this.#records.isComplete = goal === 'message'
    for (const action of actions.filter(({ atUs }) => atUs <= untilUs)) {
      assert(action.atUs >= loop.nowUs, () => `an action at ${action.atUs} µs is not before ${loop.nowUs} µs`)
      await runUntil(action.atUs)
      if (loop.nowUs < action.atUs || this.#failure() !== undefined) break
      this.#carryOut(action)
    }
    await runUntil(untilUs)
    this.#message = goal === 'message' && isAtGoal() ? this.#records.describeLastReception() : undefined
    return {
      atUs: loop.nowUs,
      actionCount: this.#actionCount,
      traceHash: loop.traceHash,
      isAtGoal: isAtGoal(),
      failure: this.#failure(),
    }
  }

  async view(isExact: boolean): Promise<SessionView> {
    if (isExact) await this.#observer.refresh()
    const events = this.#unviewed ?? backlogEventsOf(this.#recording)
    this.#unviewed = []
    const containers: Record<string, number> = {}
    for (const { name } of this.#cluster.faults.layout.machines) {
      const records = await defined(this.#cluster.inspect(name).nodeHost, name).runtime.list()
      containers[name] = records.filter(({ state }) => state === 'running').length
    }
    return {
      events,
      outcomes: new Map(this.#outcomes),
      faults: this.#faults.list(),
      message: this.#message,
      journey: this.#journey.view,
      containers,
    }
  }

  trace(): Trace {
    return this.#records.read().trace
  }

  logOf(process: string): Details {
    const lines = this.#world.logLines.filter((line) => line.split(' ', 2)[1] === process)
    return { events: [], logs: [{ name: process, text: lines.slice(-logLinesMax).join('\n') }] }
  }

  #testOf(goal: StepGoal | undefined): () => boolean {
    const { receptions } = this.#records
    if (goal === undefined) return () => false
    if (goal === 'message') return () => this.#records.receptions > receptions
    return () => this.#journey.hasReached(goal)
  }

  #failure(): string | undefined {
    const [violation] = this.#world.violations
    if (violation) return `The cluster has failed, which is a bug in Skedia: ${violation.message}`
    if (this.objects.count > objectsMax)
      return `The cluster has more than ${objectsMax.toLocaleString('en')} objects, which is the limit of the playground.`
    return undefined
  }

  #carryOut(action: VisitorAction): void {
    const index = this.#actionCount
    this.#actionCount += 1
    const conclude = (tone: Phrase['tone'], sentence: string | undefined): void => {
      const text = clipped(sentence ?? '', outcomeLengthMax)
      this.#outcomes.set(index, { tone, text })
      const [oldest = index] = this.#outcomes.keys()
      if (this.#outcomes.size > outcomesMax) this.#outcomes.delete(oldest)
      if (text !== '') this.#publish({ type: 'story', atMs: this.#world.nowMs, tone, text })
    }
    this.#perform(action, index).then(
      (text) => conclude('plain', text),
      (error: unknown) => conclude('bad', messageOf(error)),
    )
  }

  /** @returns a sentence for the history, unless the observer has its own */
  async #perform(action: VisitorAction, index: number): Promise<string | undefined> {
    if (action.type === 'apply') this.#journey.begin()
    if (action.type === 'apply' || action.type === 'scale' || action.type === 'delete')
      return changeWorkload(this.#api, this.#cluster.platform.clock, action)
    this.#busyUntilMs = this.#world.nowMs + busyMs
    this.#observed.lastStoreFaultMs = this.#world.nowMs
    try {
      if (action.type === 'end-fault') return `Ended the fault ${await this.#faults.end(action.id)}.`
      if (action.type === 'command') await this.#execute(action.command)
      else await this.#faults.begin(index, action.fault)
      return action.type === 'fault' ? `Injected the fault ${describeUntimed(action.fault)}.` : undefined
    } finally {
      this.#recordFaults()
      // The history then has the exact time of the fault.
      await this.#observer.refresh()
    }
  }

  async #execute(command: DashboardCommand): Promise<void> {
    const { faults } = this.#cluster
    const actOn: Act = async (action, target) =>
      defined((await applyAction(faults, action, [target]))[0], target)
    if (command.action === 'heal-all') await this.#faults.endAll()
    else if ('target' in command || 'links' in command) await executeCommand(faults, actOn, command)
    else this.#isTrafficOn = command.action === 'traffic-on'
  }

  /** The player shows kills and pauses in the lanes of their processes, and needs a record of the rest. */
  #recordFaults(): void {
    const { faults } = this.#cluster
    const active = faults
      .list()
      .filter((fault) => !isOfProcess(fault) || remedyFor(fault) === 'heal')
      .map((fault) => ({ label: describeActive(fault), targets: processesUnder(faults.layout, fault) }))
    const event = { type: 'faults', process: 'supervisor', atMs: this.#world.nowMs, active }
    this.#records.record(event)
  }

  #publish(given: StreamEvent): void {
    const event = given.type === 'frame' ? { ...given, leases: this.#onShownClock(given.leases) } : given
    this.#recording = withStreamEvent(this.#recording, event)
    if (this.#unviewed && this.#unviewed.push(event) > unviewedMax) this.#unviewed = undefined
  }

  #onShownClock<T extends { readonly renewedAtMs: number }>(leases: readonly T[]): readonly T[] {
    const startMs = this.#cluster.platform.clock.wallMs() - this.#world.nowMs
    return leases.map((lease) => ({ ...lease, renewedAtMs: lease.renewedAtMs - startMs }))
  }
}
