/** Tells new problems from those already reported, and derives the `ignore` rules that would silence one. */
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { Problem } from './types.ts'

/** A problem of these types does not end the scenario. That is all that "harmless" means here. */
const harmlessTypes: readonly Problem['type'][] = ['different', 'leaked', 'duplicated']
/** With more differing fields than this in one object, the rules name their parents. */
const rulesMax = 4

export class KnownProblems {
  readonly #keys = new Set<string>()

  add(problems: readonly Problem[]): void {
    for (const key of problems.flatMap(keysOf)) this.#keys.add(key)
  }

  hasAll(problems: readonly Problem[]): boolean {
    return problems.flatMap(keysOf).every((key) => this.#keys.has(key))
  }

  clear(): void {
    this.#keys.clear()
  }

  /**
   * Removes the known problems that do not end a run. If an object differs in both known and new fields,
   * only the new fields are kept.
   */
  withoutHarmless(problems: readonly Problem[]): readonly Problem[] {
    return problems
      .map((problem) => {
        if (!harmlessTypes.includes(problem.type)) return problem
        if (this.hasAll([problem])) return undefined
        if (problem.type !== 'different') return problem
        return {
          ...problem,
          details: problem.details.filter((line) => !this.hasAll([{ ...problem, details: [line] }])),
        }
      })
      .filter(isDefined)
  }
}

export function haveCommonProblem(a: readonly Problem[], b: readonly Problem[]): boolean {
  const keys = new Set(a.flatMap(keysOf))
  return b.flatMap(keysOf).some((key) => keys.has(key))
}

export function ignoreRulesOf(problems: readonly Problem[]): readonly string[] {
  if (problems.some(({ type }) => type === 'invariant' || type === 'crash loop' || type === 'step failed'))
    return []
  const rules = problems.flatMap((problem) => {
    const [kind = ''] = problem.subject.split(' ')
    const paths = shortened(pathsOf(problem))
    return paths.length === 0 ? [kind] : paths.map((path) => `${kind}:${path}`)
  })
  return [...new Set(rules)].filter((rule) => !rules.some((other) => rule.startsWith(`${other}:`)))
}

function keysOf(problem: Problem): readonly string[] {
  const title = `${problem.type} ${problem.subject}`
  return problem.type === 'different' ? pathsOf(problem).map((path) => `${title} ${path}`) : [title]
}

function pathsOf({ type, details, fields = [] }: Problem): readonly string[] {
  if (type === 'different') return details.map((line) => /^[-+] (.+?): /.exec(line)?.[1]).filter(isDefined)
  return fields
}

/**
 * Shortens field paths to their parents, so that fewer `ignore` rules cover them. A dot can also be part of a
 * key, so a path is cut only at a list item or after its first field.
 */
function shortened(paths: readonly string[]): readonly string[] {
  const cuts = [/^.*\.conditions\[[^\]]*\]/, /^[^[]*\[[^\]]*\]/, /^metadata\.\w+|^\w+/]
  let result = paths
  for (const [index, cut] of cuts.entries()) {
    if (index > 0 && result.length <= rulesMax) break
    result = [...new Set(result.map((path) => cut.exec(path)?.[0] ?? path))]
  }
  return result
}
