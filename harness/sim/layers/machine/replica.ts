/**
 * The store's state machine with its collector and watch hub, fed from the log and compared with the model.
 */
import { defined } from '../../../../lib/platform/assert.ts'
import { crc32c } from '../../../../lib/platform/encoding/crc32c.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { type CollectorState, GarbageCollector } from '../../../../store/compaction/collector.ts'
import { BackendError, StoreRefusal } from '../../../../store/errors.ts'
import { MemoryBackendHost } from '../../../../store/index.ts'
import type { CommandOutcome, EntryOutcome } from '../../../../store/machine/apply.ts'
import { openStoreMachine } from '../../../../store/machine/boot.ts'
import { encodeMetadata } from '../../../../store/machine/metadata.ts'
import type { StoreMachine } from '../../../../store/machine/state-machine.ts'
import { readTxn } from '../../../../store/txn/txn.ts'
import { checkTxn } from '../../../../store/txn/validate.ts'
import { WatchHub } from '../../../../store/watch/watch-hub.ts'
import type { Simulation } from '../../run/simulation.ts'
import { executeModelTxn, refusalsOf } from '../../../../store/model/key-space.ts'
import type { CommandLog } from './log.ts'
import type { ModelState } from '../../../../store/model/model.ts'
import { findMismatch, summarizeModel, summarizeStore } from '../../../../store/model/outcomes.ts'
import { drawTxn } from './requests.ts'
import { showRequest, showResponse } from '../../../../store/model/text.ts'
import { CheckedWatcher } from './watcher.ts'

export interface ReplicaParts {
  readonly simulation: Simulation
  readonly log: CommandLog
  /** By index, a digest of the state of the first replica that applied that entry. */
  readonly digests: Map<number, number>
}

interface Running {
  readonly process: SimProcess
  readonly machine: StoreMachine
  readonly collector: GarbageCollector
  readonly hub: WatchHub
  watchers: CheckedWatcher[]
}

const directory = '/data'
/** A read above this budget may be refused, but never truncated. */
const smallReadBytes = 150

export class MachineReplica {
  readonly name: string
  readonly host: MemoryBackendHost
  /** Set while a snapshot is being installed, during which Raft applies nothing. */
  isInstalling = false
  readonly #parts: ReplicaParts
  #process: SimProcess | undefined
  #running: Running | undefined

