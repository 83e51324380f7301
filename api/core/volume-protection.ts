/**
 * The finalizers that keep claims and volumes while they are used. The API server adds them, controllers take
 * them away.
 */
export const claimProtection = 'kubernetes.io/pvc-protection'
export const volumeProtection = 'kubernetes.io/pv-protection'
