/**
 * `Model` is a naive reference key space that copies the whole map at every revision. `Real` offers the same
 * operations on the real implementation, backed by a plain map of records.
 */
import { defined } from '../../platform/assert.ts'
import { complete } from '../../platform/slices.ts'
import { toLogIndex, toTerm } from '../../raft/types.ts'
import type { Compare, KeyValue, Operation, RangeRequest, TxnRequest } from '../client/store-client.ts'
import { type CommandOutcome, type EntryOutcome, StoreState } from '../machine/apply.ts'
import { type Command, encodeFrame } from '../machine/command.ts'
import { decodeTxn, encodeTxn } from '../txn/txn-codec.ts'
import { isInRange, toKeyRange, toKeyText } from './key.ts'
import type { RevisionChanges } from './mvcc.ts'
import { recordIdOf, backendKeyOf, toKeyValue } from './record.ts'

export interface ModelEntry {
  readonly key: string
  readonly value: string
  readonly create: number
  readonly mod: number
  readonly version: number
  /** All zeros if there is no lease. */
  readonly lease: string
}

export interface ModelEvent {
  readonly type: 'put' | 'delete'
  readonly key: string
  readonly mod: number
}

type Contents = ReadonlyMap<string, ModelEntry>

export class Model {
  revision = 1
  compactRevision = 0
  readonly #revisions = new Map<number, Contents>([[1, new Map()]])
  readonly events: ModelEvent[] = []

  at(revision: number): Contents {
    return defined(this.#revisions.get(revision === 0 ? this.revision : revision), `revision ${revision}`)
  }

  /** The keys of a range at a revision, as text. */
  range(key: Uint8Array, rangeEnd: Uint8Array | undefined, revision: number): readonly string[] {
    return linesOf(this.at(revision), key, rangeEnd)
  }

  /** `reads` holds the results of the executed range operations, in order. */
  txn(request: TxnRequest): { readonly succeeded: boolean; readonly reads: readonly string[] } {
    const before = this.at(0)
    const run: ModelRun = { before, now: new Map(before), revision: this.revision + 1, events: [], reads: [] }
    const succeeded = this.#run(request, run)
    if (run.events.length > 0) {
      this.revision = run.revision
      this.#revisions.set(run.revision, run.now)
      this.events.push(...run.events)
    }
    return { succeeded, reads: run.reads }
  }

  #run(request: TxnRequest, run: ModelRun): boolean {
    const succeeded = request.compare.every((compare) => modelHolds(run.before, compare))
    for (const operation of succeeded ? request.success : request.failure) {
      if (operation.type === 'txn') {
        this.#run(operation.request, run)
      } else if (operation.type === 'range') {
        const at = operation.revision ? this.at(operation.revision) : run.now
        run.reads.push(modelRange(at, operation))
      } else {
        run.events.push(...modelApply(run.now, operation, run.revision))
      }
    }
    return succeeded
  }

  /** Deletes a lease's keys at one revision. */
  endLease(lease: string): void {
    const now = new Map(this.at(0))
    const gone = [...now.values()].filter((entry) => entry.lease === lease).map(({ key }) => key)
    if (gone.length === 0) return
    for (const key of gone) now.delete(key)
    this.revision += 1
    this.#revisions.set(this.revision, now)
    this.events.push(...gone.sort().map((key) => ({ type: 'delete' as const, key, mod: this.revision })))
  }

  compact(revision: number): void {
    this.compactRevision = revision
  }
}

function linesOf(contents: Contents, key: Uint8Array, rangeEnd: Uint8Array | undefined): readonly string[] {
  const range = toKeyRange(key, rangeEnd)
  return [...contents.values()]
    .filter((entry) => isInRange(range, entry.key))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map((entry) => show(entry))
}

interface ModelRun {
  readonly before: Contents
  readonly now: Map<string, ModelEntry>
  readonly revision: number
  readonly events: ModelEvent[]
  readonly reads: string[]
}

/** Formats a range response as one line: keys, `more` and count. */
function modelRange(contents: Contents, request: RangeRequest): string {
  const range = toKeyRange(request.key, request.rangeEnd)
  const all = [...contents.values()].filter((entry) => isInRange(range, entry.key))
  const bounded = all.filter(
    ({ mod, create }) =>
      mod >= (request.minModRevision ?? 0) &&
      mod <= (request.maxModRevision || Infinity) &&
      create >= (request.minCreateRevision ?? 0) &&
      create <= (request.maxCreateRevision || Infinity),
  )
  bounded.sort((a, b) => (a.key < b.key ? -1 : 1))
  const { target, order } = request.sort ?? { target: 'key', order: 'ascend' }
  const sign = order === 'ascend' ? 1 : -1
  if (target !== 'key' || sign < 0)
    bounded.sort((a, b) => (a[target] === b[target] ? 0 : a[target] < b[target] ? -sign : sign))
  const limit = request.limit || Infinity
  const page = bounded
    .slice(0, limit)
    .map((entry) => show(request.keysOnly ? { ...entry, value: '' } : entry))
  return `${page.join('; ')} more ${bounded.length > limit} count ${all.length}`
}

