/**
 * Finds the differences between two identical runs that intended randomness cannot explain. A controller may
 * draw names, secrets, times and ports at random, so a field counts only if the inputs are known to determine
 * it.
 */
import { allEqual, type StateDifference, groupTextAt, groupValuesAt } from './differences.ts'
import { summaryPath } from './exemptions.ts'
import type { StateSnapshot } from './snapshot.ts'

/** The size of a workload, and what it runs. */
const workloadPath = /\.(\w*[rR]eplicas|parallelism|completions|suspend|paused|image|(requests|limits)\.\w+)$/
/** A random token is unlikely to contain a given text of this length by chance. */
const embeddedLengthMin = 6

export function isRace(difference: StateDifference, states: readonly StateSnapshot[]): boolean {
  const { aspect, id, found, path } = difference
  if (summaryPath.test(path)) return found[0]?.isCustom === true
  // ReplicaSets and generated pods only repeat the spec of their owner.
  const isDerived = /^(ReplicaSet |ControllerRevision |Pod .*\*$)/.test(id)
  if (aspect !== 'field' || !/^(spec|data)\./.test(path) || isDerived) return false
  return (workloadPath.test(path) || isCopyInOneRun(difference, states)) && !isPermuted(difference, states)
}

/** Whether just one of the runs has a value here that comes from the spec of a custom resource. */
function isCopyInOneRun(
  { expected, found, path }: StateDifference,
  [first, ...others]: readonly StateSnapshot[],
): boolean {
  const values = [...expected, found].map((group) => groupTextAt(group, path))
  // Ignore a field that one run lacks, because its path may contain a random key.
  if (values.includes('')) return false
  const isCommon = (id: string, source: string, input: string): boolean =>
    others.every(({ objects }) => objects.some((one) => one.id === id && one.fields[source] === input))
  return (first?.objects ?? []).some(
    ({ id, fields, isCustom }) =>
      isCustom &&
      Object.entries(fields).some(
        ([source, input]) =>
          // Leave out lists, because a controller may choose any item of a list, such as a zone.
          /^spec\.[^[]*$/.test(source) &&
          new Set(values.map((value) => isCopy({ path, value }, { source, input }))).size > 1 &&
          isCommon(id, source, input),
      ),
  )
}

/**
 * Whether `value` is a copy of the input, or contains it. Numbers and booleans are often equal by chance, so
 * their fields must have the same name too.
 */
function isCopy(
  { path, value }: Record<'path' | 'value', string>,
  { source, input }: Record<'source' | 'input', string>,
): boolean {
  const text = value.replaceAll('"', '')
  const wanted = input.replaceAll('"', '')
  if (!/^".*[a-z]/i.test(input)) return text === wanted && path.split('.').at(-1) === source.split('.').at(-1)
  return text === wanted || (wanted.length >= embeddedLengthMin && text.includes(wanted))
}

/**
 * Whether a value has only moved. Go iterates a map in random order, and a controller may give a role to any
 * one of its objects.
 */
function isPermuted(
  { id, path, expected, found }: StateDifference,
  states: readonly StateSnapshot[],
): boolean {
  const withoutIndexes = (one: string): string => one.replace(/\[\d+\]/g, '[]')
  const countIn = ({ objects }: StateSnapshot, value: string): number =>
    objects
      .filter((object) => object.id.split(' ')[0] === id.split(' ')[0])
      .flatMap(({ fields }) => Object.entries(fields))
      .filter(([other, text]) => text === value && withoutIndexes(other) === withoutIndexes(path)).length
  return [...expected, found].some((group) => {
    const values = groupValuesAt(group, path)
    return (
      values.length > 0 && values.every((value) => allEqual(states.map((state) => countIn(state, value))))
    )
  })
}
