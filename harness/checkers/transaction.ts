/**
 * The semantics of a transaction on a single copy of the data. It shares no code with the store. Source:
 * etcd's API reference v3.5.
 */
import {
  branchOf,
  type Change,
  covers,
  type Entry,
  type Guard,
  type Keys,
  type Put,
  type Transaction,
} from '../history/history.ts'

/** The entries of some keys, sorted by key. */
export type State = (keys: Keys) => readonly Entry[]

export interface Effect {
  readonly succeeded: boolean
  readonly results: readonly (readonly Entry[])[]
  readonly changes: readonly Change[]
}

/** The response to `request` and its changes at `revision`. Each step sees the effects of earlier steps. */
export function execute(request: Transaction, state: State, revision: number): Effect {
  const succeeded = request.guards.every((guard) => holds(guard, state(guard)[0]))
  const changes: Change[] = []
  const results = branchOf(request, succeeded).map((step): readonly Entry[] => {
    const found = withChanges(
      state(step),
      changes.filter(({ key }) => covers(step, key)),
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

export function isSameEntry(a: Entry | undefined, b: Entry | undefined): boolean {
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
export function areSameChanges(a: readonly Change[], b: readonly Change[]): boolean {
  const isIn = (list: readonly Change[], { key, entry }: Change): boolean =>
    list.some((other) => other.key === key && isSameEntry(other.entry, entry))
  return a.length === b.length && a.every((change) => isIn(b, change)) && b.every((change) => isIn(a, change))
}

function holds(guard: Guard, entry: Entry | undefined): boolean {
  return 'value' in guard ? entry?.value === guard.value : (entry?.modRevision ?? 0) === guard.modRevision
}

function entryAfter({ key, value, lease }: Put, previous: Entry | undefined, revision: number): Entry {
  const createRevision = previous?.createRevision ?? revision
  return { key, value, createRevision, modRevision: revision, version: (previous?.version ?? 0) + 1, lease }
}

/** Of several changes of one key, the last counts. */
export function withChanges(entries: readonly Entry[], changes: readonly Change[]): readonly Entry[] {
  if (changes.length === 0) return entries
  const changed = entries.filter((entry) => !changes.some(({ key }) => key === entry.key))
  for (const change of changes)
    if (change.entry && change === changes.findLast(({ key }) => key === change.key))
      changed.push(change.entry)
  return changed.sort((a, b) => (a.key < b.key ? -1 : 1))
}
