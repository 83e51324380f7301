/** Maps any error to a metav1.Status with Kubernetes' code, reason and headers. */
import {
  AdmissionFailed,
  admissionFailureHeader,
} from '../../lib/api/admissionregistration/admission-failure.ts'
import { leases } from '../../lib/api/coordination/lease.ts'
import {
  ApiError,
  conflict,
  internalError,
  serviceUnavailable,
  timeout,
  tooManyRequests,
} from '../../lib/api/meta/status.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { TaskGroupClosed } from '../../lib/platform/async/tasks.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import { StoreError } from '../../store/client/store-client.ts'
import { TermEnded } from '../leadership/term-guard.ts'
import { OutcomeUnknown } from '../storage/object-storage.ts'
import { CelOverloaded } from './cel-history.ts'

const retrySeconds = 1

/** Converts to an API error. `isBug` marks errors that must be logged. */
export function toApiError(error: unknown): { readonly error: ApiError; readonly isBug: boolean } {
  if (error instanceof ApiError) return { error, isBug: false }
  if (error instanceof StoreError) return { error: fromStoreError(error), isBug: error.code === 'corrupt' }
  if (error instanceof OutcomeUnknown) return { error: timeout(error.message), isBug: false }
  if (error instanceof TermEnded)
    return { error: conflict(leases, error.leaseName, error.message), isBug: false }
  if (error instanceof DeadlineExceeded) return { error: timeout(error.message), isBug: false }
  if (error instanceof CelOverloaded)
    return { error: tooManyRequests(retrySeconds, error.message), isBug: false }
  if (error instanceof TaskGroupClosed)
    return { error: serviceUnavailable('the apiserver is shutting down', retrySeconds), isBug: false }
  return { error: internalError(messageOf(error)), isBug: true }
}

/** Status bodies are always JSON, regardless of the Accept header. */
export function errorResponse(error: ApiError, headers: HttpResponse['headers'] = {}): HttpResponse {
  const retryAfter = error.status.details?.retryAfterSeconds
  return {
    status: error.code,
    headers: {
      ...headers,
      'content-type': 'application/json',
      ...(retryAfter === undefined ? {} : { 'retry-after': String(retryAfter) }),
      ...(error instanceof AdmissionFailed && { [admissionFailureHeader]: JSON.stringify(error.failure) }),
    },
    body: `${JSON.stringify(error.status)}\n`,
  }
}

function fromStoreError(error: StoreError): ApiError {
  switch (error.code) {
    case 'no-leader':
    case 'leader-changed':
      // No Retry-After: the store client has already waited for a leader, and kubectl would retry ten times.
      return serviceUnavailable(`the store has no quorum, nothing was written, try again: ${error.message}`)
    case 'too-many-requests':
    case 'closed':
    case 'no-space':
    case 'unavailable':
      return serviceUnavailable(`the store refused, nothing was written: ${error.message}`, retrySeconds)
    case 'timeout':
    case 'unknown-outcome':
      return timeout(`the store did not respond in time: ${error.message}`)
    case 'compacted':
    case 'future-revision':
      return new ApiError({
        kind: 'Status',
        apiVersion: 'v1',
        metadata: {},
        status: 'Failure',
        code: 410,
        reason: 'Expired',
        message: `The resourceVersion for the provided list is too old: ${error.message}`,
      })
    case 'request-too-large':
      return new ApiError({
        kind: 'Status',
        apiVersion: 'v1',
        metadata: {},
        status: 'Failure',
        code: 413,
        reason: 'RequestEntityTooLarge',
        message: `the object is too large for the store: ${error.message}`,
      })
    default:
      // A bug, corrupt data, or a store that rejects the apiserver's credentials.
      return internalError(`store: ${error.message}`)
  }
}
