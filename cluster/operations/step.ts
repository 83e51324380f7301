/** What a plan returns: a step to perform, or something to wait for. */
import type { Fix } from '../../lib/component/cli-error.ts'
import type { JournalProgress } from '../state/directory/journal.ts'

export interface OperationStep {
  readonly kind: string
  /** Unique in its operation, and starts with a verb: `promote m4`. */
  readonly name: string
  /** The step changes nothing that `undo` cannot put back. */
  readonly isPreparation?: boolean
  /** How long the step is retried, unless the user has set a timeout. */
  readonly timeoutMs?: number
}

export interface Wait extends OperationStep {
  readonly kind: 'wait'
  readonly found?: string | undefined
  readonly fixes?: readonly Fix[] | undefined
}

export const defaultStepTimeoutMs = 60_000
/** For a transfer of the whole store, or another machine's operation. */
export const longStepTimeoutMs = 10 * 60_000

export function waitFor(what: string, details: Omit<Wait, 'kind' | 'name'> = {}): Wait {
  return { kind: 'wait', name: `wait for ${what}`, ...details }
}

/**
 * Returns the step unless the journal records it as done. Use it for a step whose effect cannot be observed.
 */
export function once<S extends OperationStep>({ completed }: JournalProgress, step: S): S | undefined {
  return completed.includes(step.name) ? undefined : step
}
