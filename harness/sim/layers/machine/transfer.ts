/** Copies a snapshot between two replicas in steps, so that both keep working in between. */
import { pick, type Random } from '../../../../lib/platform/random.ts'
import { type SnapshotReader, type SnapshotWriter, toTerm } from '../../../../raft/index.ts'
import type { StoreMachine } from '../../../../store/machine/state-machine.ts'
import type { Simulation } from '../../run/simulation.ts'
import type { MachineReplica } from './replica.ts'

const damages = ['flipped bit', 'missing chunk', 'truncation', 'wrong term', 'abort'] as const

export class SnapshotTransfer {
  readonly #simulation: Simulation
  readonly #from: MachineReplica
  readonly #to: MachineReplica
  /** The state machines of both replicas when the transfer began. A restart of either ends the transfer. */
  readonly #machines: readonly StoreMachine[]
  readonly #reader: SnapshotReader
  readonly #writer: SnapshotWriter
  readonly #damage: (typeof damages)[number] | undefined
  #isDamaged: boolean

  constructor(
    simulation: Simulation,
    { from, to }: { from: MachineReplica; to: MachineReplica },
    random: Random,
  ) {
    this.#simulation = simulation
    this.#from = from
    this.#to = to
    this.#machines = [from.machine, to.machine]
    this.#damage = random.int(4) === 0 ? pick(random, damages) : undefined
    this.#isDamaged = this.#damage === 'wrong term'
    this.#reader = from.machine.openSnapshot()
    const { meta } = this.#reader
    this.#writer = to.machine.beginInstall({ ...meta, term: toTerm(meta.term + Number(this.#isDamaged)) })
  }

  /** Copies some chunks. Returns false once the transfer is over. */
  step(random: Random, hasDiskFailed: () => boolean): boolean {
    if (this.#to.machine !== this.#machines[1]) return this.#end()
    const isObsolete = this.#to.machine.state.index >= this.#reader.meta.index
    if (this.#from.machine !== this.#machines[0] || isObsolete) return this.#abort()
    for (let left = pick(random, [1, 3, 1000, 1000]); left > 0; left -= 1) {
      const chunk = this.#reader.read(pick(random, [1, 300, 1 << 16]))?.slice()
      if (!chunk) return this.#finish(hasDiskFailed)
      const damage = !this.#isDamaged && chunk.length > 0 && random.int(2) === 0 ? this.#damage : undefined
      this.#isDamaged ||= damage !== undefined
      if (damage === 'abort') return this.#abort()
      if (damage === 'truncation') return this.#finish(hasDiskFailed)
      const at = random.int(chunk.length || 1)
      if (damage === 'flipped bit') chunk[at] = (chunk[at] ?? 0) ^ (1 << random.int(8))
      if (damage !== 'missing chunk') this.#writer.write(chunk)
    }
    return true
  }

  #finish(hasDiskFailed: () => boolean): false {
    const to = this.#to
    const { index } = to.machine.state
    to.isInstalling = true
    this.#writer.finish((error) => {
      const problem = this.#findProblem(error, hasDiskFailed(), index)
      if (problem) this.#simulation.violate('snapshots', `${to.name} ${problem}`)
      to.isInstalling = false
      to.checkState()
    })
    return this.#end()
  }

  #findProblem(error: Error | undefined, hasDiskFailed: boolean, indexBefore: number): string | undefined {
    const { machine, isInstalling } = this.#to
    if (!isInstalling) return 'reported the end of an install twice'
    if (!error && this.#isDamaged) return `installed a snapshot with a ${this.#damage}`
    if (error && !this.#isDamaged && !hasDiskFailed && !machine.isClosed)
      return `refused an intact snapshot: ${error.message}`
    const expected = error ? indexBefore : this.#reader.meta.index
    if (machine.state.index !== expected)
      return `is at entry ${machine.state.index} instead of ${expected} after an install`
    return error || machine.durableIndex() === expected ? undefined : 'has not made its snapshot durable'
  }

  #abort(): false {
    this.#writer.abort()
    return this.#end()
  }

  #end(): false {
    this.#reader.close()
    return false
  }
}
