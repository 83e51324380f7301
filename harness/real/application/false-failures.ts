/** Corrects the history for clients that report a failure although their write has taken effect. */
import { isOk, type HistoryOperation } from '../../history/history.ts'

export function operationKeyOf({ request }: HistoryOperation): string | undefined {
  return 'success' in request ? request.success[0]?.key : undefined
}

/**
 * In a history, a failed write has no effect, but a client that returns `false` may have stored its value.
 * Such a write becomes one with an unknown outcome if a read has found its value.
 */
export function withoutFalseFailures(operations: readonly HistoryOperation[]): readonly HistoryOperation[] {
  const found = new Set<unknown>(
    operations.filter(isOk).flatMap(({ outcome }) => outcome.results.flat().map(({ key }) => key)),
  )
  return operations.map((one) =>
    one.outcome.type === 'failed' && found.has(operationKeyOf(one))
      ? { ...one, outcome: { ...one.outcome, type: 'unknown' } }
      : one,
  )
}
