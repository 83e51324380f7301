/**
 * Sets a CertificateSigningRequest's identity fields from the authenticated user, ignoring the request body,
 * and defaults its condition timestamps.
 * Source: k8s.io/kubernetes pkg/registry/certificates/certificates/strategy.go.
 */
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { CertificateSigningRequestStatus } from '../../lib/api/types.ts'
import { type Clock, formatTime } from '../../lib/platform/clock.ts'
import { type ResourceHook, unprepared } from './hooks.ts'

/** Only `/approval` can change these conditions. `/status` preserves them. */
const decisions = new Set(['Approved', 'Denied'])

export function certificateSigningRequestHook(parts: { readonly clock: Clock }): ResourceHook {
  return {
    async beforeCreate(scope, object) {
      const { user } = scope
      const spec = {
        ...Object.fromEntries(Object.entries(object['spec'] ?? {})),
        username: user.name,
        uid: user.uid || undefined,
        groups: user.groups,
        extra: user.extra,
      }
      return unprepared({ ...object, spec })
    },
    shapeStatus(next, previous) {
      const before = asKind('CertificateSigningRequest', previous).status?.conditions ?? []
      const status = withConditionTimes(next, previous, formatTime(parts.clock.wallMs()))
      const conditions = (status.conditions ?? []).map((condition) => {
        const known = decisions.has(condition.type) && before.find(({ type }) => type === condition.type)
        return known || condition
      })
      return { ...next, status: { ...status, conditions: conditions.length === 0 ? undefined : conditions } }
    },
  }
}

/** Fills in missing `lastUpdateTime` and `lastTransitionTime` values. */
export function withConditionTimes(
  next: KubeObject,
  previous: KubeObject,
  nowText: string,
): CertificateSigningRequestStatus {
  const status = asKind('CertificateSigningRequest', next).status ?? {}
  const before = asKind('CertificateSigningRequest', previous).status?.conditions ?? []
  const conditions = (status.conditions ?? []).map((condition) => {
    const same = before.find(
      ({ type, status: state }) => type === condition.type && state === condition.status,
    )
    return {
      ...condition,
      lastUpdateTime: condition.lastUpdateTime || nowText,
      lastTransitionTime: condition.lastTransitionTime || same?.lastTransitionTime || nowText,
    }
  })
  return { ...status, conditions }
}
