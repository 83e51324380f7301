/**
 * Limits the number and combined rate of a leader's snapshot streams. `snapshot-outgoing.ts` implements a
 * single stream.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { FrameConnection } from '../../lib/platform/network.ts'
import type { Random } from '../../lib/platform/random.ts'
import { uuid } from '../../lib/platform/random.ts'
import type { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { tunable } from '../../lib/platform/instrumentation/tunable.ts'
import type { SnapshotReader } from '../state-machine.ts'
import type { ConfState, LogIndex, MemberId, Term } from '../types.ts'
import { toLogIndex } from '../types.ts'
import { OutgoingSnapshot } from './snapshot-outgoing.ts'

/** More concurrent streams would only compete for the same disk and network. */
const streamsMax = tunable('snapshot streams', 2, [1])
/** A chunk may be sent this early. Shorter waits are not worth a timer. */
const paceSlackMs = 5

export interface SnapshotSenderOptions {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly tasks: TaskGroup
  readonly chunkBytes: number
  /** Rate limit shared by all streams. */
  readonly bytesPerSecond: number
  readonly dial: (to: MemberId, signal: AbortSignal) => Promise<FrameConnection>
  /** Called asynchronously when a stream ends. */
  readonly onEnd: (to: MemberId, isOk: boolean) => void
}

export class SnapshotSender {
  readonly #options: SnapshotSenderOptions
  readonly #streams = new Map<MemberId, LogIndex>()
  /** When the next chunk may be sent. */
  #dueMs = 0

  constructor(options: SnapshotSenderOptions) {
    this.#options = options
  }

  /** Whether a new stream to `to` may start. */
  mayBegin(to: MemberId): boolean {
    return this.#streams.size < streamsMax() && !this.#streams.has(to)
  }

  /** The index of the oldest snapshot being sent. Its receiver will need the log entries after it. */
  oldestIndex(): LogIndex {
    return toLogIndex(Math.min(Number.MAX_SAFE_INTEGER, ...this.#streams.values()))
  }

  /** Streams `reader` to `to` and closes it. */
  begin(stream: {
    readonly to: MemberId
    readonly term: Term
    readonly confState: ConfState
    readonly reader: SnapshotReader
  }): void {
    const { to, term, confState, reader } = stream
    const { clock, random, tasks, log, chunkBytes, dial, onEnd } = this.#options
    const { index, term: entryTerm } = reader.meta
    this.#streams.set(to, index)
    const outgoing = new OutgoingSnapshot({
      clock,
      log,
      chunkBytes,
      reader,
      begin: {
        type: 'begin',
        id: uuid(random),
        senderTerm: term,
        meta: { index, term: entryTerm, confState },
      },
      dial: (signal) => dial(to, signal),
      pace: (sizeBytes, signal) => this.#pace(sizeBytes, signal),
    })
    tasks.run(`snapshot to ${to}`, async (signal) => {
      let isOk = false
      try {
        await outgoing.deliver(signal)
        isOk = true
        log.info('snapshot installed by peer', { peer: to, index, bytes: outgoing.sentBytes })
      } catch (error) {
        if (!signal.aborted) log.warn('failed to send snapshot', { peer: to, error: messageOf(error) })
      } finally {
        reader.close()
        this.#streams.delete(to)
      }
      onEnd(to, isOk)
    })
  }

  /** Resolves when the rate limit allows sending `sizeBytes`. */
  async #pace(sizeBytes: number, signal: AbortSignal): Promise<void> {
    const { clock, bytesPerSecond } = this.#options
    const nowMs = clock.monotonicMs()
    const dueMs = Math.max(this.#dueMs, nowMs)
    this.#dueMs = dueMs + (sizeBytes * 1000) / bytesPerSecond
    if (dueMs - nowMs > paceSlackMs) await sleep(clock, dueMs - nowMs, signal)
  }
}
