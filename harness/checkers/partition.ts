/**
 * Splits a history into groups of operations that share no key, directly or transitively. Linearizability is
 * local (Herlihy and Wing 1990), so `linearizable.ts` checks each group separately.
 */
import { isDefined } from '../../lib/platform/narrowing.ts'
import {
  type OkOperation,
  branchOf,
  selectsKey,
  isOk,
  type KeySelector,
  mayWrite,
  type HistoryOperation,
  type Put,
  steps,
  type Transaction,
} from '../history/history.ts'
import { addTo, selectedKeys } from './sorted.ts'

type Transacted = HistoryOperation & { readonly request: Transaction }

/** A write of unknown outcome. */
export interface Possible {
  readonly operation: Transacted
  /** The revision at which one of its values was observed, or -1, which matches no guard. */
  readonly revision: number
}

export interface KeyPartition {
  /** Sorted. */
  readonly keys: readonly string[]
  readonly completed: readonly OkOperation[]
  /** In call order, excluding writes that cannot explain any response. */
  readonly possible: readonly Possible[]
  /** A guard names a revision, and a repeated value hides which revision an unknown write got. */
  readonly isAmbiguous: boolean
}

export function partitionsOf(operations: readonly HistoryOperation[]): readonly KeyPartition[] {
  const relevant = operations.filter(
    (operation): operation is Transacted =>
      isOk(operation) ||
      (operation.request.type === 'txn' &&
        operation.outcome.type === 'unknown' &&
        mayWrite(operation.request)),
  )
  const lists = new Set(listsOfLeases(relevant))
  const others = relevant.filter((operation) => !lists.has(operation))
  const listed = [...lists].flatMap(({ outcome }) => (outcome.type === 'ok' ? outcome.results.flat() : []))
  const groups = new KeyGroups([...others.map(keySelectorsOf), ...listed.map(({ key }) => [{ key }])])
  const byRoot = new Map<string, Transacted[]>()
  for (const operation of others)
    addTo(byRoot, groups.rootOf(keySelectorsOf(operation)[0]?.key ?? ''), operation)
  const keysByRoot = new Map<string, string[]>()
  for (const key of groups.keys) addTo(keysByRoot, groups.rootOf(key), key)
  return [...new Set([...byRoot.keys(), ...keysByRoot.keys()])].map((root) => {
    const keys = keysByRoot.get(root) ?? []
    const group = [...(byRoot.get(root) ?? []), ...[...lists].flatMap((list) => shareOf(list, keys))]
    return { keys, completed: group.filter(isOk), ...possibleWritesOf([...group, ...expiriesIn(group)]) }
  })
}

/**
 * The complete lists that cover the keys of several leases. The end of each lease is a choice for the search,
 * so one group with all of them would take exponential time. Every group checks its share of such a list;
 * only `witness.ts` checks that the shares are of one moment.
 */
function listsOfLeases(operations: readonly Transacted[]): readonly Transacted[] {
  const leased = operations.flatMap(putsOf).filter(({ lease }) => lease !== undefined)
  return operations.filter(({ request: { guards, success } }) => {
    const [step] = success
    if (guards.length > 0 || success.length > 1 || step?.type !== 'get' || !step.isPrefix || step.limit)
      return false
    return new Set(leased.filter(({ key }) => selectsKey(step, key)).map(({ lease }) => lease)).size > 1
  })
}

function shareOf(list: Transacted, keys: readonly string[]): readonly Transacted[] {
  if (!isOk(list) || !keySelectorsOf(list).some((part) => keys.some((key) => selectsKey(part, key))))
    return []
  const results = list.outcome.results.map((entries) => entries.filter(({ key }) => keys.includes(key)))
  return [{ ...list, outcome: { ...list.outcome, results } }]
}

/**
 * A lease can end at any time after its first use, once, and takes its keys with it. The search treats this
 * end as a write with an unknown outcome. `leases.ts` checks its timing.
 */
function expiriesIn(group: readonly Transacted[]): readonly Transacted[] {
  const uses = new Map<string, { readonly operation: Transacted; readonly key: string }[]>()
  for (const operation of group)
    for (const { key, lease } of putsOf(operation))
      if (lease !== undefined) addTo(uses, lease, { operation, key })
  return [...uses]
    .map(([lease, list]) => {
      const keys = [...new Set(list.map(({ key }) => key))]
      const request = steps(...keys.map((key) => ({ type: 'delete', key, lease }) as const))
      const [first] = list.map(({ operation }) => operation).sort((a, b) => a.callMs - b.callMs)
      return first ? { ...first, request, outcome: { type: 'unknown', code: 'lease' } as const } : undefined
    })
    .filter(isDefined)
}

/** Everything in a transaction that names keys. */
export function keySelectorsOf({
  request: { guards, success, failure },
}: Transacted): readonly KeySelector[] {
  return guards.length === 0 ? success : [...guards, ...success, ...failure]
}

