/**
 * Lists every way in which a state departs from its references, without judging any of them. Objects with
 * generated or random names are compared as a group.
 */
import { deepEqual } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { StateSnapshot, SnapshotObject } from './snapshot.ts'

export type ObjectGroup = readonly SnapshotObject[]

export interface ComparedGroup {
  /** `Service default/db`, or `Pod default/db-*` for a group. */
  readonly id: string
  /** One group for each reference. */
  readonly expected: readonly ObjectGroup[]
  readonly found: ObjectGroup
}

export interface StateDifference extends ComparedGroup {
  /**
   * - `count`: the number of objects.
   * - `deletion`: the controller deleted the object more often.
   * - `survival`: every reference has replaced the object, and this run has kept it.
   * - `field`: the values at `path`.
   * - `copy`: a random value at `path` equals `original` in every reference, but not in this run.
   */
  readonly aspect: 'count' | 'deletion' | 'survival' | 'field' | 'copy'
  /** Empty if the difference concerns the whole object. */
  readonly path: string
  readonly original?: string
}

/** A value that looks random. Unlike a number or a time, it does not occur twice by chance. */
const token = /^"(<hash \w+>|(?=.*[a-z])[^\s:]{8,})"$/i

export function stateDifferencesOf(
  references: readonly StateSnapshot[],
  actual: StateSnapshot,
): readonly StateDifference[] {
  const subjects = comparedGroupsOf(references, actual)
  const differences = subjects.flatMap((subject): readonly StateDifference[] => {
    const { id, expected, found } = subject
    const deletions = ({ deleted }: StateSnapshot): number => deleted.filter((one) => one === id).length
    const oldest = (group: ObjectGroup): number => Math.min(...group.map(({ createdIn }) => createdIn))
    const isExpected = expected.every(({ length }) => length > 0)
    const result: StateDifference[] = []
    if (isExpected && references.every((reference) => deletions(reference) < deletions(actual)))
      result.push({ ...subject, aspect: 'deletion', path: '' })
    if (expected.some(({ length }) => length !== found.length))
      return [...result, { ...subject, aspect: 'count', path: '' }]
    if (expected.every((group) => oldest(found) < oldest(group)))
      result.push({ ...subject, aspect: 'survival', path: 'metadata.uid' })
    for (const path of differingPaths([...expected, found]))
      result.push({ ...subject, aspect: 'field', path })
    return result
  })
  return [...differences, ...brokenCopies(differences)]
}

/**
 * Groups the objects of all states by id, in sorted order. A name that only some references have is taken to
 * be random, and its object joins the group `Kind namespace/*`.
 */
export function comparedGroupsOf(
  references: readonly StateSnapshot[],
  actual?: StateSnapshot,
): readonly ComparedGroup[] {
  const idSets = references.map(({ objects }) => new Set(objects.map(({ id }) => id)))
  const isStable = (id: string): boolean => idSets.every((set) => set.has(id))
  const poolOf = (id: string): string => id.replace(/[^ /]+$/, '*')
  const pools = new Set(idSets.flatMap((set) => [...set].filter((id) => !isStable(id)).map(poolOf)))
  const grouped = (objects: ObjectGroup = []): ReadonlyMap<string, ObjectGroup> => {
    const groups = new Map<string, ObjectGroup>()
    for (const object of objects) {
      const id = !isStable(object.id) && pools.has(poolOf(object.id)) ? poolOf(object.id) : object.id
      groups.set(id, [...(groups.get(id) ?? []), object])
    }
    return groups
  }
  const found = grouped(actual?.objects)
  const expected = references.map(({ objects }) => grouped(objects))
  return [...new Set([found, ...expected].flatMap((groups) => [...groups.keys()]))].sort().map((id) => ({
    id,
    expected: expected.map((groups) => groups.get(id) ?? []),
    found: found.get(id) ?? [],
  }))
}

function brokenCopies(differences: readonly StateDifference[]): readonly StateDifference[] {
  const originals = new Map<string, StateDifference>()
  return differences
    .map((difference): StateDifference | undefined => {
      const { aspect, expected, found, path } = difference
      // Skip status fields, because it is a matter of chance which of several pods a status names first.
      if (aspect !== 'field' || found.length !== 1 || path.startsWith('status.')) return undefined
      const values = expected.map((group) => groupTextAt(group, path))
      if (allEqual(values) || !values.every((value) => token.test(value))) return undefined
      const first = originals.get(values.join()) ?? difference
      originals.set(values.join(), first)
      return groupTextAt(first.found, first.path) === groupTextAt(found, path)
        ? undefined
        : { ...difference, aspect: 'copy', original: `${first.path} of ${first.id}` }
    })
    .filter(isDefined)
}

export function differingPaths(groups: readonly ObjectGroup[]): readonly string[] {
  if (groups.every((group) => deepEqual(group, groups[0]))) return []
  return groupFieldPaths(groups).filter((path) => !allEqual(groups.map((group) => groupTextAt(group, path))))
}

export function groupFieldPaths(groups: readonly ObjectGroup[]): readonly string[] {
  return [...new Set(groups.flat().flatMap(({ fields }) => Object.keys(fields)))].sort()
}

export function groupValuesAt(group: ObjectGroup, path: string): readonly string[] {
  return group
    .map(({ fields }) => fields[path])
    .filter(isDefined)
    .sort()
}

export function groupTextAt(group: ObjectGroup, path: string): string {
  return groupValuesAt(group, path).join(', ')
}

export function allEqual(values: readonly unknown[]): boolean {
  return new Set(values).size <= 1
}
