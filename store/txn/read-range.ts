/** Reads a range from the key space, with etcd's revision checks, sorting and filters (apply.go `Range`). */
import { unreachable } from '../../platform/assert.ts'
import type { RangeSort } from '../client/store-client.ts'
import { Refusal } from '../errors.ts'
import { toKeyRange } from '../mvcc/key.ts'
import type { Mvcc, RangeQuery, RangeResult } from '../mvcc/mvcc.ts'
import { recordFields, recordValue, withoutValue } from '../mvcc/record.ts'
import { isSortedOrFiltered, type PagedRange } from './txn-codec.ts'

/** @throws Refusal `compacted`, `future-revision` */
export function checkRevision(mvcc: Mvcc, revision: number): void {
  if (revision > mvcc.revision) {
    throw new Refusal(
      'future-revision',
      `revision ${revision} is in the future; the current revision is ${mvcc.revision}`,
    )
  }
  if (revision > 0 && revision < mvcc.compactRevision) {
    throw new Refusal(
      'compacted',
      `revision ${revision} was compacted; history starts at ${mvcc.compactRevision}`,
      { revision: mvcc.compactRevision },
    )
  }
}

/**
 * The caller must have checked the revision. `bytesMax` limits the page size, except for sorted or filtered
 * ranges, which are never paginated.
 */
export function readRange(mvcc: Mvcc, request: PagedRange, bytesMax?: number): RangeResult {
  if (!isSortedOrFiltered(request)) return mvcc.range(toQuery(request, bytesMax))
  const all = mvcc.range({ ...toQuery(request), limit: 0, isKeysOnly: false })
  return arrangeRange(request, all)
}

/** Applies filters, sorting and the limit to a complete range, without modifying `all`. */
export function arrangeRange(request: PagedRange, all: RangeResult): RangeResult {
  const found = all.records.filter((record) => isWithin(request, record))
  if (request.sort) sortRecords(found, request.sort)
  const limit = request.limit ?? 0
  const more = limit > 0 && found.length > limit
  const page = more ? found.slice(0, limit) : found
  return { records: request.keysOnly ? page.map(withoutValue) : page, more, count: all.count }
}

function toQuery(request: PagedRange, bytesMax?: number): RangeQuery {
  return {
    range: toKeyRange(request.key, request.rangeEnd),
    limit: request.limit ?? 0,
    revision: request.revision ?? 0,
    isKeysOnly: request.keysOnly ?? false,
    isCountOnly: request.countOnly ?? false,
    skipsCount: request.skipsCount ?? false,
    ...(bytesMax === undefined ? {} : { bytesMax }),
  }
}

function isWithin(request: PagedRange, record: Uint8Array): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  const { modRevision, createRevision } = recordFields(record)
  return (
    modRevision >= (minModRevision || 0) &&
    modRevision <= (maxModRevision || Number.MAX_SAFE_INTEGER) &&
    createRevision >= (minCreateRevision || 0) &&
    createRevision <= (maxCreateRevision || Number.MAX_SAFE_INTEGER)
  )
}

/** `records` must be in key order. The sort is stable, so ties stay in that order. */
function sortRecords(records: Uint8Array[], { order, target }: RangeSort): void {
  const sign = order === 'ascend' ? 1 : -1
  if (target === 'key') {
    if (sign < 0) records.reverse()
    return
  }
  if (target === 'value') {
    records.sort((a, b) => sign * Buffer.compare(recordValue(a), recordValue(b)))
    return
  }
  // Each number is read once, not at each comparison.
  const numbered = records.map((record) => ({ record, number: numberOf(record, target) }))
  numbered.sort((a, b) => sign * (a.number - b.number))
  numbered.forEach(({ record }, i) => {
    records[i] = record
  })
}

function numberOf(record: Uint8Array, target: Exclude<RangeSort['target'], 'key' | 'value'>): number {
  const fields = recordFields(record)
  switch (target) {
    case 'version':
      return fields.version
    case 'create':
      return fields.createRevision
    case 'mod':
      return fields.modRevision
    default:
      return unreachable(target)
  }
}
