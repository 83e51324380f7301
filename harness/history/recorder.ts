/**
 * Records the operations of clients, of the store or of an application. A call is timestamped before it is
 * sent, and a return after it is decoded.
 * Timestamps are unique, so events stay ordered even when virtual time does not advance.
 */
import type { Clock } from '../../lib/platform/clock.ts'
import { StoreError, type StoreErrorCode } from '../../store/client/index.ts'
import {
  type Delivery,
  type KeySelector,
  mayWrite,
  type HistoryOperation,
  type HistoryOutcome,
  type HistoryRequest,
  type WatchRecord,
} from './history.ts'
import type { ModelOperation } from './model-operation.ts'
import type { StoreSession } from './store-session.ts'

/**
 * The errors after which a write's outcome is unknown. For every other error the store guarantees that
 * nothing was written, and the checkers verify that guarantee.
 */
export const uncertain: ReadonlySet<StoreErrorCode> = new Set(['unknown-outcome', 'timeout', 'closed'])
const pending: HistoryOutcome = { type: 'unknown', code: 'pending' }

/** A watch that is being recorded. */
export interface RecordedWatch {
  /** Resolves when it was cancelled, or with the error that ended it. */
  readonly ended: Promise<StoreError | undefined>
  requestProgress(): void
  cancel(): void
}

export class CallRecorder<Input = unknown, Output = unknown> {
  /** The operations of a user's model. One whose outcome is unknown has no return. */
  readonly calls: ModelOperation<Input, Output>[] = []
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #operations: HistoryOperation[] = []
  readonly #watches: WatchRecord[] = []
  #lastMicros = 0
  #revision = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** Operations in flight count as unknown, so the list can be checked at any time. */
  get operations(): readonly HistoryOperation[] {
    return this.#operations
  }

  get watches(): readonly WatchRecord[] {
    return this.#watches
  }

  /** The highest revision in any response. */
  get revision(): number {
    return this.#revision
  }

  /** Records a request as pending. @returns the function that records its outcome */
  begin(client: string, request: HistoryRequest): (outcome: HistoryOutcome) => void {
    const id = this.#operations.length
    const callMs = this.#stamp()
    this.#operations.push({ id, client, callMs, returnMs: callMs, request, outcome: pending })
    return (outcome) => {
      this.#operations[id] = { id, client, callMs, returnMs: this.#stamp(), request, outcome }
    }
  }

  /** Like `begin`, for an operation of a user's model. */
  beginCall(client: string, input: Input, key: string | undefined): (output: Output) => void {
    const call = { client, input, callMs: this.#stamp(), ...(key !== undefined && { key }) }
    const id = this.calls.push(call) - 1
    return (output) => {
      this.calls[id] = { ...call, output, returnMs: this.#stamp() }
    }
  }

  /** Sends and records a request. A store error is returned as an outcome, not thrown. */
  async send(session: StoreSession, request: HistoryRequest, timeoutMs: number): Promise<HistoryOutcome> {
    const finish = this.begin(session.name, request)
    let outcome: HistoryOutcome
    try {
      outcome = await session.send(request, { timeoutMs })
      this.#revision = Math.max(this.#revision, outcome.revision)
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      outcome = {
        type: mayWrite(request) && uncertain.has(error.code) ? 'unknown' : 'failed',
        code: error.code,
      }
    }
    finish(outcome)
    return outcome
  }

  watch(
    session: StoreSession,
    from: { readonly keys: KeySelector; readonly startRevision: number },
    onDelivery?: (delivery: Delivery) => void,
  ): RecordedWatch {
    const watch = session.watch(from.keys, from.startRevision)
    const deliveries: Delivery[] = []
    const record: WatchRecord = { client: session.name, ...from, deliveries }
    const index = this.#watches.push(record) - 1
    const follow = async (): Promise<StoreError | undefined> => {
      try {
        for (let batch = await watch.read(); batch; batch = await watch.read()) {
          const changes = batch.events.map((event) => session.changeOf(event))
          const delivery = { atMs: this.#stamp(), revision: batch.revision, changes }
          deliveries.push(delivery)
          onDelivery?.(delivery)
        }
        return undefined
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        this.#watches[index] = { ...record, error: { code: error.code, atMs: this.#stamp() } }
        return error
      }
    }
    return { ended: follow(), requestProgress: () => watch.requestProgress(), cancel: () => watch.cancel() }
  }

  #stamp(): number {
    this.#lastMicros = Math.max(this.#lastMicros + 1, Math.round(this.#clock.monotonicMs() * 1000))
    return this.#lastMicros / 1000
  }
}
