/** Endpoints (v1): the backend addresses of a Service. Superseded by EndpointSlice. */
import type { TableColumn } from '../kind.ts'
import { ageColumn, column, nameColumn, none } from '../meta/columns.ts'
import {
  checkEach,
  checkPort,
  checkText,
  collect,
  type FieldErrors,
  requireEnum,
  requireText,
} from '../meta/field-checks.ts'
import { required } from '../meta/field-error.ts'
import { nonSpecialIpProblems } from '../meta/ip-validation.ts'
import { mapList, withDefaults, withFields } from '../meta/json.ts'
import { defineKind } from '../meta/kind-definition.ts'
import { dns1123LabelProblems, dns1123SubdomainProblems, qualifiedNameProblems } from '../meta/names.ts'
import type { EndpointAddress, EndpointPort, Endpoints, EndpointSubset } from '../types.ts'
import { portProtocols } from './container-validation.ts'

const shownMax = 3

function setDefaults(endpointsObject: Endpoints): Endpoints {
  return withFields(endpointsObject, {
    subsets: mapList(endpointsObject.subsets, (subset) =>
      withFields(subset, { ports: mapList(subset.ports, (port) => withDefaults(port, { protocol: 'TCP' })) }),
    ),
  })
}

function validateSubset(
  { addresses, notReadyAddresses, ports = [] }: EndpointSubset,
  at: string,
): FieldErrors {
  const addressProblems = (field: string, address: EndpointAddress): FieldErrors =>
    collect(nonSpecialIpProblems(`${field}.ip`, address.ip ?? ''), endpointNameProblems(field, address))
  return collect(
    !addresses?.length &&
      !notReadyAddresses?.length &&
      required(at, 'must specify `addresses` or `notReadyAddresses`'),
    checkEach(`${at}.addresses`, addresses, addressProblems),
    checkEach(`${at}.notReadyAddresses`, notReadyAddresses, addressProblems),
    checkEach(`${at}.ports`, ports, (field, port) =>
      collect(
        ports.length > 1 && requireText(`${field}.name`, port.name),
        checkPort(`${field}.port`, port.port ?? 0),
        endpointPortProblems(field, port),
      ),
    ),
  )
}

function subsetTexts({ addresses, ports }: EndpointSubset): string[] {
  return (addresses ?? []).flatMap(({ ip }) =>
    (ports ?? []).length === 0 ? [ip] : (ports ?? []).map(({ port }) => `${ip}:${port}`),
  )
}

function addressesText({ subsets }: Endpoints): string {
  const texts = (subsets ?? []).flatMap(subsetTexts)
  if (texts.length === 0) return none
  const shown = texts.slice(0, shownMax).join(',')
  return texts.length > shownMax ? `${shown} + ${texts.length - shownMax} more...` : shown
}

const columns: readonly TableColumn<Endpoints>[] = [
  nameColumn(),
  column('Endpoints', 'Addresses and ports that are ready.', addressesText),
  ageColumn(),
]

/** Shared with EndpointSlice. */
export function endpointNameProblems(
  at: string,
  { hostname, nodeName }: Pick<EndpointAddress, 'hostname' | 'nodeName'>,
): FieldErrors {
  return collect(
    checkText(`${at}.hostname`, hostname, dns1123LabelProblems),
    checkText(`${at}.nodeName`, nodeName, dns1123SubdomainProblems),
  )
}

/** Shared with EndpointSlice. */
export function endpointPortProblems(
  at: string,
  { name, protocol, appProtocol }: Omit<EndpointPort, 'port'>,
): FieldErrors {
  return collect(
    name !== '' && checkText(`${at}.name`, name, dns1123LabelProblems),
    requireEnum(`${at}.protocol`, protocol, portProtocols),
    checkText(`${at}.appProtocol`, appProtocol, qualifiedNameProblems),
  )
}

export const endpoints = defineKind<Endpoints>({
  group: '',
  version: 'v1',
  kind: 'Endpoints',
  resource: 'endpoints',
  namespaced: true,
  definition: 'io.k8s.api.core.v1.Endpoints',
  deprecation: 'v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice',
  createsOnUpdate: true,
  shortNames: ['ep'],
  storagePath: 'services/endpoints',
  setDefaults,
  validate: ({ subsets }) =>
    (subsets ?? []).flatMap((subset, index) => validateSubset(subset, `subsets[${index}]`)),
  columns,
})