  constructor(name: string, parts: ReplicaParts) {
    const { clock } = parts.simulation.outside
    this.name = name
    this.#parts = parts
    this.host = new MemoryBackendHost({
      clock: {
        ...clock,
        setTimer: (delayMs, callback) =>
          defined(this.#process, 'a process').platform.clock.setTimer(delayMs, callback),
      },
    })
  }

  get machine(): StoreMachine {
    return this.#current.machine
  }

  get #current(): Running {
    return defined(this.#running, 'a started replica')
  }

  get #expected(): ModelState {
    return defined(this.#parts.log.entries[this.machine.state.index], 'the applied entry').state
  }

  async start(): Promise<void> {
    const { world } = this.#parts.simulation
    const process = world.startProcess({ name: this.name, machine: world.machine(this.name) })
    const { platform } = process
    this.#process = process
    platform.disk.makeDirectory(directory)
    platform.disk.syncDirectory('/')
    const machine = await openStoreMachine(platform, { directory, host: this.host })
    const hub = new WatchHub({
      onBehind: () => {},
      source: () => ({
        revision: machine.state.mvcc.revision,
        compactRevision: machine.state.mvcc.compactRevision,
        changesAt: (revision) => machine.changesAt(revision),
        recordAt: (recordId) => machine.state.mvcc.readAt(recordId),
      }),
    })
    const wantsResults = (index: number): boolean => (index + this.name.charCodeAt(1)) % 2 === 0
    machine.listen({
      wantsResults,
      onApplied: (outcomes, changes) => {
        for (const outcome of outcomes) if (wantsResults(outcome.index)) this.#checkOutcomes(outcome)
        hub.publish(changes)
      },
      onReplaced: () => hub.restart(),
    })
    const collector = new GarbageCollector(platform, { machine, onRemoved: () => {} })
    this.#running = { process, machine, collector, hub, watchers: [] }
    this.isInstalling = false
    this.checkState()
  }

  async restart(how: 'close' | 'kill' | 'power-cut', random: Random): Promise<void> {
    const { world } = this.#parts.simulation
    const { process, machine } = this.#current
    if (how === 'close') await machine.close()
    if (how !== 'power-cut') {
      world.kill(process)
      this.host.kill()
    } else {
      world.cutPower(process.machine)
      this.host.crash(random)
    }
    await this.start()
    const { state, appliedBeforeRestart } = this.machine
    if (state.index < machine.durableIndex())
      this.#violate(
        'durability',
        `was durable up to entry ${machine.durableIndex()}, and restarted at ${state.index}`,
      )
    if (how !== 'power-cut' && appliedBeforeRestart < machine.state.index)
      this.#violate(
        'durability',
        `had applied entry ${machine.state.index}, and remembers only ${appliedBeforeRestart}`,
      )
  }

  /** Restarts on a damaged backend, which must be refused unless the damage does not matter. */
  async restartDamaged(random: Random): Promise<void> {
    const { process, machine } = this.#current
    await machine.close()
    this.#parts.simulation.world.kill(process)
    if (random.int(4) === 0) this.host.wipe()
    else this.host.corrupt('', random)
    try {
      await this.start()
    } catch (error) {
      if (error instanceof BackendError) return
      throw error
    }
    if (this.machine.state.index < machine.durableIndex())
      this.#violate('durability', `was durable up to entry ${machine.durableIndex()} before the damage`)
    for (let count = 0; count < 3; count += 1) this.read(random)
  }

  /** Applies up to `countMax` entries as one batch. */
  apply(countMax: number, betweenSlices: () => void = () => {}): void {
    const first = this.machine.state.index + 1
    const entries = this.#parts.log.entries.slice(first, first + countMax)
    if (entries.length === 0 || this.isInstalling) return
    const work = this.machine.apply(entries.map(({ applied }) => applied))
    while (!work.next().done) betweenSlices()
    this.checkState()
  }

  checkState(): void {
    const { state } = this.machine
    const found = summarizeStore(state)
    const expected = summarizeModel(this.#expected)
    if (found !== expected) this.#violate('model', `has\n      ${found}\n    instead of\n      ${expected}`)
    const digest = crc32c(
      encodeMetadata(state, { withTables: true }),
      state.mvcc.hash.at(state.mvcc.revision),
    )
    if ((this.#parts.digests.get(state.index) ?? digest) !== digest)
      this.#violate('members agree', 'has another hash or other metadata than an earlier replica had there')
    this.#parts.digests.set(state.index, digest)
  }

  read(random: Random): void {
    const { log } = this.#parts
    const request = drawTxn(log.contextOf(random, this.#expected), true)
    const space = log.model.spaceOf(this.#expected)
    const refusals = refusalsOf(space, request)
    const bytesMax = random.int(6) === 0 ? smallReadBytes : 1 << 30
    let outcome: CommandOutcome
    try {
      checkTxn(request)
      const txn = readTxn(this.machine.state.mvcc, request, bytesMax)
      outcome = { ok: true, revision: txn.revision, txn }
    } catch (error) {
      if (!(error instanceof StoreRefusal)) throw error
      if (bytesMax === smallReadBytes && error.message.includes('reads more than')) return
      outcome = { ok: false, refusal: error }
    }
    const mismatch = findMismatch(
      outcome,
      refusals.length > 0 ? refusals : showResponse(executeModelTxn(space, request).response),
    )
    if (mismatch) this.#violate('model', `for the read ${showRequest(request)} ${mismatch}`)
  }

  /** Adds a watcher, or acts on one. */
  watch(random: Random): void {
    const running = this.#current
    const { hub } = running
    const { log } = this.#parts
    running.watchers = running.watchers.filter(({ isEnded }) => !isEnded)
    const watcher = running.watchers[random.int(running.watchers.length + 2)]
    if (!watcher) {
      const violate = (message: string): void => this.#violate('watches', message)
      const surroundings = { hub, model: log.model, state: () => this.#expected, violate }
      running.watchers.push(new CheckedWatcher(surroundings, log.contextOf(random, this.#expected)))
    } else if (random.int(2) === 0) {
      watcher.isReady = !watcher.isReady
    } else if (random.int(3) > 0) {
      watcher.requestProgress()
    } else {
      watcher.cancel()
    }
    if (random.int(2) === 0) this.pump(random)
  }

  pump(random: Random): void {
    let checksLeft = pick(random, [2, 1000, 1000])
    this.#current.hub.pump(() => (checksLeft -= 1) < 0)
    if (random.int(3) === 0) this.#current.hub.sendProgress()
  }

  collect(steps: number): CollectorState {
    let state: CollectorState = 'working'
    for (let left = steps; left > 0 && state === 'working'; left -= 1) state = this.#current.collector.step(0)
    return state
  }

  /** Lets all watchers catch up, and checks that they have. */
  drainWatchers(): void {
    const { hub, watchers } = this.#current
    for (const watcher of watchers) watcher.isReady = true
    for (let round = 0; round <= this.#expected.revision && hub.canPump; round += 1) hub.pump()
    hub.sendProgress()
    for (const watcher of watchers) watcher.checkCaughtUp()
  }

  /**
   * Checks that the store keeps only the records that a read or watch can still reach. Call this when the
   * collector is idle.
   */
  checkCollected(): void {
    const { model } = this.#parts.log
    const { revision, compactRevision } = this.#expected
    const first = Math.max(1, compactRevision)
    let expected =
      model.keysAt(first).size + model.eventsAt(first).filter(({ type }) => type === 'delete').length
    for (let later = first + 1; later <= revision; later += 1) expected += model.eventsAt(later).length
    const { mvcc } = this.machine.state
    mvcc.check()
    const { length } = mvcc.recordIds()
    if (length !== expected) this.#violate('compaction', `stores ${length} records instead of ${expected}`)
  }

  #checkOutcomes({ index, outcomes }: EntryOutcome): void {
    for (const [at, { expected, ...request }] of (this.#parts.log.entries[index]?.commands ?? []).entries()) {
      const mismatch = findMismatch(outcomes[at], expected)
      if (mismatch) this.#violate('model', `for ${showRequest(request)} in entry ${index} ${mismatch}`)
    }
  }

  #violate(checker: string, message: string): void {
    this.#parts.simulation.violate(
      checker,
      `${this.name}, after entry ${this.machine.state.index}: ${message}`,
    )
  }
}
