/** Builds histories without a store. Requests are applied to the model in order, with optional anomalies. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  type KeyChange,
  selectsKey,
  type Delivery,
  type KeyEntry,
  type History,
  type HistoryOperation,
  type HistoryOutcome,
  type HistoryRequest,
  steps,
  type Transaction,
} from '../history/history.ts'
import { allKeys } from '../history/traffic.ts'
import { executeTransaction } from './transaction.ts'

interface Twist {
  /** By default it starts after the previous request has returned. */
  readonly spanMs?: readonly [number, number]
  /** The outcome that the client sees instead of the response. */
  readonly observed?: 'unknown' | 'failed' | undefined
  /** Its changes are not stored. */
  readonly isLost?: boolean
  /** It runs on the state before the last write. */
  readonly isStale?: boolean
  readonly client?: string
}

export const put = (key: string, value: string, lease?: string): Transaction =>
  steps({ type: 'put', key, value, lease })
export const get = (key: string): Transaction => steps({ type: 'get', key })

export class ScriptedHistory {
  revision = 1
  nowMs = 0
  entries: readonly KeyEntry[] = []
  #before: readonly KeyEntry[] = []
  readonly #operations: Omit<HistoryOperation, 'id'>[] = []
  readonly #deliveries: Delivery[] = []

  run(request: Transaction, twist: Twist = {}): this {
    const entries = twist.isStale ? this.#before : this.entries
    const { succeeded, results, changes } = executeTransaction(
      request,
      (keys) => entries.filter(({ key }) => selectsKey(keys, key)),
      this.revision + 1,
    )
    const revision = this.revision + Math.sign(changes.length)
    this.note(
      request,
      twist.observed
        ? { type: twist.observed, code: 'timeout' }
        : { type: 'ok', revision, succeeded, results },
      twist,
    )
    return changes.length === 0 || twist.isLost ? this : this.#commit(changes)
  }

  /** Adds an operation that changes no key. */
  note(request: HistoryRequest, outcome: HistoryOutcome, { spanMs, client = 'c1' }: Twist = {}): this {
    this.nowMs += 10
    const [callMs, returnMs] = spanMs ?? [this.nowMs - 2, this.nowMs + 2]
    this.#operations.push({ client, callMs, returnMs, request, outcome })
    return this
  }

  /** Changes keys without a client request. */
  background(request: Transaction): this {
    this.run(request).#operations.pop()
    return this
  }

  wait(ms: number): this {
    this.nowMs += ms
    return this
  }

  history(): History {
    return {
      operations: this.#operations
        .toSorted((a, b) => a.callMs - b.callMs)
        .map((operation, id) => ({ id, ...operation })),
      watches: [
        {
          client: 'witness',
          keys: allKeys,
          startRevision: 2,
          deliveries: [
            ...this.#deliveries,
            { atMs: this.nowMs + 5, revision: this.revision + 1, changes: [] },
          ],
        },
      ],
      startRevision: 1,
      isShared: this.revision > this.#deliveries.length + 1,
      stalls: [],
    }
  }

  #commit(changes: readonly KeyChange[]): this {
    this.revision += 1
    this.#before = this.entries
    const kept = this.entries.filter((entry) => !changes.some(({ key }) => key === entry.key))
    this.entries = [...kept, ...changes.map(({ entry }) => entry).filter(isDefined)].sort((a, b) =>
      a.key < b.key ? -1 : 1,
    )
    this.#deliveries.push({ atMs: this.nowMs + 1, revision: this.revision, changes })
    return this
  }
}