function modelHolds(contents: Contents, compare: Compare): boolean {
  const range = toKeyRange(compare.key, compare.rangeEnd)
  const entries = [...contents.values()].filter(({ key }) => isInRange(range, key))
  const holds = (entry: Omit<ModelEntry, 'key'>) => modelOrder(compare, entry)
  if (entries.length > 0) return entries.every(holds)
  return compare.target !== 'value' && holds({ value: '', create: 0, mod: 0, version: 0, lease: noLease })
}

const noLease = '0000000000000000'

function modelOrder(compare: Compare, entry: Omit<ModelEntry, 'key'>): boolean {
  const order = (a: number | string | bigint, b: number | string | bigint) =>
    ({ '=': a === b, '!=': a !== b, '<': a < b, '>': a > b })[compare.operator]
  const signed = (lease: string) => BigInt.asIntN(64, BigInt(`0x${lease}`))
  if (compare.target === 'value') return order(entry.value, toKeyText(compare.value))
  if (compare.target === 'lease') return order(signed(entry.lease), signed(compare.value))
  return order(entry[compare.target], compare.value)
}

function modelApply(
  contents: Map<string, ModelEntry>,
  operation: Extract<Operation, { type: 'put' | 'delete' }>,
  revision: number,
): ModelEvent[] {
  if (operation.type === 'put') {
    const key = toKeyText(operation.key)
    const before = contents.get(key)
    contents.set(key, {
      key,
      value: operation.ignoreValue ? (before?.value ?? '') : toKeyText(operation.value),
      create: before?.create ?? revision,
      mod: revision,
      version: (before?.version ?? 0) + 1,
      lease: (operation.ignoreLease ? before?.lease : operation.lease) ?? noLease,
    })
    return [{ type: 'put', key, mod: revision }]
  }
  const range = toKeyRange(operation.key, operation.rangeEnd)
  const gone = [...contents.keys()].filter((key) => isInRange(range, key)).sort()
  for (const key of gone) contents.delete(key)
  return gone.map((key) => ({ type: 'delete', key, mod: revision }))
}

/** Formats an entry as one line. */
export function show(entry: ModelEntry): string {
  const lease = entry.lease === noLease ? '' : ` lease ${entry.lease}`
  return `${entry.key}=${entry.value} create ${entry.create} mod ${entry.mod} version ${entry.version}${lease}`
}

/** Formats a key-value pair like `show`. */
export function showKeyValue(kv: KeyValue): string {
  return show({
    key: toKeyText(kv.key),
    value: toKeyText(kv.value),
    create: kv.createRevision,
    mod: kv.modRevision,
    version: kv.version,
    lease: kv.lease ?? noLease,
  })
}

/** The real key space, backed by a map. Reading a removed record fails immediately. */
export class Real {
  readonly entries: EntryOutcome[] = []
  readonly records = new Map<string, Uint8Array>()
  readonly changes: RevisionChanges[] = []
  state: StoreState

  constructor() {
    this.state = this.#newState()
  }

  #newState(): StoreState {
    return new StoreState((recordId) =>
      defined(this.records.get(toKeyText(backendKeyOf(recordId))), `record ${recordId.main}/${recordId.sub}`),
    )
  }

  command(command: Command, clockMs = 0): CommandOutcome {
    const data = encodeFrame({ leaseClockMs: clockMs, commands: [command] })
    const index = toLogIndex(this.state.index + 1)
    const entry = { index, term: toTerm(1), kind: 'normal' as const, data }
    const applied = complete(
      this.state.apply({ entry }, true, ({ revision, changes }) => {
        changes.forEach(({ record }, sub) => {
          this.records.set(toKeyText(backendKeyOf({ main: revision, sub })), record)
        })
        this.changes.push({ revision, changes })
      }),
    )
    this.entries.push(applied)
    return defined(applied.outcomes[0], 'outcome')
  }

  txn(request: TxnRequest): CommandOutcome {
    const bytes = encodeTxn(request)
    decodeTxn(bytes)
    return this.command({ kind: 'txn', request: bytes })
  }

  range(key: Uint8Array, rangeEnd: Uint8Array | undefined, revision: number, limit = 0) {
    const range = toKeyRange(key, rangeEnd)
    const flags = { isKeysOnly: false, isCountOnly: false, skipsCount: false }
    const found = this.state.mvcc.range({ range, limit, revision, ...flags })
    return { ...found, lines: found.records.map((record) => showKeyValue(toKeyValue(record))) }
  }

  /** Removes garbage in the collector's order. */
  removeGarbage(countMax: number): void {
    const { garbage, compactRevision } = this.state.mvcc
    let left = countMax
    for (const kind of ['puts', 'tombstones'] as const) {
      for (; left > 0 && garbage.has(kind, compactRevision); left -= 1)
        this.records.delete(toKeyText(backendKeyOf(garbage.take(kind))))
    }
  }

  /** Rebuilds the index from the records, as at startup. */
  reload(): void {
    const { revision, compactRevision } = this.state.mvcc
    const { index } = this.state
    const fresh = this.#newState()
    for (const key of [...this.records.keys()].sort()) {
      const recordId = defined(recordIdOf(Uint8Array.from(key, (c) => c.charCodeAt(0))), 'place')
      fresh.mvcc.load(recordId, defined(this.records.get(key), 'record'))
    }
    fresh.mvcc.finishLoad({ revision, compactRevision })
    for (const lease of this.state.leases.list()) fresh.leases.restore(lease)
    fresh.index = index
    this.state = fresh
  }
}
