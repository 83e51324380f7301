/**
 * The store's state machine without Raft. Two replicas apply one generated log at their own pace, through
 * checkpoints, crashes, snapshots and compactions. Every response and watch event is compared with a model.
 */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { type PlayerScenario, playerLayer, type ActionPlayer } from '../../scenarios/player-layer.ts'
import type { Layer } from '../layer.ts'
import { CommandLog, commandKinds } from '../machine/log.ts'
import { MachineReplica } from '../machine/replica.ts'
import { showRequest } from '../../../../store/model/text.ts'
import { SnapshotTransfer } from '../machine/transfer.ts'
import type { Simulation } from '../../run/simulation.ts'

const kinds = {
  txn: [12, 100],
  lease: [4, 75],
  compact: [2, 75],
  alarm: [1, 25],
  auth: [4, 25],
  apply: [3, 75],
  read: [4, 75],
  watch: [6, 75],
  pump: [3, 75],
  checkpoint: [2, 75],
  collect: [4, 75],
  wait: [4, 90],
  snapshot: [4, 75],
  'full-disk': [1, 40],
  close: [1, 50],
  kill: [1, 60],
  'power-cut': [1, 60],
} as const

type ActionKind = keyof typeof kinds

export const machineLayer: Layer<PlayerScenario> = playerLayer({
  scope: 'machine',
  subject: "two replicas of the store's state machine",
  length: 150,
  kinds,
  playerOf: (simulation) => new MachinePlayer(simulation),
})

class MachinePlayer implements ActionPlayer<ActionKind> {
  readonly #simulation: Simulation
  readonly #log: CommandLog
  readonly #replicas: readonly [MachineReplica, MachineReplica]
  #transfer: SnapshotTransfer | undefined
  /** For each replica, the time at which its disk stops or stopped being full. */
  readonly #fullUntilMs = new Map<MachineReplica, number>()

  constructor(simulation: Simulation) {
    const log = new CommandLog(pick(simulation.world.random.fork('keys'), [2, 4, 10, 40]))
    const parts = { simulation, log, digests: new Map() }
    this.#simulation = simulation
    this.#log = log
    this.#replicas = [new MachineReplica('m1', parts), new MachineReplica('m2', parts)]
  }

  async start(): Promise<void> {
    for (const replica of this.#replicas) await replica.start()
  }

  async finish(): Promise<void> {
    for (const replica of this.#replicas) await this.#settle(replica)
    await this.#replicas[0].restartDamaged(this.#simulation.world.random.fork('damage'))
  }

  onViolation(): void {
    for (const [index, { commands }] of this.#log.entries.entries())
      for (const { command, caller } of commands)
        this.#simulation.world.log('log', `entry ${index}`, showRequest({ ...command, caller }))
  }

  async #settle(replica: MachineReplica): Promise<void> {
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

  act(kind: ActionKind, random: Random): Promise<void> | void {
    const replica = pick(random, this.#replicas)
    const { world } = this.#simulation
    const commandKind = commandKinds.find((each) => each === kind)
    if (commandKind) {
      const { applied } = this.#log.append(commandKind, random)
      world.loop.trace(applied.entry.data)
      // The second replica lags, so that it applies large batches and needs snapshots.
      return random.int(4) > 0 ? this.#replicas[0].apply(1 + random.int(6)) : undefined
    }
    switch (kind) {
      case 'apply':
        return replica.apply(pick(random, [1, 3, 30]), () => random.int(8) === 0 && this.#checkpoint(replica))
      case 'read':
      case 'watch':
      case 'pump':
        return replica[kind](random)
      case 'checkpoint':
        return this.#checkpoint(replica)
      case 'collect':
        replica.collect(pick(random, [1, 3, 100]))
        return undefined
      case 'snapshot':
        return this.#copySnapshot(random)
      case 'full-disk':
        return this.#fillDisk(replica)
      case 'close':
      case 'kill':
      case 'power-cut':
        return replica.restart(kind, random)
      default:
        return this.#simulation.sleep(pick(random, [1, 3, 6, 20]))
    }
  }

  #checkpoint({ name, machine }: MachineReplica): void {
    const { index } = machine.state
    machine.checkpoint((error) => {
      if (!error && machine.durableIndex() < index)
        this.#simulation.violate(
          'durability',
          `a checkpoint of ${name} at entry ${index} covers only ${machine.durableIndex()}`,
        )
    })
  }

  #fillDisk(replica: MachineReplica): void {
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
