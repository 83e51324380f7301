/**
 * Decides a register whose values are written once, in O(n log n) time (Gibbons and Korach 1997, section 4).
 *
 * A write and the reads of its value are adjacent in any valid order. A successful compare-and-swap and its
 * own reads follow them directly, and so on. Such a block must precede another if one of its operations
 * returned before one of the other's was called. An order exists unless two blocks must precede each other.
 * A pending write takes part only if its value was read.
 *
 * Reads of repeated values and failed comparisons are left out of the blocks. A conflict without them is
 * still a conflict, but only the search can find an order with them.
 */
import { byCall, compareTimes, isCompleted } from '../../history/model-operation.ts'
import type { ValueKey } from '../../history/values.ts'
import { type Conflict, conflictOf, type Decision } from '../models/model.ts'
import { addTo } from '../sorted.ts'
import { findReversal, firstToReturn, lastToBeCalled, runningBest } from './real-time.ts'
import { type RegisterAccess, valueSourcesOf } from './register-access.ts'

/** A value with one source that some operation has read. */
interface Version {
  readonly write: RegisterAccess | undefined
  reads: RegisterAccess[]
  /** A completed operation that is possible only if the value was written. */
  readonly witness: RegisterAccess
  /** The compare-and-swap that replaced it. */
  swap: RegisterAccess | undefined
}

type Versions = ReadonlyMap<ValueKey | undefined, Version>
type Sources = ReturnType<typeof valueSourcesOf>

interface Block {
  readonly order: readonly RegisterAccess[]
  /** The register holds the block's values at least in this span, which may be a single instant. */
  readonly fromMs: number
  readonly untilMs: number
}

const overwritten = 'a value was read after it had been overwritten'

export function decideRegister(accesses: readonly RegisterAccess[], initial: ValueKey): Decision | undefined {
  const sources = valueSourcesOf(accesses, initial)
  const versions = versionsOf(accesses, sources)
  if ('conflict' in versions) return versions
  const required = accesses.filter((access) => isCompleted(access) || versions.has(access.writes))
  const isLeftOut = ({ reads, excludes }: RegisterAccess): boolean =>
    excludes !== undefined || (reads !== undefined && !versions.has(reads))
  if (!required.some(isLeftOut)) return orderBlocks(required, versions, initial)
  const partial = versions.size > 0 && orderBlocks(required, versions, initial)
  if (partial && 'conflict' in partial) return partial
  return findStaleRead(accesses, initial) ?? findWrongFailure(accesses, versions)
}

function versionsOf(accesses: readonly RegisterAccess[], sources: Sources): Versions | Conflict {
  const versions = new Map<ValueKey | undefined, Version>()
  for (const witness of accesses.filter(isCompleted)) {
    // A pending compare-and-swap whose value was read has itself read the value that it expected.
    for (let reader: RegisterAccess | undefined = witness; reader?.reads !== undefined;) {
      const source = sources.get(reader.reads)
      if (source === undefined)
        return conflictOf('a value was read that had not been written', [reader, witness])
      if (source === 'several') break
      const write: RegisterAccess | undefined = source === 'initial' ? undefined : source
      const known = versions.get(reader.reads)
      const version: Version = known ?? { write, reads: [], witness, swap: undefined }
      if (!known) versions.set(reader.reads, version)
      // The first push to an array would reserve room for 16 more reads, and most values have few.
      if (reader.writes === undefined && version.reads.length === 0) version.reads = [reader]
      else if (reader.writes === undefined) version.reads.push(reader)
      else if (version.swap)
        return conflictOf(
          'two operations replaced the same value',
          witnessed([version.swap, reader], versions),
        )
      else version.swap = reader
      reader = known || !write || isCompleted(write) ? undefined : write
    }
  }
  return versions
}

