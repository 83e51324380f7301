/**
 * The expected state after one step: whatever the fault-free runs agree on. Where they disagree on a value,
 * only the presence of the field is checked. Objects with generated or random names are compared as a group.
 */
import { deepEqual } from '../../api/meta/json.ts'
import { type Fields, historyMark, type Snapshot } from './snapshot.ts'
import type { Problem } from './types.ts'

type Group = readonly Fields[]

export class Expectation {
  readonly #references: readonly Snapshot[]
  readonly #stableIds: ReadonlySet<string>
  /** `Kind namespace/*`, wherever names differ between the references. */
  readonly #pools: ReadonlySet<string>
  readonly #groups: readonly ReadonlyMap<string, Group>[]

  constructor(references: readonly Snapshot[]) {
    const idSets = references.map(({ objects }) => new Set(objects.map(({ id }) => id)))
    const ids = idSets.flatMap((set) => [...set])
    this.#references = references
    this.#stableIds = new Set(ids.filter((id) => idSets.every((set) => set.has(id))))
    this.#pools = new Set(ids.filter((id) => !this.#stableIds.has(id)).map(poolOf))
    this.#groups = references.map((reference) => this.#group(reference))
  }

  /** Groups whose size differs between the references. */
  varyingCounts(): readonly string[] {
    return this.#ids().filter((id) => !allEqual(this.#expected(id).map(({ length }) => length)))
  }

  varyingFields(): readonly string[] {
    return this.#ids().flatMap((id) => {
      const groups = this.#expected(id)
      if (groups.every((group) => deepEqual(group, groups[0]))) return []
      const paths = pathsOf(groups).filter(
        (path) => !allEqual(groups.map((group) => valuesAt(group, path).join())),
      )
      return paths.map((path) => `${id} ${path}`)
    })
  }

  compare(actual: Snapshot): readonly Problem[] {
    const groups = this.#group(actual)
    const ids = [...new Set([...this.#ids(), ...groups.keys()])].sort()
    const problems = ids.flatMap((id) => this.#compareGroup(id, groups.get(id) ?? [], actual) ?? [])
    return problems.sort((a, b) => Number(a.type === 'different') - Number(b.type === 'different'))
  }

  #compareGroup(subject: string, found: Group, actual: Snapshot): Problem | undefined {
    const expected = this.#expected(subject)
    const sizes = expected.map(({ length }) => length)
    const [min, max] = [Math.min(...sizes), Math.max(...sizes)]
    if (min > 0 && this.#hasExtraDeletion(subject, actual)) {
      const outcome = found.length === 0 ? '' : ', and what exists now is a replacement'
      return { type: 'wrongly deleted', subject, details: [`the controller deleted it${outcome}`] }
    }
    const counts = subject.includes('*')
      ? [`expected ${min === max ? min : `${min} to ${max}`}, found ${found.length}`]
      : []
    if (found.length < min)
      return {
        type: 'missing',
        subject,
        details: [...counts, ...(found.length === 0 ? listing('-', expected[0]) : [])],
      }
    if (found.length > max && max > 0) return { type: 'duplicated', subject, details: counts }
    if (found.length > max) return { type: 'leaked', subject, details: [...counts, ...listing('+', found)] }
    const details = min === max ? diff(expected, found) : []
    return details.length === 0 ? undefined : { type: 'different', subject, details }
  }

  /** Pods and objects with generated names are interchangeable, so replacing one is not an error. */
  #hasExtraDeletion(id: string, actual: Snapshot): boolean {
    if (/^Pod |[*<]/.test(id)) return false
    const count = ({ deleted }: Snapshot): number => deleted.filter((one) => one === id).length
    return this.#references.every((reference) => count(reference) < count(actual))
  }

  #ids(): readonly string[] {
    return [...this.#stableIds, ...this.#pools]
  }

  #expected(id: string): readonly Group[] {
    return this.#groups.map((groups) => groups.get(id) ?? [])
  }

  #group({ objects }: Snapshot): ReadonlyMap<string, Group> {
    const groups = new Map<string, Group>()
    for (const { id, fields } of objects) {
      const key = !this.#stableIds.has(id) && this.#pools.has(poolOf(id)) ? poolOf(id) : id
      groups.set(key, [...(groups.get(key) ?? []), fields])
    }
    return groups
  }
}

function diff(expected: readonly Group[], found: Group): readonly string[] {
  if (deepEqual(expected[0], found)) return []
  const isOptional = (path: string): boolean =>
    !allEqual(expected.map((group) => valuesAt(group, path).length))
  // Maps with random keys have new paths in every run.
  const common = pathsOf(expected).filter((path) => !isOptional(path))
  const openMaps = pathsOf(expected)
    .filter(isOptional)
    .map((path) => mapOf(path, common))
  const paths = pathsOf([...expected, found])
  const histories = paths
    .filter((path) => path.endsWith(historyMark))
    .map((path) => path.replace(historyMark, '['))
  return paths.flatMap((path) => {
    if (histories.some((history) => path.startsWith(history))) return []
    const all = expected.map((group) => valuesAt(group, path))
    const [wanted = []] = all
    if (isAbsentForFalse(path, expected[0] ?? [], found)) return []
    const values = valuesAt(found, path)
    if (isOptional(path) || (wanted.length === 0 && openMaps.includes(mapOf(path, common)))) return []
    const isStable = allEqual(all.map(String))
    if (isStable ? String(wanted) === String(values) : wanted.length === values.length) return []
    return [...diffLine('-', path, wanted), ...diffLine('+', path, values)]
  })
}

/** Controllers often add a condition only once it is true, so its absence says as much as False. */
function isAbsentForFalse(path: string, expected: Group, found: Group): boolean {
  const condition = /^.*\.conditions\[[^\]]*\]/.exec(path)?.[0]
  if (condition === undefined) return false
  const [wanted, actual] = [valuesAt(expected, `${condition}.status`), valuesAt(found, `${condition}.status`)]
  const others = (statuses: readonly string[]): string => statuses.filter((one) => one !== '"False"').join()
  return wanted.length !== actual.length && others(wanted) === others(actual)
}

/** The deepest ancestor of `path` that all references have, or else its top-level field. */
function mapOf(path: string, commonPaths: readonly string[]): string {
  const ancestors = Array.from(path.matchAll(/[.[]/g), ({ index }) => path.slice(0, index + 1))
  return (
    ancestors.findLast((prefix) => commonPaths.some((one) => one.startsWith(prefix))) ?? ancestors[0] ?? path
  )
}

function listing(sign: string, group: Group = []): readonly string[] {
  const paths = pathsOf([group]).filter((path) => !/^metadata\.(?!finalizers|deletion)/.test(path))
  return paths.flatMap((path) => diffLine(sign, path, valuesAt(group, path)))
}

function diffLine(sign: string, path: string, values: readonly string[]): readonly string[] {
  return values.length === 0 ? [] : [`${sign} ${path}: ${values.join(', ')}`]
}

function pathsOf(groups: readonly Group[]): readonly string[] {
  return [...new Set(groups.flat().flatMap((fields) => Object.keys(fields)))].sort()
}

function valuesAt(group: Group, path: string): readonly string[] {
  return group.flatMap((fields) => fields[path] ?? []).sort()
}

function poolOf(id: string): string {
  return id.replace(/[^ /]+$/, '*')
}

function allEqual(values: readonly unknown[]): boolean {
  return new Set(values).size <= 1
}
