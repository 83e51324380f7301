/** A WAL on a simulated disk, and entry builders. */
import { crc32c } from '../../lib/platform/encoding/crc32c.ts'
import type { Disk } from '../../lib/platform/disk.ts'
import { type SimMachine, type SimProcess, SimWorld } from '../../lib/platform/sim/index.ts'
import type { Entry, HardState } from '../types.ts'
import { toLogIndex, toMemberId, toTerm } from '../types.ts'
import type { RecoveredWal } from './recovery.ts'
import { Wal } from './wal.ts'

export const walDirectory = '/data/wal'
export const owner = crc32c(new TextEncoder().encode('c0ffee/0000000000000001'))

export function entry(index: number, term: number, text = `entry ${index} of term ${term}`): Entry {
  return {
    index: toLogIndex(index),
    term: toTerm(term),
    kind: 'normal',
    data: new TextEncoder().encode(text),
  }
}

export function hard(term: number, vote?: string): HardState {
  return {
    term: toTerm(term),
    vote: vote === undefined ? undefined : toMemberId(vote),
    commitIndex: toLogIndex(0),
  }
}

/** A simulated WAL and the caller's view of it. */
export class WalFixture {
  readonly world: SimWorld
  readonly machine: SimMachine
  readonly segmentBytes: number
  wal: Wal
  disk: Disk
  process: SimProcess
  durable = 0
  error: Error | undefined
  #sequence = 0

  constructor(seed: bigint, segmentBytes = 4096) {
    this.world = new SimWorld(seed)
    this.machine = this.world.machine('m1')
    this.segmentBytes = segmentBytes
    const opened = this.#open()
    this.wal = opened.wal
    this.disk = opened.disk
    this.process = opened.process
  }

  #open(): { wal: Wal; disk: Disk; process: SimProcess } {
    const process = this.world.startProcess({ name: 'm1', machine: this.machine })
    const { disk, clock, random } = process.platform
    const wal = new Wal({
      disk,
      clock,
      random,
      directory: walDirectory,
      clusterId: 'c0ffee',
      memberId: '0000000000000001',
      segmentBytes: this.segmentBytes,
      onDurable: (sequence) => {
        this.durable = sequence
      },
      onError: (error) => {
        this.error = error
      },
    })
    return { wal, disk, process }
  }

  /** Appends one write and returns its sequence number. */
  append(entries: readonly Entry[], prevTerm = 0, hardState?: HardState): number {
    this.#sequence += 1
    this.wal.append({ sequence: this.#sequence, hardState, prevTerm: toTerm(prevTerm), entries })
    return this.#sequence
  }

  async settle(): Promise<void> {
    this.wal.flush()
    const target = this.#sequence
    await this.world.runUntil(() => this.durable >= target || this.error !== undefined, 1000, 1)
  }

  powerCycle(): void {
    this.world.cutPower(this.machine)
    this.#reopen()
  }

  /** Kills and restarts the process, keeping the page cache. */
  async kill(): Promise<void> {
    this.world.kill(this.process)
    this.#reopen()
    let isConfirmed = this.wal.recovered === undefined
    if (!isConfirmed)
      this.wal.confirm(() => {
        isConfirmed = true
      })
    await this.world.runUntil(() => isConfirmed, 1000, 1)
  }

  #reopen(): void {
    this.#sequence = 0
    this.durable = 0
    const opened = this.#open()
    this.wal = opened.wal
    this.disk = opened.disk
    this.process = opened.process
  }

  /** Closes the WAL cleanly and reopens it. */
  restart(): void {
    void this.wal.close()
    this.powerCycle()
  }
}

export function recoveredIndexesOf(recovered: RecoveredWal | undefined): readonly number[] {
  return recovered ? recovered.entries.map(({ index }) => index) : []
}
