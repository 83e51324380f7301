/**
 * Lease (coordination.k8s.io/v1): used for leader election and heartbeats.
 *
 * Source: pkg/apis/coordination/validation.
 */
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkBounds, collect, type FieldErrors } from '../meta/field-checks.ts'
import { invalidValue } from '../meta/field-error.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { Lease } from '../types.ts'

function validate({ spec = {} }: Lease): FieldErrors {
  const { leaseDurationSeconds: duration = 1, leaseTransitions } = spec
  return collect(
    duration <= 0 && invalidValue('spec.leaseDurationSeconds', duration, 'must be greater than 0'),
    checkBounds('spec.leaseTransitions', leaseTransitions, 0),
  )
}

export const leases = defineKind<Lease>({
  group: 'coordination.k8s.io',
  version: 'v1',
  kind: 'Lease',
  resource: 'leases',
  namespaced: true,
  definition: 'io.k8s.api.coordination.v1.Lease',
  createsOnUpdate: true,
  updatesUnconditionally: false,
  validate,
  columns: [
    nameColumn(),
    column('Holder', 'Identity of the current holder.', ({ spec }) => spec?.holderIdentity ?? ''),
    ageColumn(),
  ],
})
