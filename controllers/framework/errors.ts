/** Error handling that several controllers share. */
import {
  ApiError,
  isAlreadyExists,
  isConflict,
  isNamespaceTerminating,
  isNotFound,
} from '../../lib/api/meta/status.ts'

/**
 * Throws `error` unless it is undefined. For callers that finish all work before reporting the first error.
 */
export function throwIfFailed(error: unknown): void {
  if (error !== undefined) throw error
}

/**
 * Whether a 404 says that an object does not exist. A 404 that names no object means only that the path is
 * not served, as after a CRD has dropped a version.
 */
export function isObjectNotFound(error: unknown): boolean {
  return error instanceof ApiError && isNotFound(error) && Boolean(error.status.details?.name)
}

/** Treats NotFound as success. */
export async function ignoreNotFound<T>(work: Promise<T>): Promise<T | undefined> {
  try {
    return await work
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}

/**
 * Returns false if the write failed because the object has changed or been deleted since it was read, so that
 * the reconcile can go on with other objects. A reconcile that writes only one object needs no such wrapper,
 * because a conflict queues its key again.
 */
export async function unlessChanged(write: Promise<unknown>): Promise<boolean> {
  try {
    await write
    return true
  } catch (error) {
    if (isNotFound(error) || isConflict(error)) return false
    throw error
  }
}

/** Treats AlreadyExists and a terminating namespace as success. */
export async function ensureCreated(create: Promise<unknown>): Promise<void> {
  try {
    await ignoreNotFound(create)
  } catch (error) {
    if (!isAlreadyExists(error) && !isNamespaceTerminating(error)) throw error
  }
}

/** Whether authorization, admission or validation rejected a write, as opposed to a race or an outage. */
export function isRejectedWrite(error: unknown): boolean {
  return error instanceof ApiError && [400, 403, 422].includes(error.code)
}

/**
 * Returns the error of a rejected write instead of throwing it, so that the caller can go on with independent
 * writes. Other errors are thrown.
 */
export async function catchRejection(write: Promise<unknown>): Promise<unknown> {
  try {
    await write
    return undefined
  } catch (error) {
    if (isRejectedWrite(error)) return error
    throw error
  }
}
