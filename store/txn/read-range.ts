/**
 * Answers a range from the key space: revisions checked, sorted and bounded as etcd does (apply.go `Range`).
 */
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
    throw new Refusal('future-revision', `revision ${revision} is not reached yet, now is ${mvcc.revision}`)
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
 * The revision must have been checked. `bytesMax`: a page ends after about so many bytes (never a sorted or
 * bounded range: those are answered whole).
 */
export function readRange(mvcc: Mvcc, request: PagedRange, bytesMax?: number): RangeResult {
  if (!isSortedOrFiltered(request)) return mvcc.range(toQuery(request, bytesMax))
  const all = mvcc.range({ ...toQuery(request), limit: 0, isKeysOnly: false })
  return arrangeRange(request, all)
}

/** Bounds, sorts and cuts what the whole range holds. `all` is not changed. */
export function arrangeRange(request: PagedRange, all: RangeResult): RangeResult {
  const found = all.records.filter((record) => isWithin(request, record))
  if (request.sort) sortRecords(found, request.sort)
  const limit = request.limit ?? 0
  const more = limit > 0 && found.length > limit
  const shown = more ? found.slice(0, limit) : found
  return { records: request.keysOnly ? shown.map(withoutValue) : shown, more, count: all.count }
}

/** A request as a query of the key space. */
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

/** Stable: what is equal stays in the order of keys. `records` come in the order of keys. */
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
