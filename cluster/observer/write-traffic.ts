/**
 * A continuous write probe with bounded storage. Each write has its own key, and `audit` verifies every
 * acknowledged write repeatedly until its key is deleted.
 */
import type { TrafficReport, Write } from '../../dashboard/index.ts'
import type { Clock } from '../../platform/clock.ts'
import type { StoreClient } from '../../store/client/index.ts'
import { compareWithStored, type WriteRecord } from '../../faults/progress/write-record.ts'
import { encodeKey, numberMax, ScratchKeys, unlessUnavailable } from './scratch-keys.ts'

const writeTimeoutMs = 10_000
/** At this limit, no new write starts. */
const inFlightMax = 250
/** How long a key is kept after its write. */
const keptMs = 5_000
/** Older records are discarded. */
const recordsMax = 10_000

export class WriteTraffic {
  readonly #clock: Clock
  readonly #store: StoreClient
  readonly #keys: ScratchKeys
  /** By sequence, oldest first. */
  readonly #records = new Map<number, WriteRecord>()
  readonly #lost = new Set<number>()
  readonly #duplicated = new Set<number>()
  readonly #ended: Write[] = []
  #nextSequence = 0
  /** The keys of lower sequences may have been deleted. */
  #firstKept = 0
  #inFlight = 0
  #acknowledged = 0
  #awaitingResponseSinceMs: number | undefined
  #auditedMs = 0

  constructor(clock: Clock, store: StoreClient) {
    this.#clock = clock
    this.#store = store
    this.#keys = new ScratchKeys('writes', clock.wallMs())
  }

  /** Every write that was acknowledged before this time has been read back. */
  get auditedMs(): number {
    return this.#auditedMs
  }

  get lost(): number {
    return this.#lost.size
  }

  records(): readonly WriteRecord[] {
    return [...this.#records.values()]
  }

  async write(signal: AbortSignal): Promise<void> {
    if (this.#inFlight >= inFlightMax) return
    const sequence = this.#nextSequence++
    const [atMs, sentMs] = [this.#clock.wallMs(), this.#clock.monotonicMs()]
    const record = { sequence, sentMs, ackedMs: undefined, error: undefined }
    this.#records.set(sequence, record).delete(sequence - recordsMax)
    this.#awaitingResponseSinceMs ??= sentMs
    this.#inFlight += 1
    const put = {
      type: 'put' as const,
      key: encodeKey(this.#keys.keyOf(sequence)),
      value: encodeKey(`${sequence}`),
    }
    const call = this.#store.txn(
      { compare: [], success: [put], failure: [] },
      { timeoutMs: writeTimeoutMs, signal },
    )
    const ok = (await unlessUnavailable(call)) !== undefined
    const endedMs = this.#clock.monotonicMs()
    this.#inFlight -= 1
    this.#records.set(
      sequence,
      ok ? { ...record, ackedMs: endedMs } : { ...record, error: 'not acknowledged' },
    )
    this.#ended.push({ atMs, latencyMs: Math.round((endedMs - sentMs) * 10) / 10, ok })
    if (!ok) return
    this.#acknowledged += 1
    this.#awaitingResponseSinceMs = undefined
  }

  /** Must not be called concurrently. */
  async audit(signal: AbortSignal): Promise<void> {
    const startMs = this.#clock.monotonicMs()
    // Captured before the read, which need not include writes acknowledged later.
    const records = this.records().filter(({ sequence }) => sequence >= this.#firstKept)
    const nextSequence = this.#nextSequence
    if (records.length === 0) return
    const [key, rangeEnd] = [
      encodeKey(this.#keys.keyOf(this.#firstKept)),
      encodeKey(this.#keys.keyOf(nextSequence)),
    ]
    const response = await unlessUnavailable(
      this.#store.range({ key, rangeEnd }, { timeoutMs: 2_000, signal }),
    )
    if (response === undefined) return
    const decoder = new TextDecoder()
    const stored = response.kvs.map(({ value, version }) => ({
      sequence: Number(decoder.decode(value)),
      version,
    }))
    const { lost, duplicated } = compareWithStored(records, stored)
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
    if (this.#nextSequence > 0) await this.#keys.sweep(this.#store, numberMax)
  }
}