function putsOf({ request: { success, failure } }: Transacted): readonly Put[] {
  return success.concat(failure).filter((step) => step.type === 'put')
}

/** Union-find over keys. A prefix counts as a key that is joined with all keys below it. */
export class KeyGroups {
  readonly keys: readonly string[]
  readonly #parents = new Map<string, string>()

  /** Each item has the keys of one operation. */
  constructor(operations: readonly (readonly KeySelector[])[]) {
    const prefixes = new Set<string>()
    for (const parts of operations) {
      for (const { key, isPrefix } of parts) {
        this.#join(parts[0]?.key ?? key, key)
        if (isPrefix) prefixes.add(key)
      }
    }
    this.keys = [...this.#parents.keys()].sort()
    for (const prefix of prefixes)
      for (const key of selectedKeys(this.keys, { key: prefix, isPrefix: true })) this.#join(prefix, key)
  }

  rootOf(key: string): string {
    let root = key
    for (
      let parent = this.#parents.get(root);
      parent !== undefined && parent !== root;
      parent = this.#parents.get(root)
    )
      root = parent
    this.#parents.set(key, root)
    return root
  }

  #join(first: string, second: string): void {
    this.#parents.set(this.rootOf(second), this.rootOf(first))
  }
}

/**
 * An unknown write that was never observed matters only if it made a guard fail, or attached another write's
 * key to a lease. A write that can have done neither cannot affect the verdict, and is dropped.
 */
function possibleWritesOf(group: readonly Transacted[]): Pick<KeyPartition, 'possible' | 'isAmbiguous'> {
  const unknown = group
    .filter(({ outcome }) => outcome.type === 'unknown')
    .sort((a, b) => a.callMs - b.callMs)
  if (unknown.length === 0) return { possible: [], isAmbiguous: false }
  const traces = tracesOf(unknown.flatMap(putsOf), group)
  const blindlyGuarded = new Set(group.flatMap(keysGuardedBlindly))
  const putsByKey = new Map<string, Put[]>()
  for (const put of group.flatMap(putsOf)) addTo(putsByKey, put.key, put)
  const isNoticed = (put: Put): boolean =>
    blindlyGuarded.has(put.key) ||
    traces.get(put)?.revision !== undefined ||
    (put.lease !== undefined && (putsByKey.get(put.key) ?? []).some(({ lease }) => lease !== put.lease))
  const revisionOf = (put: Put): number => {
    const trace = traces.get(put)
    return (trace?.writers === 1 && trace.revision) || -1
  }
  const possible = unknown
    .filter(
      (operation) =>
        putsOf(operation).some(isNoticed) ||
        keySelectorsOf(operation).some((part) => 'type' in part && part.type === 'delete'),
    )
    .map((operation) => ({ operation, revision: Math.max(-1, ...putsOf(operation).map(revisionOf)) }))
  const namesRevision = ({ request }: Transacted): boolean =>
    request.guards.some((guard) => 'modRevision' in guard && guard.modRevision > 0)
  return {
    possible,
    isAmbiguous: [...traces.values()].some(({ writers }) => writers > 1) && group.some(namesRevision),
  }
}

interface Trace {
  /** The revision at which the value was observed; 0 if only a guard mentions it. */
  revision: number | undefined
  writers: number
}

/** The observations in `group` of the key and value of each put. */
function tracesOf(puts: readonly Put[], group: readonly Transacted[]): ReadonlyMap<Put, Trace> {
  const traces = new Map<Put, Trace>(puts.map((put) => [put, { revision: undefined, writers: 0 }]))
  const byValue = new Map<string, [Put, Trace][]>()
  for (const pair of traces) addTo(byValue, pair[0].value, pair)
  const matching = ({ key, value }: { readonly key: string; readonly value: string }): readonly Trace[] =>
    byValue
      .get(value)
      ?.filter(([put]) => put.key === key)
      .map(([, trace]) => trace) ?? []
  for (const operation of group) {
    for (const put of putsOf(operation)) for (const trace of matching(put)) trace.writers += 1
    for (const guard of operation.request.guards)
      if ('value' in guard) for (const trace of matching(guard)) trace.revision ??= 0
    if (operation.outcome.type !== 'ok') continue
    for (const entries of operation.outcome.results)
      for (const entry of entries) for (const trace of matching(entry)) trace.revision = entry.modRevision
  }
  return traces
}

/** Keys whose guards may have changed the outcome by failing, and whose values the response does not show. */
function keysGuardedBlindly({ request, outcome }: Transacted): readonly string[] {
  if (outcome.type === 'ok' && outcome.succeeded) return []
  const keys = request.guards.map(({ key }) => key)
  const failure = branchOf(request, false)
  if (failure.some(({ type }) => type !== 'get')) return keys
  if (outcome.type !== 'ok') return []
  return keys.filter(
    (key) => !failure.some((step) => step.type === 'get' && !step.limit && selectsKey(step, key)),
  )
}
