/**
 * Evaluates a Job's successPolicy, which lets it complete before all indexes have succeeded. Pure.
 * Source: KEP-3998; Kubernetes pkg/controller/job/success_policy.go.
 */
import type { Job } from '../../lib/api/persisted.ts'
import { parseIndexes } from './indexes.ts'

/** Returns a message that identifies the satisfied rule, if any. */
export function metCriterion({ spec }: Job, succeeded: ReadonlySet<number>): string | undefined {
  const rules = succeeded.size === 0 ? [] : (spec.successPolicy?.rules ?? [])
  const index = rules.findIndex(({ succeededIndexes, succeededCount }) => {
    if (succeededIndexes === undefined)
      return succeededCount !== undefined && succeeded.size >= succeededCount
    const wanted = parseIndexes(succeededIndexes, spec.completions ?? 0)
    const found = [...wanted].filter((each) => succeeded.has(each)).length
    if (wanted.size === 0) return false
    return found === wanted.size || (succeededCount !== undefined && found >= succeededCount)
  })
  return index < 0 ? undefined : `Matched rules at index ${index}`
}
