/**
 * Finds acknowledged writes that the last read lacks, as Jepsen's set checker does. Each write adds a key of
 * its own, so no order has to be searched, and a write with an unknown outcome is right either way.
 */
import { isOk, mayWrite, type OkOperation, type HistoryOperation } from '../history/history.ts'
import { type Verdict, verdictOf } from './verdict.ts'

/** The violation lists every lost write, and then the read. */
export function checkLostWrites(operations: readonly HistoryOperation[]): Verdict {
  const completed = operations.filter(isOk)
  const writes = completed.filter(({ request }) => mayWrite(request))
  const read = completed.findLast(({ request }) => !mayWrite(request))
  if (writes.length === 0) return verdictOf([], ['no write was acknowledged'])
  if (read === undefined) return verdictOf([], ['no read succeeded'])
  const found = new Set(read.outcome.results.flat().map(({ key }) => key))
  const absent = writes.filter(({ request }) => request.success.some(({ key }) => !found.has(key)))
  const isBeforeRead = ({ id, returnMs }: OkOperation) => id < read.id && returnMs <= read.callMs
  const lost = absent.filter(isBeforeRead)
  const late = absent.length - lost.length
  const inconclusiveReasons =
    late > 0 ? [`${late} writes were acknowledged after the last read had begun`] : []
  const violations = lost.slice(0, 1).map(({ returnMs }) => ({
    checker: 'lost-writes',
    message: `${lost.length} of ${writes.length} acknowledged writes are missing from the last read`,
    atMs: returnMs,
    operations: [...lost, read].map(({ id }) => id),
  }))
  return verdictOf(violations, inconclusiveReasons)
}
