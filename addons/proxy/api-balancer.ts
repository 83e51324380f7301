/**
 * Sends the traffic of the `kubernetes` Service through a load balancer on the apiservers' host, which moves
 * clients away from an apiserver that freezes. The API still lists the apiservers as the Service's endpoints,
 * for metrics scrapers and for NetworkPolicies.
 */
import { aliasTargetOf } from '../../lib/api/discovery/apiserver-aliases.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'

/**
 * Returns the slices with `port` in place of the apiservers' own ports, and without the apiservers' alias
 * addresses.
 */
export function throughBalancer(
  slices: readonly EndpointSlice[],
  port: number | undefined,
): readonly EndpointSlice[] {
  if (port === undefined) return slices
  const isApi = ({ metadata }: EndpointSlice): boolean =>
    metadata.namespace === 'default' && metadata.labels?.['kubernetes.io/service-name'] === 'kubernetes'
  const redirected = (slice: EndpointSlice): EndpointSlice => ({
    ...slice,
    ports: (slice.ports ?? []).map((each) => ({ ...each, port })),
    endpoints: (slice.endpoints ?? []).map((each) => ({
      ...each,
      addresses: each.addresses.map((address) => aliasTargetOf(slice, address)?.host ?? address),
    })),
  })
  return slices.map((slice) => (isApi(slice) ? redirected(slice) : slice))
}
