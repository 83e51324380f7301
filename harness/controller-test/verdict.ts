/**
 * Judges the state after one step, as a pure function of recorded runs. The problems are the state's
 * differences from the references, except those that an exemption covers.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { splitObjectName } from '../../lib/trace/objects.ts'
import { isSecret } from '../report/object-events.ts'
import {
  allEqual,
  type StateDifference,
  stateDifferencesOf,
  differingPaths,
  type ObjectGroup,
  groupFieldPaths,
  comparedGroupsOf,
  groupTextAt,
} from './differences.ts'
import { type ExemptionContext, type Exemption, exemptions } from './exemptions.ts'
import { isRace } from './races.ts'
import type { StateSnapshot } from './snapshot.ts'
import type { Problem } from './types.ts'

export interface VerdictEvidence extends Omit<ExemptionContext, 'withoutMissedStep'> {
  /** The states of fault-free runs. */
  readonly references: readonly StateSnapshot[]
  /** If the controller missed the step before: the states of fault-free runs that omit it. */
  readonly alternatives?: readonly StateSnapshot[]
}

export interface TrialVerdict {
  /** At most one for each object. Differences in fields come last. */
  readonly problems: readonly Problem[]
  readonly exempted: readonly Judged[]
}

type Judged = StateDifference & { readonly exemption: Exemption | undefined }

export function trialVerdictOf(evidence: VerdictEvidence, actual: StateSnapshot): TrialVerdict {
  const judged = judge(evidence, actual)
  const remaining = judged.filter(({ exemption }) => !exemption)
  const problems = remaining
    .map((difference) => {
      const own = remaining.filter(({ id }) => id === difference.id)
      return difference === own[0] ? problemOf(difference, own) : undefined
    })
    .filter(isDefined)
  return {
    problems: problems.sort((a, b) => Number(a.type === 'different') - Number(b.type === 'different')),
    exempted: judged.filter(({ exemption }) => exemption),
  }
}

/**
 * Finds the races between identical runs. They must not settle with different specs, or with a custom
 * resource in different phases.
 */
export function racesOf(evidence: VerdictEvidence, actual: StateSnapshot): readonly Problem[] {
  // If a controller cannot reach its pods, its progress depends on when its connections time out, so no
  // difference counts.
  if (evidence.lacksStub) return []
  return judge(evidence, actual)
    .filter((difference) => !difference.exemption && isRace(difference, [...evidence.references, actual]))
    .map((difference) => problemOf(difference, [difference]))
}

/** What the references disagree on: the sizes of groups, and fields. */
export function referenceVariationsOf(
  references: readonly StateSnapshot[],
): Record<'counts' | 'fields', readonly string[]> {
  const subjects = comparedGroupsOf(references)
  return {
    counts: subjects
      .filter(({ expected }) => !allEqual(expected.map(({ length }) => length)))
      .map(({ id }) => id),
    fields: subjects.flatMap(({ id, expected }) => differingPaths(expected).map((path) => `${id} ${path}`)),
  }
}

function judge(
  { references, alternatives = [], ...given }: VerdictEvidence,
  actual: StateSnapshot,
): readonly Judged[] {
  const withoutMissedStep =
    alternatives.length === 0
      ? undefined
      : judge({ ...given, references: alternatives }, actual).filter(({ exemption }) => !exemption)
  const names = trusted<readonly Exemption[]>(Object.keys(exemptions))
  return stateDifferencesOf(references, actual).map((difference) => ({
    ...difference,
    exemption: names.find((name) => exemptions[name](difference, { ...given, withoutMissedStep })),
  }))
}

function problemOf(
  { aspect, id: subject, expected, found }: StateDifference,
  all: readonly StateDifference[],
): Problem {
  if (aspect === 'deletion')
    return { type: 'wrongly deleted', subject, details: [`the controller deleted it${aftermathOf(found)}`] }
  if (aspect !== 'count') return { type: 'different', subject, details: all.flatMap(diffOf) }
  const sizes = expected.map(({ length }) => length)
  const min = Math.min(...sizes)
  const max = Math.max(...sizes)
  const range = min === max ? min : `${min} to ${max}`
  const counts = subject.includes('*') ? [`expected ${range}, found ${found.length}`] : []
  if (max === 0) return { type: 'leaked', subject, details: [...counts, ...listing('+', found)] }
  if (found.length === 0)
    return { type: 'missing', subject, details: [...counts, ...listing('-', expected[0])] }
  return { type: found.length < min ? 'missing' : 'duplicated', subject, details: counts }
}

function aftermathOf([object]: ObjectGroup): string {
  if (object === undefined) return ''
  return object.fields['metadata.deletionTimestamp']
    ? '; it is terminating, and will be gone once its finalizers are removed'
    : ', and what exists now is a replacement'
}

function diffOf({
  aspect,
  expected: [expected = []],
  found,
  path,
  original,
}: StateDifference): readonly string[] {
  if (aspect === 'survival') return [`- ${path}: that of a replacement`, `+ ${path}: unchanged`]
  const wanted = aspect === 'copy' ? [`- ${path}: the same as ${original}`] : line('-', expected, path)
  return [...wanted, ...line('+', found, path)]
}

function listing(sign: string, group: ObjectGroup = []): readonly string[] {
  const paths = groupFieldPaths([group]).filter((path) => !/^metadata\.(?!finalizers|deletion)/.test(path))
  return paths.flatMap((path) => line(sign, group, path))
}

function line(sign: string, group: ObjectGroup, path: string): readonly string[] {
  const text = groupTextAt(group, path)
  // The data of a Secret is already hashed.
  const isHidden =
    !path.startsWith('data.') && group.some(({ id }) => isSecret(splitObjectName(id).kind, path))
  return text === '' ? [] : [`${sign} ${path}: ${isHidden ? '(hidden)' : text}`]
}
