/** Defaulting for PersistentVolumeClaims. */
import { withDefaults, withFields } from '../meta/json.ts'
import type { PersistentVolumeClaim } from '../types.ts'

export function setClaimDefaults(claim: PersistentVolumeClaim): PersistentVolumeClaim {
  const spec = withDefaults(claim.spec ?? {}, { volumeMode: 'Filesystem' })
  // dataSource and dataSourceRef mirror each other unless the reference is cross-namespace.
  const mirrored = withDefaults(spec, {
    dataSourceRef: spec.dataSource,
    ...(spec.dataSourceRef !== undefined && spec.dataSourceRef.namespace === undefined
      ? { dataSource: spec.dataSourceRef }
      : {}),
  })
  return withFields(claim, { spec: mirrored })
}
