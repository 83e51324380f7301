/** Helpers for status conditions. A list has at most one condition of each type. */

/** The fields shared by all condition types. */
export interface ConditionLike {
  readonly type: string
  readonly status: string
  readonly reason?: string | undefined
  readonly message?: string | undefined
  readonly lastTransitionTime?: string | undefined
}

export function findCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  type: string,
): C | undefined {
  return conditions?.find((condition) => condition.type === type)
}

export function isConditionTrue(conditions: readonly ConditionLike[] | undefined, type: string): boolean {
  return findCondition(conditions, type)?.status === 'True'
}

/**
 * Returns a new list in which `next` replaces the condition of the same type, or is appended.
 * `lastTransitionTime` is set to `nowText` (RFC 3339) only if the status changes.
 */
export function setCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  next: C,
  nowText: string,
): readonly C[] {
  const previous = findCondition(conditions, next.type)
  const keepsTime = previous !== undefined && previous.status === next.status
  const lastTransitionTime = keepsTime ? (previous.lastTransitionTime ?? nowText) : nowText
  const dated: C = { ...next, lastTransitionTime }
  if (previous === undefined) return [...(conditions ?? []), dated]
  return (conditions ?? []).map((condition) => (condition === previous ? dated : condition))
}

export function removeCondition<C extends ConditionLike>(
  conditions: readonly C[] | undefined,
  type: string,
): readonly C[] {
  return (conditions ?? []).filter((condition) => condition.type !== type)
}
