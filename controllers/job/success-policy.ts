/**
 * A Job's successPolicy: indexes that suffice, though others have not succeeded. Pure.
 * Source: KEP-3998; Kubernetes pkg/controller/job/success_policy.go.
 */
import type { Job } from '../../api/persisted.ts'
import { parseIndexes } from './indexes.ts'

/** Says which rule is met; undefined when none is. */
export function metCriterion({ spec }: Job, succeeded: ReadonlySet<number>): string | undefined {
  const rules = succeeded.size === 0 ? [] : (spec?.successPolicy?.rules ?? [])
  const index = rules.findIndex(({ succeededIndexes, succeededCount }) => {
    if (succeededIndexes === undefined)
      return succeededCount !== undefined && succeeded.size >= succeededCount
    const wanted = parseIndexes(succeededIndexes, spec?.completions ?? 0)
    const found = [...wanted].filter((each) => succeeded.has(each)).length
    if (wanted.size === 0) return false
    return found === wanted.size || (succeededCount !== undefined && found >= succeededCount)
  })
  return index < 0 ? undefined : `Matched rules at index ${index}`
}
