/** Error handling that several controllers share. */
import { isAlreadyExists, isNamespaceTerminating, isNotFound } from '../../api/meta/status.ts'

/**
 * Throws `error` unless it is undefined. For callers that finish all work before reporting the first error.
 */
export function throwIfFailed(error: unknown): void {
  if (error !== undefined) throw error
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

/** Treats AlreadyExists and a terminating namespace as success. */
export async function createOnce(create: Promise<unknown>): Promise<void> {
  try {
    await ignoreNotFound(create)
  } catch (error) {
    if (!isAlreadyExists(error) && !isNamespaceTerminating(error)) throw error
  }
}
