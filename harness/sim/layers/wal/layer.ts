/**
 * The write-ahead log alone, on a simulated disk. Every restart must find the last durable state or a later
 * one. At the end a file is damaged, and the next start must either refuse or lose nothing.
 */
import { defined } from '../../../../lib/platform/assert.ts'
import { pick, type Random } from '../../../../lib/platform/random.ts'
import type { SimProcess } from '../../../../lib/platform/sim/index.ts'
import { reconcile } from '../../../../raft/driver/boot.ts'
import { type LogPosition, toLogIndex, toMemberId, toTerm } from '../../../../raft/types.ts'
import { WalError } from '../../../../raft/wal/recovery.ts'
import { Wal } from '../../../../raft/wal/wal.ts'
import { type PlayerScenario, playerLayer, type ActionPlayer } from '../../scenarios/player-layer.ts'
import type { Layer } from '../layer.ts'
import type { Simulation } from '../../run/simulation.ts'
import { areSameLogEntries, describeLog, LogModel } from '../wal/log-model.ts'

const kinds = {
  append: [12, 100],
  wait: [8, 100],
  release: [3, 75],
  read: [3, 75],
  install: [3, 50],
  'disk-error': [1, 40],
  close: [1, 50],
  kill: [1, 75],
  'power-cut': [2, 75],
} as const

export const walLayer: Layer<PlayerScenario> = playerLayer({
  scope: 'wal',
  subject: 'a write-ahead log',
  length: 60,
  kinds,
  playerOf: (simulation) => new WalPlayer(simulation),
})

const directory = '/wal'
const id = toMemberId('00000000000000aa')

interface Install {
  readonly position: LogPosition
  phase: 'marking' | 'marked' | 'switched'
}

class WalPlayer implements ActionPlayer<keyof typeof kinds> {
  readonly #simulation: Simulation
  readonly #model = new LogModel()
  #running: { readonly process: SimProcess; readonly wal: Wal } | undefined
  #install: Install | undefined
  #releasedIndex = 0
  #hasFailed = false

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  get #wal(): Wal {
    return defined(this.#running, 'an open WAL').wal
  }

  start(): Promise<void> {
    return this.#open()
  }

  async act(kind: keyof typeof kinds, random: Random): Promise<void> {
    if (kind === 'append') {
      this.#wal.append(this.#model.write(random, this.#install ? 0 : random.int(4)))
      if (random.int(4) > 0) this.#wal.flush()
    } else if (kind === 'wait') {
      await this.#simulation.sleep(pick(random, [0.2, 0.6, 3]))
    } else if (kind === 'release') {
      this.#release(random)
    } else if (kind === 'read') {
      this.#read(random)
    } else if (kind === 'install') {
      this.#advanceInstall(random)
    } else {
      if (kind === 'disk-error') await this.#failSync()
      if (kind === 'close') await this.#wal.close()
      this.#stop(kind === 'power-cut')
      await this.#open()
    }
  }

  /**
   * Damages a file, and checks the next start. Damage to the last frame is indistinguishable from a torn
   * write, so the log first gets frames that change nothing.
   */
  async finish(): Promise<void> {
    const random = this.#simulation.world.random.fork('damage')
    for (let round = 0; round < 2; round += 1) {
      this.#wal.append(this.#model.repeat())
      this.#wal.flush()
      await this.#until('the last write', () => this.#model.isDurable)
    }
    if (!this.#install && random.int(4) === 0) return this.#releaseAll()
    const paths = this.#wal.segmentPaths()
    this.#stop(false)
    const { isUnusable, memberId } = this.#damage(random, paths)
    try {
      await this.#open(memberId)
      if (isUnusable)
        this.#simulation.violate('durability', 'the WAL opened although it does not fit the member')
    } catch (error) {
      if (!(error instanceof WalError)) throw error
      // Damage must not be reported with these two codes. They tell the user to try another version or
      // directory, and not to repair the member.
      if (error.code === 'E_WAL_VERSION' || (error.code === 'E_WAL_FOREIGN' && memberId === id))
        this.#simulation.violate('diagnosis', `damage was reported as ${error.code}`)
    }
  }

  #damage(
    random: Random,
    paths: readonly string[],
  ): { readonly isUnusable: boolean; readonly memberId: string } {
    const { world } = this.#simulation
    const machine = world.machine('m1')
    const { disk } = world.startProcess({ name: 'damage', machine }).platform
    const path = pick(random, paths)
    const usedBytes = disk.readFile(path).findLastIndex((byte) => byte !== 0) + 1
    const position = random.int(pick(random, [32, usedBytes, usedBytes]))
    const unusable = ['foreign', 'state ahead', 'other term', 'no WAL'] as const
    const damage = pick(random, [
      'bit-flip',
      'bit-flip',
      'truncation',
      'missing segment',
      pick(random, unusable),
    ] as const)
    const { applied, latest } = this.#model
    world.log('world', 'fault', damage, { path, position })
    if (damage === 'bit-flip') machine.disk.flipBit(path, position)
    if (damage === 'truncation') disk.open(path).truncate(33 + position)
    if (damage === 'missing segment' && path !== paths.at(-1)) disk.remove(path)
    if (damage === 'no WAL') for (const name of disk.list(directory)) disk.remove(`${directory}/${name}`)
    const lastIndex = latest.base.index + latest.entries.length
    if (damage === 'state ahead' || damage === 'no WAL')
      this.#model.applied = { ...applied, index: toLogIndex(lastIndex + 1000) }
    if (damage === 'other term') this.#model.applied = { ...applied, term: toTerm(1000) }
    return {
      isUnusable: unusable.some((each) => each === damage),
      memberId: damage === 'foreign' ? 'another' : id,
    }
  }

