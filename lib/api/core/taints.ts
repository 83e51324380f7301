/**
 * Taints and tolerations.
 *
 * Source: kubernetes staging/src/k8s.io/component-helpers/scheduling/corev1,
 * k8s.io/api/core/v1/toleration.go.
 */
import type { Taint, Toleration } from '../types.ts'

/** An empty key with operator Exists matches all keys. An empty effect matches all effects. */
export function toleratesTaint(toleration: Toleration, taint: Taint): boolean {
  const { key = '', operator = 'Equal', value = '', effect = '' } = toleration
  if (effect !== '' && effect !== taint.effect) return false
  if (key !== '' && key !== taint.key) return false
  if (operator === '' || operator === 'Equal') return key !== '' && value === (taint.value ?? '')
  return operator === 'Exists'
}

export function isTaintTolerated(tolerations: readonly Toleration[] | undefined, taint: Taint): boolean {
  return (tolerations ?? []).some((toleration) => toleratesTaint(toleration, taint))
}

/** Returns the first untolerated taint that has one of the given effects, if any. */
export function findUntoleratedTaint(
  taints: readonly Taint[] | undefined,
  tolerations: readonly Toleration[] | undefined,
  effects: readonly string[],
): Taint | undefined {
  return (taints ?? []).find(
    (taint) => effects.includes(taint.effect) && !isTaintTolerated(tolerations, taint),
  )
}

/** A taint is identified by its key and effect. */
export function isSameTaint(a: Taint, b: Taint): boolean {
  return a.key === b.key && a.effect === b.effect
}
