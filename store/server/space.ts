/**
 * Decides whether there is space for a put. The quota counts record bytes, not file sizes, so compacted
 * records stop counting before LevelDB reclaims their space. Deletes, compaction and internal commands are
 * still allowed over the quota, using the backend's disk reserve.
 *
 * To avoid flapping, the `nospace` alarm clears only when usage is below 90% of the quota and some space has
 * been freed.
 */
import { StoreError } from '../client/store-client.ts'
import type { StoreMachine } from '../machine/state-machine.ts'
import type { FullDisk } from './full-disk.ts'

/** The fraction of the quota below which the alarm clears. */
const recoveredShare = 0.9
/** The size charged per put in addition to its key and value. */
const putOverheadBytes = 256

export interface SpaceLimits {
  /** Puts are rejected while more than this is waiting to be written to LevelDB. */
  readonly backendBytesMax: number
  /** Zero or negative disables the quota. */
  readonly quotaBytes: number
}

export class StorageQuota {
  readonly #machine: Pick<StoreMachine, 'state' | 'backend'>
  readonly #limits: SpaceLimits
  readonly #memberName: string
  readonly #disk: Pick<FullDisk, 'hasQuorumOfOthers'>
  /** The store's size when a put was rejected. The alarm stays until the size drops below it. */
  #refusedAtBytes: number | undefined

  constructor(
    machine: Pick<StoreMachine, 'state' | 'backend'>,
    limits: SpaceLimits,
    memberName: string,
    disk: Pick<FullDisk, 'hasQuorumOfOthers'>,
  ) {
    this.#disk = disk
    this.#machine = machine
    this.#limits = limits
    this.#memberName = memberName
  }

  get #sizeBytes(): number {
    return this.#machine.state.mvcc.sizeBytes
  }

  /** Checks that a request of `putBytes` fits. @throws StoreError `no-space`, `too-many-requests` */
  check(putBytes: number): void {
    const { isFull, pendingBytes } = this.#machine.backend.status()
    if (!this.#disk.hasQuorumOfOthers && pendingBytes > this.#limits.backendBytesMax) {
      throw new StoreError(
        'too-many-requests',
        `the disk of member ${this.#memberName} is behind by ${pendingBytes} bytes; try again later`,
      )
    }
    if (isFull && !this.#disk.hasQuorumOfOthers) {
      throw new StoreError(
        'no-space',
        `the disk of member ${this.#memberName} is full: writes are rejected, but reads still work`,
      )
    }
    const { quotaBytes } = this.#limits
    if (quotaBytes <= 0 || this.#sizeBytes + putOverheadBytes + putBytes < quotaBytes) return
    this.#refusedAtBytes = this.#sizeBytes
    throw new StoreError(
      'no-space',
      `the store holds ${this.#sizeBytes} bytes and its quota is ${quotaBytes}: delete keys and compact, or raise --quota-backend-bytes`,
    )
  }

  /** Call when the alarm has been cleared. */
  forgetRefusal(): void {
    this.#refusedAtBytes = undefined
  }

  /** Whether even the smallest put would be rejected. */
  get isExhausted(): boolean {
    const { quotaBytes } = this.#limits
    return (quotaBytes > 0 && this.#sizeBytes >= quotaBytes) || this.#disk.hasQuorumOfOthers === false
  }

  /** Whether the alarm can be cleared. */
  get hasRecovered(): boolean {
    return this.#isBelow && (!this.#machine.backend.status().isFull || this.#disk.hasQuorumOfOthers === true)
  }

  get #isBelow(): boolean {
    const { quotaBytes } = this.#limits
    const markBytes = Math.min(quotaBytes * recoveredShare, this.#refusedAtBytes ?? quotaBytes)
    return quotaBytes <= 0 || this.#sizeBytes < markBytes
  }
}
