/** IPAddress (networking.k8s.io/v1): records the allocation of one IP address. */
import { immutableProblems } from '../apps/workload-validation.ts'
import { ageColumn, column, nameColumn } from '../meta/columns.ts'
import { checkText, collect, requireText } from '../meta/field-checks.ts'
import { type FieldError, invalidValue, required } from '../meta/field-error.ts'
import { formatIpAddress, parseIpAddress } from '../meta/ip-address.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123SubdomainProblems, pathSegmentProblems } from '../meta/names.ts'
import type { IPAddress } from '../types.ts'

const managedByLabel = 'ipaddress.kubernetes.io/managed-by'
/** Marks IPAddresses created by the Service IP allocator. */
export const serviceAllocatorLabels = { [managedByLabel]: 'ipallocator.k8s.io' } as const

/** Whether the Service IP allocator manages this IPAddress. */
export function isOfService({ metadata }: Pick<IPAddress, 'metadata'>): boolean {
  return metadata.labels?.[managedByLabel] === serviceAllocatorLabels[managedByLabel]
}

function validate({ metadata, spec }: IPAddress): readonly FieldError[] {
  const name = metadata.name ?? ''
  const address = parseIpAddress(name)
  const problems: FieldError[] =
    address && formatIpAddress(address) === name
      ? []
      : [invalidValue('metadata.name', name, 'must be a valid IP address in canonical format')]
  if (spec?.parentRef === undefined) return [...problems, required('spec.parentRef')]
  const parent = spec.parentRef
  return collect(
    problems,
    checkText('spec.parentRef.group', parent.group || undefined, dns1123SubdomainProblems),
    requireText('spec.parentRef.resource', parent.resource, pathSegmentProblems),
    requireText('spec.parentRef.name', parent.name, pathSegmentProblems),
    checkText('spec.parentRef.namespace', parent.namespace, pathSegmentProblems),
  )
}

function parentText({ spec }: IPAddress): string {
  const parent = spec?.parentRef
  if (parent === undefined) return ''
  const resource = (parent.group ?? '') === '' ? parent.resource : `${parent.resource}.${parent.group}`
  return `${resource}/${(parent.namespace ?? '') === '' ? '' : `${parent.namespace}/`}${parent.name}`
}

export const ipAddresses = defineKind<IPAddress>({
  group: 'networking.k8s.io',
  version: 'v1',
  kind: 'IPAddress',
  resource: 'ipaddresses',
  namespaced: false,
  definition: 'io.k8s.api.networking.v1.IPAddress',
  shortNames: ['ip'],
  nameFormat: 'path-segment',
  validate,
  validateUpdate: (next, previous) =>
    immutableProblems(next.spec?.parentRef, previous.spec?.parentRef, 'spec.parentRef'),
  columns: [
    nameColumn(),
    column('ParentRef', 'The object that the address is allocated to.', parentText),
    ageColumn(),
  ],
  selectableFields: {
    'spec.parentRef.name': ({ spec }) => spec?.parentRef?.name ?? '',
  },
})
