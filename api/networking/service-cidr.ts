/** ServiceCIDR (networking.k8s.io/v1): a range that Services get their addresses from. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import type { FieldError } from '../meta/field-error.ts'
import { invalidValue, required, tooMany } from '../meta/field-error.ts'
import { allMetadata } from '../kind.ts'
import { parseIpBlock } from '../meta/ip-address.ts'
import { ipBlockProblems } from '../meta/ip-validation.ts'
import { defineKind } from '../meta/kind-definition.ts'
import type { ServiceCIDR } from '../types.ts'

/** The ServiceCIDR that shows the API servers' `--service-cluster-ip-range`. */
export const defaultServiceCidrName = 'kubernetes'

function validate({ spec }: ServiceCIDR): readonly FieldError[] {
  const cidrs = spec?.cidrs ?? []
  if (cidrs.length === 0) return [required('spec.cidrs', 'at least one CIDR required')]
  const problems: FieldError[] = cidrs.length > 2 ? [tooMany('spec.cidrs', cidrs.length, 2)] : []
  cidrs.forEach((cidr, index) => {
    problems.push(...ipBlockProblems(`spec.cidrs[${index}]`, cidr))
  })
  const families = cidrs.map((cidr) => parseIpBlock(cidr)?.family)
  if (cidrs.length === 2 && families[0] === families[1])
    problems.push(
      invalidValue(
        'spec.cidrs',
        cidrs,
        'may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/96',
      ),
    )
  return problems
}

/** The resource `servicecidrs`. */
export const serviceCIDRs = defineKind<ServiceCIDR>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'ServiceCIDR',
  resource: 'servicecidrs',
  namespaced: false,
  definition: 'io.k8s.api.networking.v1.ServiceCIDR',
  statusKeeps: allMetadata,
  hasStatus: true,
  hasGeneration: true,
  validate,
  validateUpdate: (next, previous) => immutableProblems(next.spec?.cidrs, previous.spec?.cidrs, 'spec.cidrs'),
  columns: [
    nameColumn(),
    column('CIDRs', 'The ranges.', ({ spec }) => (spec?.cidrs ?? []).join(',')),
    ageColumn(),
  ],
})
