/**
 * The store's state machine without Raft. Two replicas apply one generated log at their own pace, through
 * checkpoints, crashes, snapshots and compactions. Every response and watch event is compared with a model.
 */
import { messageOf } from '../../../platform/assert.ts'
import { pick, type Random, seededRandom } from '../../../platform/random.ts'
import { shorterLists } from '../../schedule/arbitraries.ts'
import type { BaseScenario, Layer, LayerRunOptions, SimResult } from '../layer.ts'
import { CommandLog, commandKinds } from '../machine/log.ts'
import { Replica } from '../machine/replica.ts'
import { showRequest } from '../machine/text.ts'
import { SnapshotTransfer } from '../machine/transfer.ts'
import { between, checkScenario, listOf, oneOf, record } from '../scenario-rules.ts'
import { Simulation } from '../simulation.ts'

/** Each seed uses its own subset of these kinds, with these relative frequencies. */
const weights = {
  txn: 12,
  lease: 4,
  compact: 2,
  alarm: 1,
  auth: 4,
  apply: 3,
  read: 5,
  watch: 6,
  pump: 3,
  checkpoint: 2,
  collect: 4,
  wait: 4,
  snapshot: 4,
  'full-disk': 1,
  kill: 1,
  'power-cut': 1,
} as const

type ActionKind = keyof typeof weights
const actionKinds = Object.keys(weights) as ActionKind[] // unsafe: the keys of a literal

/** `seed` and the state at that point determine the details, so an action stays valid when others are removed. */
interface Action {
  readonly kind: ActionKind
  readonly seed: number
}

interface MachineScenario extends BaseScenario {
  readonly keyCount: number
  readonly actions: readonly Action[]
}

export const machineLayer: Layer<MachineScenario> = {
  scenarioOf,
  parse: (value) => {
    const actions = listOf(record({ kind: oneOf(actionKinds), seed: between(0, 2 ** 31) }))
    checkScenario(value, ['machine'], { keyCount: between(1, 10_000), actions })
    return value as MachineScenario // unsafe: every field was checked above
  },
  run,
  *simplerThan(scenario) {
    for (const actions of shorterLists(scenario.actions)) yield { ...scenario, actions }
  },
  shrinkRunsMax: 600,
  describe: ({ actions }) => [`${actions.length} actions: ${actions.map(({ kind }) => kind).join(', ')}`],
}

function scenarioOf(seed: bigint): MachineScenario {
  const random = seededRandom(seed).fork('machine')
  const isUsed = (kind: ActionKind): boolean =>
    kind === 'txn' || random.int(4) >= (kind === 'auth' || kind === 'alarm' ? 3 : 1)
  const lots = actionKinds.filter(isUsed).flatMap((kind) => Array.from({ length: weights[kind] }, () => kind))
  const actions = Array.from({ length: 150 }, () => ({ kind: pick(random, lots), seed: random.int(2 ** 31) }))
  return {
    scope: 'machine',
    seed: String(seed),
    schedule: [],
    keyCount: pick(random, [2, 4, 10, 40]),
    actions,
  }
}

async function run(scenario: MachineScenario, options: LayerRunOptions): Promise<SimResult<MachineScenario>> {
  const simulation = new Simulation(BigInt(scenario.seed))
  simulation.drawLimits()
  const log = new CommandLog(scenario.keyCount)
  const playing = new Player(simulation, log).play(scenario.actions).catch((error: unknown) => {
    simulation.violate('crash', error instanceof Error ? (error.stack ?? '') : messageOf(error))
  })
  await simulation.run(playing, options)
  // Formatting the requests costs as much as applying them, so only a failed run does it.
  for (const [index, { commands }] of simulation.violations.length > 0 ? log.entries.entries() : [])
    for (const { command, caller } of commands)
      simulation.world.log('log', `entry ${index}`, showRequest({ ...command, caller }))
  return simulation.resultOf(scenario, { subject: "two replicas of the store's state machine" })
}

class Player {
  readonly #simulation: Simulation
  readonly #log: CommandLog
  readonly #replicas: readonly [Replica, Replica]
  #transfer: SnapshotTransfer | undefined
  /** Until when each replica's disk is or was full. */
  readonly #fullUntilMs = new Map<Replica, number>()

