import t from 'tap'
import type { Node, Service, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { hintedZones, zoneLabel } from './zone-hints.ts'

const service: Service = persisted<Unsaved<Service>>({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: persistedMeta({ annotations: { 'service.kubernetes.io/topology-mode': 'Auto' } }),
})

/** Each letter is the zone of one node or endpoint, and `-` means no zone. */
function hints(zonesOf: { nodes: string; endpoints: string }): string {
  const nodes = zonesOf.nodes.split('').map(
    (zone): Node =>
      persisted<Unsaved<Node>>({
        apiVersion: 'v1',
        kind: 'Node',
        metadata: persistedMeta({ labels: zone === '-' ? {} : { [zoneLabel]: zone } }),
        status: { allocatable: { cpu: '4' }, conditions: [{ type: 'Ready', status: 'True' }] },
      }),
  )
  const endpoints = zonesOf.endpoints
    .split('')
    .map((zone, index) => ({ addresses: [`10.0.0.${index}`], zone, conditions: { ready: true } }))
  const zones = hintedZones(service, endpoints, () => nodes)
  return endpoints.map((endpoint) => zones.get(endpoint) ?? '-').join('')
}

t.test('endpoints are allocated to zones by CPU share, preferring local ones', async (t) => {
  t.equal(hints({ nodes: 'ab', endpoints: 'abab' }), 'abab')
  t.equal(hints({ nodes: 'ab', endpoints: 'aaab' }), 'aabb')
  t.equal(hints({ nodes: 'aaab', endpoints: 'abbb' }), 'abaa')
})

t.test('there are no hints when a zone would be overloaded, or zones are unknown', async (t) => {
  t.equal(hints({ nodes: 'ab', endpoints: 'aab' }), '---')
  t.equal(hints({ nodes: 'ab-', endpoints: 'ab' }), '--')
  t.equal(hints({ nodes: 'aa', endpoints: 'aa' }), '--')
})
