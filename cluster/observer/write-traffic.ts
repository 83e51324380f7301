/**
 * A continuous write probe with bounded storage. Each write has its own key, and `audit` verifies every
 * acknowledged write repeatedly until its key is deleted.
 */
import type { TrafficReport, WriteSample } from '../dashboard/index.ts'
import { WriteProbe } from '../../lib/faults/progress/write-probe.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { compareWithStored, type WriteRecord } from '../../lib/faults/progress/write-record.ts'
import { putSequence, storedWritesOf } from '../state/store/sequence-writes.ts'
import { encodeKey, numberMax, ScratchKeys, unlessUnavailable } from './scratch-keys.ts'

const writeTimeoutMs = 10_000
const limits = { inFlightMax: 250, backoffAfter: 250 }
/** How long a key is kept after its write. */
const keptMs = 5_000

export class WriteTraffic {
  readonly #clock: Clock
  readonly #store: StoreClient
  readonly #keys: ScratchKeys
  readonly #probe: WriteProbe
  readonly #lost = new Set<number>()
  readonly #duplicated = new Set<number>()
  readonly #ended: WriteSample[] = []
  /** The keys of lower sequences may have been deleted. */
  #firstKept = 0
  #acknowledged = 0
  #awaitingResponseSinceMs: number | undefined
  #auditedMs = 0

  constructor(clock: Clock, store: StoreClient) {
    this.#clock = clock
    this.#store = store
    this.#keys = new ScratchKeys('writes', clock.wallMs())
    this.#probe = new WriteProbe(clock, limits, (sequence, signal) =>
      putSequence(store, this.#keys.keyOf(sequence), sequence, { timeoutMs: writeTimeoutMs, signal }),
    )
  }

  /** Every write that was acknowledged before this time has been read back. */
  get auditedMs(): number {
    return this.#auditedMs
  }

  get lost(): number {
    return this.#lost.size
  }

  records(): readonly WriteRecord[] {
    return this.#probe.records()
  }

  async write(signal: AbortSignal): Promise<void> {
    const atMs = this.#clock.wallMs()
    this.#awaitingResponseSinceMs ??= this.#clock.monotonicMs()
    const record = await this.#probe.writeOnce(signal)
    if (record === undefined) return
    const ok = record.error === undefined
    this.#ended.push({
      atMs,
      latencyMs: Math.round((this.#clock.monotonicMs() - record.sentMs) * 10) / 10,
      ok,
    })
    if (!ok) return
    this.#acknowledged += 1
    this.#awaitingResponseSinceMs = undefined
  }

  /** Must not be called concurrently. */
  async audit(signal: AbortSignal): Promise<void> {
    const startMs = this.#clock.monotonicMs()
    // The records are taken before the read, because the read may miss writes that are acknowledged later.
    const records = this.records().filter(({ sequence }) => sequence >= this.#firstKept)
    if (records.length === 0) return
    const nextSequence = (records.at(-1)?.sequence ?? 0) + 1
    const key = encodeKey(this.#keys.keyOf(this.#firstKept))
    const rangeEnd = encodeKey(this.#keys.keyOf(nextSequence))
    const response = await unlessUnavailable(
      this.#store.range({ key, rangeEnd }, { timeoutMs: 2_000, signal }),
    )
    if (response === undefined) return
    const { lost, duplicated } = compareWithStored(records, storedWritesOf(response))
    for (const sequence of lost) this.#lost.add(sequence)
    for (const sequence of duplicated) this.#duplicated.add(sequence)
    this.#auditedMs = startMs
    const isKept = ({ ackedMs = startMs, error }: WriteRecord) =>
      error === undefined && startMs - ackedMs < keptMs
    this.#firstKept = records.find(isKept)?.sequence ?? nextSequence
    await this.#keys.sweep(this.#store, this.#firstKept, signal)
  }

  /** The totals, and the writes that have ended since the last call. */
  takeReport(isOn: boolean): TrafficReport {
    if (!isOn) this.#awaitingResponseSinceMs = undefined
    const nowMs = this.#clock.monotonicMs()
    return {
      isOn,
      acknowledged: this.#acknowledged,
      lost: this.#lost.size,
      duplicated: this.#duplicated.size,
      stalledMs: Math.round(nowMs - (this.#awaitingResponseSinceMs ?? nowMs)),
      writes: this.#ended.splice(0),
    }
  }

  async cleanUp(): Promise<void> {
    if (this.records().length > 0) await this.#keys.sweep(this.#store, numberMax)
  }
}
