/**
 * The store's log, reconstructed from watches of all keys, and the state at each revision. If watches
 * disagree, the first is used and `watches.ts` reports the others.
 */
import type { KeyChange, KeyEntry, History, WatchRecord } from '../history/history.ts'
import type { EntryLookup } from './transaction.ts'
import { addTo, countBefore, selectedKeys } from './sorted.ts'

export interface Commit {
  readonly revision: number
  readonly changes: readonly KeyChange[]
  /** When a watch first delivered the commit. */
  readonly seenMs: number
}

export interface StoreLog {
  /** By revision. */
  readonly commits: readonly Commit[]
  /** The log is complete up to and including this revision. */
  readonly endRevision: number
  commitAt(revision: number): Commit | undefined
  stateAt(revision: number): EntryLookup
  /** The highest revision that may have been compacted by `atMs`. Unbounded for a shared store. */
  compactedAtMost(atMs: number): number
}

export function storeLogOf(history: History): StoreLog {
  const witnesses = history.watches.filter(({ keys }) => keys.isPrefix && keys.key === '')
  let endRevision = history.startRevision
  for (const { startRevision, deliveries } of witnesses.toSorted((a, b) => a.startRevision - b.startRevision))
    if (startRevision <= endRevision + 1)
      endRevision = Math.max(endRevision, deliveries.at(-1)?.revision ?? 0)
  const byRevision = mergeCommits(witnesses)
  const commits = [...byRevision.values()]
    .filter(({ revision }) => revision <= endRevision)
    .sort((a, b) => a.revision - b.revision)
  const byKey = new Map<string, KeyChange[]>()
  for (const { changes } of commits) for (const change of changes) addTo(byKey, change.key, change)
  const sortedKeys = [...byKey.keys()].sort()
  return {
    commits,
    endRevision,
    compactedAtMost: compactionsOf(history),
    commitAt: (revision) => byRevision.get(revision),
    stateAt: (revision) => (keys) => {
      const entries: KeyEntry[] = []
      for (const key of selectedKeys(sortedKeys, keys)) {
        const changes = byKey.get(key) ?? []
        const entry = changes[countBefore(changes, (change) => change.revision <= revision) - 1]?.entry
        if (entry) entries.push(entry)
      }
      return entries
    },
  }
}

/** Groups consecutive changes that have the same revision. */
export function splitByRevision(changes: readonly KeyChange[]): readonly Omit<Commit, 'seenMs'>[] {
  const groups: { readonly revision: number; readonly changes: KeyChange[] }[] = []
  for (const change of changes) {
    const last = groups.at(-1)
    if (last?.revision === change.revision) last.changes.push(change)
    else groups.push({ revision: change.revision, changes: [change] })
  }
  return groups
}

function mergeCommits(witnesses: readonly WatchRecord[]): ReadonlyMap<number, Commit> {
  const commits = new Map<number, Commit>()
  for (const { deliveries } of witnesses) {
    for (const delivery of deliveries) {
      for (const { revision, changes } of splitByRevision(delivery.changes)) {
        const known = commits.get(revision)
        if (!known || delivery.atMs < known.seenMs)
          commits.set(revision, { revision, changes, seenMs: delivery.atMs })
      }
    }
  }
  return commits
}

function compactionsOf({ isShared, operations }: History): StoreLog['compactedAtMost'] {
  if (isShared) return () => Number.POSITIVE_INFINITY
  const requested: { readonly callMs: number; readonly revision: number }[] = []
  for (const { request, callMs } of operations)
    if (request.type === 'compact' && request.revision > (requested.at(-1)?.revision ?? 0))
      requested.push({ callMs, revision: request.revision })
  return (atMs) => requested[countBefore(requested, ({ callMs }) => callMs < atMs) - 1]?.revision ?? 0
}
