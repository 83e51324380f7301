/**
 * Whether there is room for another put. The quota counts the bytes of records, not of files: what is deleted
 * and compacted counts no more at once, whatever LevelDB has freed. Deletes, compaction and the log's own
 * bookkeeping go on beyond it, in the headroom that the disk keeps (`backend/level`). An alarm that was
 * raised for want of room is taken back by itself below nine tenths of the quota, and not before something
 * was freed: one threshold would make it flap.
 */
import { StoreError } from '../client/store-client.ts'
import type { StoreMachine } from '../machine/state-machine.ts'

/** Share of the quota below which there is room again. */
const recoveredShare = 0.9
/** What a record costs beside key and value. */
const putOverheadBytes = 256

export interface SpaceLimits {
  /** Applied bytes that LevelDB has not taken yet, at most, before puts are refused. */
  readonly backendBytesMax: number
  /** 0 or less: no quota. */
  readonly quotaBytes: number
}

export class Space {
  readonly #machine: Pick<StoreMachine, 'state' | 'backend'>
  readonly #limits: SpaceLimits
  readonly #memberName: string
  /** A put was refused: there is room again once the store holds less than this. */
  #refusedAtBytes: number | undefined

  constructor(machine: Pick<StoreMachine, 'state' | 'backend'>, limits: SpaceLimits, memberName: string) {
    this.#machine = machine
    this.#limits = limits
    this.#memberName = memberName
  }

  get #sizeBytes(): number {
    return this.#machine.state.mvcc.sizeBytes
  }

  /** `putBytes`: of the request that puts. @throws StoreError `no-space`, `too-many-requests` */
  check(putBytes: number): void {
    const { isFull, pendingBytes } = this.#machine.backend.status()
    if (pendingBytes > this.#limits.backendBytesMax) {
      throw new StoreError(
        'too-many-requests',
        `the disk of member ${this.#memberName} is behind by ${pendingBytes} bytes; try again later`,
      )
    }
    if (isFull) {
      throw new StoreError(
        'no-space',
        `the disk of member ${this.#memberName} is full: writes are refused, reads go on`,
      )
    }
    const { quotaBytes } = this.#limits
    if (quotaBytes <= 0 || this.#sizeBytes + putOverheadBytes + putBytes < quotaBytes) return
    this.#refusedAtBytes = this.#sizeBytes
    throw new StoreError(
      'no-space',
      `the store holds ${this.#sizeBytes} bytes, its quota is ${quotaBytes}: delete keys and compact, or raise --quota-backend-bytes`,
    )
  }

  /** The alarm that a refusal raised is over. */
  forgetRefusal(): void {
    this.#refusedAtBytes = undefined
  }

  /** Whether not even the smallest put would fit. */
  get isExhausted(): boolean {
    const { quotaBytes } = this.#limits
    return (quotaBytes > 0 && this.#sizeBytes >= quotaBytes) || this.#machine.backend.status().isFull
  }

  /** Whether an alarm may be taken back. */
  get hasRecovered(): boolean {
    return this.#isBelow && !this.#machine.backend.status().isFull
  }

  get #isBelow(): boolean {
    const { quotaBytes } = this.#limits
    const markBytes = Math.min(quotaBytes * recoveredShare, this.#refusedAtBytes ?? quotaBytes)
    return quotaBytes <= 0 || this.#sizeBytes < markBytes
  }
}
