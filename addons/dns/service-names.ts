/**
 * Derives DNS data from a Service and its EndpointSlices. Pure.
 *
 * Only ready endpoints count. With `publishNotReadyAddresses`, the endpoints controller marks all of them
 * ready. Source: kubernetes/dns docs/specification.md 2.3 to 2.5.
 */
import type { EndpointSlice, Service } from '../../lib/api/persisted.ts'
import { dashed, type EndpointNames, type PortName, type ServiceNames } from './names.ts'

export const sliceServiceLabel = 'kubernetes.io/service-name'

export function serviceNames(service: Service, slices: readonly EndpointSlice[]): ServiceNames {
  const { metadata, spec } = service
  const base = { namespace: metadata.namespace, name: metadata.name }
  if (spec.type === 'ExternalName')
    return { ...base, addresses: [], externalName: spec.externalName ?? '', ports: [], endpoints: [] }
  const addresses = spec.clusterIPs ?? [spec.clusterIP ?? '']
  return {
    ...base,
    addresses: addresses.filter((address) => address !== '' && address !== 'None'),
    ports: (spec.ports ?? []).map(portName),
    endpoints: slices.flatMap(endpointNames),
  }
}

function endpointNames(slice: EndpointSlice): readonly EndpointNames[] {
  if (slice.addressType === 'FQDN') return []
  const ports = (slice.ports ?? []).map(portName)
  return (slice.endpoints ?? [])
    .filter(({ conditions }) => conditions?.ready !== false)
    .flatMap(({ addresses, hostname }) =>
      addresses.map((address) => ({ hostname: hostname || dashed(address), address, ports })),
    )
}

function portName(port: { name?: string; protocol?: string; port?: number }): PortName {
  return { name: port.name ?? '', protocol: (port.protocol ?? 'TCP').toLowerCase(), port: port.port ?? 0 }
}