  constructor(simulation: Simulation, log: CommandLog) {
    const parts = { simulation, log, digests: new Map() }
    this.#simulation = simulation
    this.#log = log
    this.#replicas = [new Replica('m1', parts), new Replica('m2', parts)]
  }

  async play(actions: readonly Action[]): Promise<void> {
    const simulation = this.#simulation
    for (const replica of this.#replicas) await replica.start()
    for (const { kind, seed } of actions) {
      await this.#act(kind, seededRandom(BigInt(seed)))
      if (simulation.world.violations.length > 0) return
    }
    for (const replica of this.#replicas) await this.#settle(replica)
  }

  async #settle(replica: Replica): Promise<void> {
    const simulation = this.#simulation
    const random = simulation.world.random.fork('last reads')
    await simulation.eventually(`the install on ${replica.name}`, 1000, () =>
      replica.isInstalling ? 'it has not ended' : undefined,
    )
    replica.apply(Infinity)
    replica.drainWatchers()
    await simulation.eventually(`the collector of ${replica.name}`, 20_000, () =>
      replica.collect(100_000) === 'idle' ? undefined : 'it is not idle',
    )
    replica.checkCollected()
    await replica.restart('power-cut', random)
    replica.apply(Infinity)
    for (let count = 0; count < 5; count += 1) replica.read(random)
  }

  #act(kind: ActionKind, random: Random): Promise<void> | void {
    const replica = pick(random, this.#replicas)
    const { world } = this.#simulation
    const commandKind = commandKinds.find((each) => each === kind)
    if (commandKind) {
      const { applied } = this.#log.append(commandKind, random)
      world.loop.trace(applied.entry.data)
      world.log('log', 'action', `${kind}: entry ${applied.entry.index}`)
      // The second replica lags, so that it applies large batches and needs snapshots.
      return random.int(4) > 0 ? this.#replicas[0].apply(1 + random.int(6)) : undefined
    }
    world.log(replica.name, 'action', kind)
    switch (kind) {
      case 'apply':
        return replica.apply(pick(random, [1, 3, 30]))
      case 'read':
      case 'watch':
      case 'pump':
        return replica[kind](random)
      case 'checkpoint':
        return this.#checkpoint(replica)
      case 'collect':
        return void replica.collect(pick(random, [1, 3, 100]))
      case 'snapshot':
        return this.#copySnapshot(random)
      case 'full-disk':
        return this.#fillDisk(replica)
      case 'kill':
      case 'power-cut':
        return replica.restart(kind, random)
      default:
        return this.#simulation.sleep(pick(random, [1, 3, 6, 20]))
    }
  }

  #checkpoint({ name, machine }: Replica): void {
    const { index } = machine.state
    machine.checkpoint((error) => {
      if (!error && machine.durableIndex() < index)
        this.#simulation.violate(
          'durability',
          `a checkpoint of ${name} at entry ${index} covers only ${machine.durableIndex()}`,
        )
    })
  }

  #fillDisk(replica: Replica): void {
    const { world, outside } = this.#simulation
    if (world.nowMs <= (this.#fullUntilMs.get(replica) ?? -1)) return
    this.#fullUntilMs.set(replica, world.nowMs + 10)
    replica.host.setFull(true)
    outside.clock.setTimer(10, () => replica.host.setFull(false))
  }

  #copySnapshot(random: Random): void {
    const [to = this.#replicas[0], from = to] = this.#replicas.toSorted(
      (a, b) => a.machine.state.index - b.machine.state.index,
    )
    const isPossible =
      !from.isInstalling && !to.isInstalling && from.machine.state.index > to.machine.state.index
    if (isPossible) this.#transfer ??= new SnapshotTransfer(this.#simulation, { from, to }, random)
    const { nowMs } = this.#simulation.world
    const hasDiskFailed = (): boolean => [...this.#fullUntilMs.values()].some((untilMs) => untilMs >= nowMs)
    if (!this.#transfer?.step(random, hasDiskFailed)) this.#transfer = undefined
  }
}