function orderBlocks(required: readonly RegisterAccess[], versions: Versions, initial: ValueKey): Decision {
  const writes = required.filter((access) => access.writes !== undefined)
  const blocks = writes
    .filter(({ reads }) => !versions.has(reads))
    .map((write) => blockOf([write], write.writes, versions))
  if (versions.has(initial)) blocks.push({ ...blockOf([], initial, versions), fromMs: -Infinity })
  blocks.sort((a, b) => compareTimes(a.fromMs, b.fromMs) || compareTimes(a.untilMs, b.untilMs))
  const order: RegisterAccess[] = []
  for (const block of blocks) for (const access of block.order) order.push(access)
  const reversal = findReversal(order)
  if (reversal) {
    const [one = [], other = []] = reversal.map(
      (each) => blocks.find((block) => block.order.includes(each))?.order,
    )
    if (one === other) {
      const isEarly = reversal[0].writes !== undefined
      return conflictOf(isEarly ? 'a value was read before it was written' : overwritten, reversal)
    }
    const first = firstToReturn(one)
    const after = other.find(({ callMs }) => callMs > first.returnMs) ?? reversal[1]
    return conflictOf(overwritten, witnessed([first, after, ...reversal], versions))
  }
  const swaps = new Set(order.filter((access) => access.reads !== undefined && access.writes !== undefined))
  const circular = writes.find((write) => write.reads !== undefined && !swaps.has(write))
  return circular
    ? conflictOf('a value was read before it was written', witnessed([circular], versions))
    : { order }
}

/** Extends `order`, which leaves `value` in the register, by all that must follow it directly. */
function blockOf(order: RegisterAccess[], value: ValueKey | undefined, versions: Versions): Block {
  for (let version = versions.get(value); version; version = versions.get(version.swap?.writes)) {
    for (const read of version.reads.sort(byCall)) order.push(read)
    if (version.swap) order.push(version.swap)
  }
  const untilMs = lastToBeCalled(order).callMs
  // The copy has no spare capacity, which matters with a million blocks.
  return { order: order.slice(), fromMs: Math.min(firstToReturn(order).returnMs, untilMs), untilMs }
}

/** Adds to each pending write the operation that shows that it took effect. */
function witnessed(
  accesses: readonly RegisterAccess[],
  versions: Versions,
): readonly (RegisterAccess | undefined)[] {
  return accesses.flatMap((each) => (isCompleted(each) ? each : [each, versions.get(each.writes)?.witness]))
}

/** Finds a read for which every write of its value came too late, or was certainly overwritten. */
function findStaleRead(accesses: readonly RegisterAccess[], initial: ValueKey): Conflict | undefined {
  const callOf = ({ callMs }: RegisterAccess): number => callMs
  const returnOf = ({ returnMs }: RegisterAccess): number => returnMs
  const writes = new Map<ValueKey | undefined, RegisterAccess[]>()
  for (const access of accesses) if (access.writes !== undefined) addTo(writes, access.writes, access)
  const lastWrites = new Map([...writes].map(([value, list]) => [value, runningBest(list, callOf, returnOf)]))
  const certain = accesses.filter((access) => isCompleted(access) && access.excludes === undefined)
  const lastCertain = runningBest(certain, returnOf, callOf)
  for (const read of certain) {
    if (read.reads === undefined) continue
    const write = lastWrites.get(read.reads)?.((callMs) => callMs <= read.returnMs)
    if (!write && read.reads !== initial) return conflictOf('a value was read before it was written', [read])
    const between = lastCertain((returnMs) => returnMs < read.callMs)
    if (!between || (between.writes ?? between.reads) === read.reads) continue
    if (!write || write.returnMs < between.callMs) return conflictOf(overwritten, [write, between, read])
  }
  return undefined
}

/** Finds a comparison that failed between two operations that both saw the value that it expected. */
function findWrongFailure(accesses: readonly RegisterAccess[], versions: Versions): Conflict | undefined {
  const spans = new Map<ValueKey | undefined, readonly [RegisterAccess, RegisterAccess]>()
  for (const [value, { write, reads, swap }] of versions) {
    const all = [write, ...reads, swap].filter((access) => access !== undefined)
    spans.set(value, [firstToReturn(all), lastToBeCalled(all)])
  }
  for (const failed of accesses) {
    const span = spans.get(failed.excludes)
    if (span && span[0].returnMs < failed.callMs && failed.returnMs < span[1].callMs)
      return conflictOf(
        'a comparison failed while the register held the expected value',
        witnessed([failed, ...span], versions),
      )
  }
  return undefined
}
