/** Services and EndpointSlices for DNS tests. */
import type { EndpointSlice, Service, Unsaved } from '../../../lib/api/persisted.ts'
import { persisted } from '../../../lib/api/testing/persisted-meta.ts'
import type { Endpoint, ServiceSpec } from '../../../lib/api/types.ts'

export function dnsTestService(name: string, spec: Partial<ServiceSpec>, namespace = 'default'): Service {
  const clusterIPs = spec.clusterIP === undefined ? undefined : [spec.clusterIP]
  return persisted<Unsaved<Service>>({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace },
    spec: { type: 'ClusterIP', clusterIPs, ...spec },
  })
}

export function dnsTestSlice(
  service: string,
  endpoints: readonly (Partial<Endpoint> & { readonly ip: string })[],
  namespace = 'default',
): EndpointSlice {
  return persisted<Unsaved<EndpointSlice>>({
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: `${service}-1`, namespace, labels: { 'kubernetes.io/service-name': service } },
    addressType: 'IPv4',
    ports: [{ name: 'http', protocol: 'TCP', port: 8080 }],
    endpoints: endpoints.map(({ ip, ...rest }) => ({
      addresses: [ip],
      conditions: { ready: true },
      ...rest,
    })),
  })
}
