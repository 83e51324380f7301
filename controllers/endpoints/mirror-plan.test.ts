import t from 'tap'
import type { Endpoints, EndpointSlice, Service, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { planMirror } from './mirror-plan.ts'

const metadata = persistedMeta({ name: 'db', namespace: 'default', uid: 'uid-db' })
const service: Service = persisted<Unsaved<Service>>({
  apiVersion: 'v1',
  kind: 'Service',
  metadata,
  spec: { ports: [{ port: 5432 }] },
})

function endpointsOf(ips: readonly string[], more: Partial<Endpoints['metadata']> = {}): Endpoints {
  return persisted<Unsaved<Endpoints>>({
    apiVersion: 'v1',
    kind: 'Endpoints',
    metadata: persistedMeta({ ...metadata, labels: { team: 'a' }, ...more }),
    subsets: [
      {
        addresses: ips.map((ip) => ({ ip })),
        notReadyAddresses: [{ ip: '10.0.0.99' }],
        ports: [{ name: 'sql', port: 5432, protocol: 'TCP' }],
      },
    ],
  })
}

t.test('each address family gets its own slices, and a second sync writes nothing', (t) => {
  const endpoints = endpointsOf(['10.0.0.1', 'fd00::1'])
  const plan = planMirror({ endpoints, service, slices: [] })
  t.match(plan.create, [
    {
      addressType: 'IPv4',
      metadata: {
        labels: {
          team: 'a',
          'kubernetes.io/service-name': 'db',
          'endpointslice.kubernetes.io/managed-by': 'endpointslicemirroring-controller.k8s.io',
        },
        ownerReferences: [{ kind: 'Endpoints', name: 'db' }],
      },
      endpoints: [
        { addresses: ['10.0.0.1'], conditions: { ready: true } },
        { addresses: ['10.0.0.99'], conditions: { ready: false } },
      ],
      ports: [{ name: 'sql', port: 5432, protocol: 'TCP' }],
    },
    { addressType: 'IPv6', endpoints: [{ addresses: ['fd00::1'] }] },
  ])
  const again = planMirror({ endpoints, service, slices: plan.create.map(persisted) })
  t.same(again, { create: [], update: [], delete: [] })
  t.end()
})

t.test('Endpoints that are being deleted get no new slice', async (t) => {
  const endpoints = endpointsOf(['10.0.0.1'], { deletionTimestamp: '2026-01-01T00:00:00Z' })
  t.same(planMirror({ endpoints, service, slices: [] }).create, [])
})

t.test('nothing is mirrored with a selector, without a Service, or with skip-mirror', (t) => {
  const endpoints = endpointsOf(['10.0.0.1'])
  const slices = planMirror({ endpoints, service, slices: [] }).create.map(persisted)
  const left = (observed: { endpoints?: Endpoints; service?: Service; slices?: readonly EndpointSlice[] }) =>
    slices.length - planMirror({ endpoints, service, slices, ...observed }).delete.length
  t.equal(left({}), 1)
  t.equal(left({ service: { ...service, spec: { ...service.spec, selector: { app: 'db' } } } }), 0)
  t.equal(planMirror({ endpoints, service: undefined, slices }).delete.length, 1)
  t.equal(planMirror({ endpoints: undefined, service, slices }).delete.length, 1)
  const labels = { 'endpointslice.kubernetes.io/skip-mirror': 'true' }
  t.equal(left({ endpoints: endpointsOf(['10.0.0.1'], { labels }) }), 0)
  const annotations = { 'control-plane.alpha.kubernetes.io/leader': '{}' }
  t.equal(left({ endpoints: endpointsOf(['10.0.0.1'], { annotations }) }), 0)
  t.end()
})