  /** The same steps as `openRaftNode`. */
  async #open(memberId: string = id): Promise<void> {
    const simulation = this.#simulation
    const model = this.#model
    const machine = simulation.world.machine('m1')
    const process = simulation.world.startProcess({ name: 'm1', machine })
    const wal = new Wal({
      ...process.platform,
      directory,
      clusterId: 'simulation',
      memberId,
      segmentBytes: 4096,
      onDurable: (sequence) => {
        if (machine.disk.faults.failsSyncs)
          simulation.violate('durability', `write ${sequence} was reported as durable after its sync failed`)
        model.durable(sequence)
      },
      onError: (error) => {
        if (!machine.disk.faults.failsSyncs || this.#hasFailed) simulation.violate('crash', error.message)
        this.#hasFailed = true
      },
    })
    const { recovered } = wal
    const restored = reconcile({
      recovered,
      applied: { ...model.applied, confState: undefined },
      voters: [id],
      directory,
    })
    if (!model.recover(restored))
      simulation.violate(
        'durability',
        `a restart found ${describeLog(restored)} after ${restored.offset.index}; the last write left ${describeLog(model.latest)}`,
      )
    const { index, term } = restored.entries.at(-1) ?? restored.offset
    wal.resetTo({ index, term })
    this.#running = { process, wal }
    this.#install = undefined
    this.#hasFailed = false
    if (recovered) await new Promise<void>((resolve) => wal.confirm(resolve))
    wal.dropRecovered()
  }

  #stop(isPowerCut: boolean): void {
    const { world } = this.#simulation
    const { process } = defined(this.#running, 'an open WAL')
    process.machine.disk.faults.failsSyncs = false
    if (isPowerCut) world.cutPower(process.machine)
    else world.kill(process)
  }

  async #failSync(): Promise<void> {
    this.#simulation.world.machine('m1').disk.faults.failsSyncs = true
    this.#wal.append(this.#model.repeat())
    this.#wal.flush()
    await this.#until('the report of a failed sync', () => this.#hasFailed)
  }

  #release(random: Random): void {
    const model = this.#model
    const later = model.stable.filter(({ index }) => index > model.applied.index)
    if (this.#install || later.length === 0) return
    const { index, term } = pick(random, later)
    model.applied = { index, term }
    this.#releasedIndex = Math.max(this.#releasedIndex, index - random.int(3))
    this.#wal.release(toLogIndex(this.#releasedIndex))
  }

  #releaseAll(): void {
    this.#wal.release(toLogIndex(Number.MAX_SAFE_INTEGER))
    const { length } = this.#wal.segmentPaths()
    if (length > 1)
      this.#simulation.violate('liveness', `${length} segments remain after all entries were released`)
  }

  #read(random: Random): void {
    const kept = this.#model.stable.filter(({ index }) => index > this.#releasedIndex)
    const wanted = kept.slice(random.int(kept.length || 1)).slice(0, 1 + random.int(8))
    const first = wanted[0]
    const last = wanted.at(-1)
    if (!first || !last) return
    const bytesMax = pick(random, [1, 1000, 1 << 20])
    let bytes = 0
    const expected = wanted.filter(({ data }, at) => (bytes += data.length) <= bytesMax || at === 0)
    const found = this.#wal.read(first.index, last.index, bytesMax)
    if (!areSameLogEntries(found, expected))
      this.#simulation.violate(
        'model',
        `a read of entries ${first.index} to ${last.index} within ${bytesMax} bytes returned ${found.length} other entries`,
      )
  }

  /**
   * Performs one step of a snapshot installation, so that a crash can come between any two steps. Sometimes
   * the state machine refuses the snapshot.
   */
  #advanceInstall(random: Random): void {
    const model = this.#model
    const install = this.#install
    if (!install) {
      const { base, entries, hardState } = model.latest
      const position = {
        index: toLogIndex(base.index + entries.length + 1 + random.int(5)),
        term: hardState.term,
      }
      this.#wal.append(model.repeat())
      const started: Install = { position, phase: 'marking' }
      this.#install = started
      this.#wal.mark(position, () => (started.phase = 'marked'))
    } else if (install.phase === 'marked' && random.int(6) > 0) {
      model.installed(install.position)
      install.phase = 'switched'
    } else if (install.phase !== 'marking') {
      if (install.phase === 'switched') this.#wal.resetTo(install.position)
      this.#install = undefined
    }
  }

  #until(what: string, isDone: () => boolean): Promise<void> {
    return this.#simulation.eventually(what, 2000, () => (isDone() ? undefined : 'it is pending'))
  }
}
