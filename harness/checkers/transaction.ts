/**
 * The semantics of a transaction on a single copy of the data. It shares no code with the store. Source:
 * etcd's API reference v3.5.
 */
import {
  branchOf,
  type KeyChange,
  selectsKey,
  type KeyEntry,
  type TransactionGuard,
  type KeySelector,
  type Put,
  type Transaction,
} from '../history/history.ts'

/** The entries of some keys, sorted by key. */
export type EntryLookup = (keys: KeySelector) => readonly KeyEntry[]

export interface TransactionEffect {
  readonly succeeded: boolean
  readonly results: readonly (readonly KeyEntry[])[]
  readonly changes: readonly KeyChange[]
}

/** The response to `request` and its changes at `revision`. Each step sees the effects of earlier steps. */
export function executeTransaction(
  request: Transaction,
  state: EntryLookup,
  revision: number,
): TransactionEffect {
  const succeeded = request.guards.every((guard) => holds(guard, state(guard)[0]))
  const changes: KeyChange[] = []
  const results = branchOf(request, succeeded).map((step): readonly KeyEntry[] => {
    const found = withChanges(
      state(step),
      changes.filter(({ key }) => selectsKey(step, key)),
    )
    if (step.type === 'get') return step.limit ? found.slice(0, step.limit) : found
    if (step.type === 'delete') {
      const deleted = found.filter(({ lease }) => step.lease === undefined || lease === step.lease)
      for (const previous of deleted)
        changes.push({ revision, key: previous.key, entry: undefined, previous })
      return deleted
    }
    changes.push({ revision, key: step.key, entry: entryAfter(step, found[0], revision), previous: found[0] })
    return step.isBlind ? [] : found
  })
  return { succeeded, results, changes }
}

export function isSameEntry(a: KeyEntry | undefined, b: KeyEntry | undefined): boolean {
  if (!a || !b) return a === b
  return (
    a.key === b.key &&
    a.value === b.value &&
    a.modRevision === b.modRevision &&
    a.createRevision === b.createRevision &&
    a.version === b.version &&
    a.lease === b.lease
  )
}

/** Whether two lists have the same effect. The order within a revision is not guaranteed. */
export function areSameChanges(a: readonly KeyChange[], b: readonly KeyChange[]): boolean {
  const isIn = (list: readonly KeyChange[], { key, entry }: KeyChange): boolean =>
    list.some((other) => other.key === key && isSameEntry(other.entry, entry))
  return a.length === b.length && a.every((change) => isIn(b, change)) && b.every((change) => isIn(a, change))
}

function holds(guard: TransactionGuard, entry: KeyEntry | undefined): boolean {
  return 'value' in guard ? entry?.value === guard.value : (entry?.modRevision ?? 0) === guard.modRevision
}

function entryAfter({ key, value, lease }: Put, previous: KeyEntry | undefined, revision: number): KeyEntry {
  const createRevision = previous?.createRevision ?? revision
  return { key, value, createRevision, modRevision: revision, version: (previous?.version ?? 0) + 1, lease }
}

/** Of several changes of one key, the last counts. */
export function withChanges(
  entries: readonly KeyEntry[],
  changes: readonly KeyChange[],
): readonly KeyEntry[] {
  if (changes.length === 0) return entries
  const changed = entries.filter((entry) => !changes.some(({ key }) => key === entry.key))
  for (const change of changes)
    if (change.entry && change === changes.findLast(({ key }) => key === change.key))
      changed.push(change.entry)
  return changed.sort((a, b) => (a.key < b.key ? -1 : 1))
}
