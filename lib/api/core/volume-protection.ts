/**
 * Finalizers that block the deletion of claims and volumes in use. The API server adds them and controllers
 * remove them.
 */
export const claimProtection = 'kubernetes.io/pvc-protection'
export const volumeProtection = 'kubernetes.io/pv-protection'
