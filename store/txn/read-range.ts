/** Reads a range from the key space, with etcd's revision checks, sorting and filters (apply.go `Range`). */
import {
  complete,
  itemBytes,
  Slice,
  sliceBytes,
  type Sliced,
  sortInSlices,
} from '../../lib/platform/async/slices.ts'
import type { RangeSort } from '../client/store-client.ts'
import { StoreRefusal } from '../errors.ts'
import { fromKeyText, toKeyRange } from '../mvcc/key.ts'
import type { Mvcc, RangeQuery, RangeResult } from '../mvcc/mvcc.ts'
import {
  type RecordFields,
  recordFields,
  recordKey,
  recordKeyText,
  recordValue,
  withoutValue,
} from '../mvcc/record.ts'
import { isSortedOrFiltered, type PagedRange } from './txn-codec.ts'

/** @throws Refusal `compacted`, `future-revision` */
export function checkRevision(mvcc: Mvcc, revision: number): void {
  if (revision > mvcc.revision) {
    throw new StoreRefusal(
      'future-revision',
      `revision ${revision} is in the future; the current revision is ${mvcc.revision}`,
    )
  }
  if (revision > 0 && revision < mvcc.compactRevision) {
    throw new StoreRefusal(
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
  const all = mvcc.range(toQuery(pageRequestOf(request)))
  return complete(arrangeRange(request, all))
}

/** As `readRange`, without a page size. Nothing may change the key space until it ends. */
export function* readWholeRange(mvcc: Mvcc, request: PagedRange, slice: Slice): Sliced<RangeResult> {
  const plain = pageRequestOf(request)
  if (plain !== request && !request.keysOnly && request.sort?.target !== 'value') {
    // The index is enough to sort and filter the keys, so values are read only for the keys that are chosen.
    const chosen = yield* readWholeRange(mvcc, { ...request, keysOnly: true }, slice)
    const records: Uint8Array[] = []
    for (const head of chosen.records) {
      records.push(
        ...readRange(mvcc, { key: recordKey(head), revision: request.revision ?? 0, skipsCount: true })
          .records,
      )
      if (slice.isSpent(records.at(-1)?.length)) yield
    }
    return { ...chosen, records }
  }
  const records: Uint8Array[] = []
  const wanted = plain.limit || Number.POSITIVE_INFINITY
  const read = (from: PagedRange): RangeResult => {
    const limit = Math.min(wanted - records.length, Math.ceil(sliceBytes() / itemBytes))
    return mvcc.range({ ...toQuery(from, sliceBytes()), limit })
  }
  let page = read(plain)
  const { count } = page
  for (;;) {
    for (const record of page.records) {
      records.push(record)
      if (slice.isSpent(record.length)) yield
    }
    const last = records.at(-1)
    if (!page.more || last === undefined || records.length === wanted) break
    page = read({ ...plain, key: fromKeyText(`${recordKeyText(last)}\0`), skipsCount: true })
  }
  const all = { records, count, more: page.more }
  return plain === request ? all : yield* arrangeRange(request, all, slice)
}

/** Returns the request used for each page. Sorting, filtering and the limit apply to the combined result. */
export function pageRequestOf(request: PagedRange): PagedRange {
  if (!isSortedOrFiltered(request)) return request
  const { key, rangeEnd, revision, countOnly, keysOnly, sort } = request
  return {
    key,
    ...(rangeEnd && { rangeEnd }),
    ...(revision && { revision }),
    ...(countOnly && { countOnly }),
    ...(keysOnly && sort?.target !== 'value' && { keysOnly }),
  }
}

/** Applies filters, sorting and the limit to a complete range, without modifying `all`. */
export function* arrangeRange(
  request: PagedRange,
  all: RangeResult,
  slice: Slice = new Slice(),
): Sliced<RangeResult> {
  const { sort, keysOnly, limit = 0 } = request
  let found: Sortable[] = []
  for (const record of all.records) {
    const fields = recordFields(record)
    if (matchesRevisionFilters(request, fields))
      found.push({ record, rank: rankOf(fields, sort, found.length) })
    if (slice.isSpent()) yield
  }
  // The records are in key order, and ties stay in that order.
  if (sort) found = yield* sortInSlices(found, comparerOf(sort), slice)
  const more = limit > 0 && found.length > limit
  const records: Uint8Array[] = []
  for (const { record } of more ? found.slice(0, limit) : found) {
    records.push(keysOnly ? withoutValue(record) : record)
    if (slice.isSpent()) yield
  }
  return { records, more, count: all.count }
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

export function matchesRevisionFilters(
  request: PagedRange,
  { modRevision, createRevision }: Pick<RecordFields, 'modRevision' | 'createRevision'>,
): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  return (
    modRevision >= (minModRevision || 0) &&
    modRevision <= (maxModRevision || Number.MAX_SAFE_INTEGER) &&
    createRevision >= (minCreateRevision || 0) &&
    createRevision <= (maxCreateRevision || Number.MAX_SAFE_INTEGER)
  )
}

interface Sortable {
  readonly record: Uint8Array
  readonly rank: number
}

function rankOf(fields: RecordFields, sort: RangeSort | undefined, position: number): number {
  if (sort?.target === 'version') return fields.version
  if (sort?.target === 'create') return fields.createRevision
  return sort?.target === 'mod' ? fields.modRevision : position
}

function comparerOf({ order, target }: RangeSort): (a: Sortable, b: Sortable) => number {
  const sign = order === 'ascend' ? 1 : -1
  if (target !== 'value') return (a, b) => sign * (a.rank - b.rank)
  return (a, b) => sign * Buffer.compare(recordValue(a.record), recordValue(b.record))
}
