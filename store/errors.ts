/**
 * The store's errors, classified by whether every member would get the same error when applying the same
 * entry to the same state.
 *
 * - A `StoreRefusal` is deterministic. The entry counts as applied and the proposer receives the error code.
 * - A `BackendError` is a local storage failure. The member halts rather than diverge.
 */
import { StoreError, type StoreErrorCode } from './client/store-client.ts'

/** A deterministic rejection of a command. */
export class StoreRefusal extends StoreError {
  constructor(code: StoreErrorCode, message: string, options?: { revision?: number }) {
    super(code, message, options)
    this.name = 'Refusal'
  }
}

/** A local storage failure, such as corrupt data or an I/O error. */
export class BackendError extends Error {
  readonly code: 'corrupt' | 'io' | 'no-space' | 'locked' | 'unavailable'
  constructor(code: BackendError['code'], message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.name = 'BackendError'
    this.code = code
  }
}
