/** ServiceCIDR (networking.k8s.io/v1): a range from which cluster IPs are allocated. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { allMetadata } from '../kind.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkEach, collect } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { parseIpBlock } from '../meta/ip-address.ts'
import { dualStackProblems, ipBlockProblems } from '../meta/ip-validation.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ServiceCIDR } from '../types.ts'

/** The ServiceCIDR that mirrors `--service-cluster-ip-range`. */
export const defaultServiceCidrName = 'kubernetes'

function validate({ spec }: ServiceCIDR): readonly FieldError[] {
  const cidrs = spec?.cidrs ?? []
  if (cidrs.length === 0) return [required('spec.cidrs', 'at least one CIDR required')]
  return collect(
    dualStackProblems('spec.cidrs', cidrs, 'CIDR'),
    checkEach('spec.cidrs', cidrs, (at, cidr) =>
      parseIpBlock(cidr)?.hasHostBits
        ? [invalidValue(at, cidr, 'must not have bits set beyond the prefix length')]
        : ipBlockProblems(at, cidr),
    ),
  )
}

export const serviceCIDRs = defineKind<ServiceCIDR>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'ServiceCIDR',
  resource: 'servicecidrs',
  namespaced: false,
  definition: 'io.k8s.api.networking.v1.ServiceCIDR',
  statusKeeps: allMetadata,
  hasStatus: true,
  validate,
  // A range of the other family may be added.
  validateUpdate: (next, previous) =>
    immutableProblems(
      next.spec?.cidrs?.slice(0, previous.spec?.cidrs?.length),
      previous.spec?.cidrs,
      'spec.cidrs',
    ),
  columns: [
    nameColumn(),
    column('CIDRs', 'Service IP ranges.', ({ spec }) => (spec?.cidrs ?? []).join(',')),
    ageColumn(),
  ],
})
