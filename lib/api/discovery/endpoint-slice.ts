/**
 * EndpointSlice (discovery.k8s.io/v1): up to a thousand endpoints of a Service.
 *
 * Source: kubernetes pkg/apis/discovery/{v1/defaults,validation/validation}.go.
 */
import { endpointNameProblems, endpointPortProblems } from '../core/endpoints.ts'
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, unset } from '../meta/columns.ts'
import {
  checkCount,
  checkEach,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireEnum,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { mapFields } from '../meta/field-pattern.ts'
import { parseIpAddress } from '../meta/ip-address.ts'
import { nonSpecialIpProblems } from '../meta/ip-validation.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems, labelValueProblems } from '../meta/names.ts'
import type { Endpoint, EndpointSlice } from '../types.ts'

const addressTypes = ['FQDN', 'IPv4', 'IPv6']
const endpointsMax = 1000
const portsMax = 20_000
const addressesMax = 100
const hintsMax = 8
const shownMax = 3

function setDefaults(slice: EndpointSlice): EndpointSlice {
  return withFields(slice, {
    ports: mapList(slice.ports, (port) => withDefaults(port, { name: '', protocol: 'TCP' })),
  })
}

/**
 * Defaults `endpoints` to an empty list, which clients expect. Drops `deprecatedTopology`, which only the
 * removed v1beta1 API could set.
 */
function prepare(slice: EndpointSlice): EndpointSlice {
  return mapFields(withDefaults(slice, { endpoints: [] }), 'endpoints.*.deprecatedTopology', () => undefined)
}

function validate({ addressType = '', endpoints, ports }: Partial<EndpointSlice>): FieldErrors {
  const addressProblems = (at: string, address: string): FieldErrors => {
    if (addressType === 'FQDN') return checkText(at, address, domainNameProblems)
    if (parseIpAddress(address)?.family === addressType) return nonSpecialIpProblems(at, address)
    return [invalidValue(at, address, `must be an ${addressType} address`)]
  }
  return collect(
    requireEnum('addressType', addressType, addressTypes),
    checkCount('endpoints', endpoints, endpointsMax),
    checkEach('endpoints', endpoints, (at, { addresses }) =>
      collect(
        !addresses?.length && required(`${at}.addresses`, 'must contain at least 1 address'),
        checkCount(`${at}.addresses`, addresses, addressesMax),
        checkEach(`${at}.addresses`, addresses, addressProblems),
      ),
    ),
    checkCount('ports', ports, portsMax),
    checkUnique('ports', ports, 'name'),
    checkEach('ports', ports, endpointPortProblems),
    checkEach('endpoints', endpoints, endpointNameProblems),
    checkEach('endpoints', endpoints, hintProblems),
  )
}

function domainNameProblems(address: string): readonly string[] {
  const labels = address.replace(/\.$/, '').split('.')
  if (labels.length < 2) return ['should be a domain with at least two segments separated by dots']
  return [
    ...dns1123SubdomainProblems(labels.join('.')),
    ...labels.flatMap((label) => dns1123LabelProblems(label)),
  ]
}

function listText(texts: readonly string[]): string {
  if (texts.length === 0) return unset
  const shown = texts.slice(0, shownMax).join(',')
  return texts.length > shownMax ? `${shown} + ${texts.length - shownMax} more...` : shown
}

const columns: readonly TableColumn<EndpointSlice>[] = [
  nameColumn(),
  column('AddressType', 'IPv4, IPv6 or FQDN.', ({ addressType }) => addressType ?? ''),
  column('Ports', 'Ports of every endpoint.', ({ ports }) =>
    listText((ports ?? []).map(({ port, name }) => (port === undefined ? name || '*' : String(port)))),
  ),
  column('Endpoints', 'Endpoint addresses.', ({ endpoints }) =>
    listText((endpoints ?? []).flatMap(({ addresses }) => addresses ?? [])),
  ),
  ageColumn(),
]

function hintProblems(at: string, { hints }: Endpoint): FieldErrors {
  const rules = [
    ['forZones', labelValueProblems],
    ['forNodes', dns1123SubdomainProblems],
  ] as const
  return rules.flatMap(([list, rule]) => {
    const field = `${at}.hints.${list}`
    const names = hints?.[list] ?? []
    return collect(
      checkCount(field, names, hintsMax),
      checkUnique(field, names, 'name'),
      checkEach(field, names, (itemPath, { name }) => checkText(`${itemPath}.name`, name ?? '', rule)),
    )
  })
}

export const endpointSlices = defineKind<EndpointSlice>({
  group: 'discovery.k8s.io',
  version: 'v1',
  kind: 'EndpointSlice',
  resource: 'endpointslices',
  namespaced: true,
  definition: 'io.k8s.api.discovery.v1.EndpointSlice',
  hasGeneration: true,
  generationCounts: 'labels',
  setDefaults,
  prepareForCreate: prepare,
  prepareForUpdate: prepare,
  validate,
  warnings: ({ addressType }) =>
    addressType === 'FQDN' ? ['spec.addressType: FQDN endpoints are deprecated'] : [],
  validateUpdate: (next, previous) =>
    next.addressType === previous.addressType
      ? []
      : [invalidValue('addressType', next.addressType, 'field is immutable')],
  columns,
})
