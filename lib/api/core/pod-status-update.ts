/** Keeps the parts of a pod's status that a client built for an earlier release would clear. */
import { mapList, withFields } from '../meta/json.ts'
import type { Pod } from '../types.ts'

export function withKeptStatusFields(next: Pod, { status: before = {} }: Pod): Pod {
  const { status = {} } = next
  // A type may occur more than once, so each previous condition is matched only once.
  const unmatched = [...(before.conditions ?? [])]
  const conditions = mapList(status.conditions, (condition) => {
    const index = unmatched.findIndex(({ type }) => type === condition.type)
    const [known] = index < 0 ? [] : unmatched.splice(index, 1)
    return withFields(condition, {
      observedGeneration: condition.observedGeneration || known?.observedGeneration,
    })
  })
  return withFields(next, {
    status: withFields(status, {
      conditions,
      observedGeneration: status.observedGeneration || before.observedGeneration,
      qosClass: status.qosClass ?? before.qosClass,
    }),
  })
}
