/**
 * Judges the state after one step, as a pure function of recorded runs: its differences, less the exemptions.
 */
import { trusted } from '../../lib/api/meta/json.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { partsOf } from '../../lib/trace/objects.ts'
import { isSecret } from '../report/object-events.ts'
import {
  allEqual,
  type Difference,
  differencesOf,
  differingPaths,
  type Group,
  pathsOf,
  subjectsOf,
  textAt,
} from './differences.ts'
import { type Circumstances, type Exemption, exemptions } from './exemptions.ts'
import { isRace } from './races.ts'
import type { Snapshot } from './snapshot.ts'
import type { Problem } from './types.ts'

export interface Evidence extends Omit<Circumstances, 'withoutMissedStep'> {
  /** The states of fault-free runs. */
  readonly references: readonly Snapshot[]
  /** If the controller missed the step before: the states of fault-free runs that omit it. */
  readonly alternatives?: readonly Snapshot[]
}

export interface Verdict {
  /** At most one for each object. Differences in fields come last. */
  readonly problems: readonly Problem[]
  readonly exempted: readonly Judged[]
}

type Judged = Difference & { readonly exemption: Exemption | undefined }

export function verdictOf(evidence: Evidence, actual: Snapshot): Verdict {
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

/** Identical runs must not settle with different specs, or with a custom resource in different phases. */
export function racesOf(evidence: Evidence, actual: Snapshot): readonly Problem[] {
  // How far a controller gets that cannot reach its pods depends on when its connections time out.
  if (evidence.lacksStub) return []
  return judge(evidence, actual)
    .filter((difference) => !difference.exemption && isRace(difference, [...evidence.references, actual]))
    .map((difference) => problemOf(difference, [difference]))
}

/** What the references disagree on: the sizes of groups, and fields. */
export function variationsOf(
  references: readonly Snapshot[],
): Record<'counts' | 'fields', readonly string[]> {
  const subjects = subjectsOf(references)
  return {
    counts: subjects
      .filter(({ expected }) => !allEqual(expected.map(({ length }) => length)))
      .map(({ id }) => id),
    fields: subjects.flatMap(({ id, expected }) => differingPaths(expected).map((path) => `${id} ${path}`)),
  }
}

function judge({ references, alternatives = [], ...given }: Evidence, actual: Snapshot): readonly Judged[] {
  const withoutMissedStep =
    alternatives.length === 0
      ? undefined
      : judge({ ...given, references: alternatives }, actual).filter(({ exemption }) => !exemption)
  const names = trusted<readonly Exemption[]>(Object.keys(exemptions))
  return differencesOf(references, actual).map((difference) => ({
    ...difference,
    exemption: names.find((name) => exemptions[name](difference, { ...given, withoutMissedStep })),
  }))
}

function problemOf(
  { aspect, id: subject, expected, found }: Difference,
  all: readonly Difference[],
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

function aftermathOf([object]: Group): string {
  if (object === undefined) return ''
  return object.fields['metadata.deletionTimestamp']
    ? '; it is terminating, and will be gone once its finalizers are removed'
    : ', and what exists now is a replacement'
}

function diffOf({ aspect, expected: [expected = []], found, path, original }: Difference): readonly string[] {
  if (aspect === 'survival') return [`- ${path}: that of a replacement`, `+ ${path}: unchanged`]
  const wanted = aspect === 'copy' ? [`- ${path}: the same as ${original}`] : line('-', expected, path)
  return [...wanted, ...line('+', found, path)]
}

function listing(sign: string, group: Group = []): readonly string[] {
  const paths = pathsOf([group]).filter((path) => !/^metadata\.(?!finalizers|deletion)/.test(path))
  return paths.flatMap((path) => line(sign, group, path))
}

function line(sign: string, group: Group, path: string): readonly string[] {
  const text = textAt(group, path)
  // The data of a Secret is already hashed.
  const isHidden = !path.startsWith('data.') && group.some(({ id }) => isSecret(partsOf(id).kind, path))
  return text === '' ? [] : [`${sign} ${path}: ${isHidden ? '(hidden)' : text}`]
}
