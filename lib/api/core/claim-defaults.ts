/** Defaulting for PersistentVolumeClaims. */
import { withDefaults, withFields } from '../meta/json.ts'
import type { PersistentVolumeClaim } from '../types.ts'

export function setClaimDefaults(claim: PersistentVolumeClaim): PersistentVolumeClaim {
  return withFields(claim, { spec: withDefaults(claim.spec ?? {}, { volumeMode: 'Filesystem' }) })
}

/** `dataSource` and `dataSourceRef` mirror each other unless the reference is cross-namespace. */
export function withMirroredDataSource(claim: PersistentVolumeClaim): PersistentVolumeClaim {
  const { spec } = claim
  if (spec === undefined) return claim
  const dataSource = spec.dataSourceRef?.namespace === undefined ? spec.dataSourceRef : undefined
  return withFields(claim, { spec: withDefaults(spec, { dataSource, dataSourceRef: spec.dataSource }) })
}
