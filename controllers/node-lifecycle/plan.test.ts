import t from 'tap'
import { namespacedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { epochMs, testNode } from '../testing/objects.ts'
import {
  desiredNoExecute,
  evictionRate,
  graceMs,
  isUnresponsive,
  nextHealth,
  nextTaints,
  unknownConditions,
  startupGraceMs,
  unreachableTaint,
  zoneState,
} from './plan.ts'

const now = '2026-01-01T00:01:00Z'
const lease = (renewTime: string) => ({
  apiVersion: 'v1',
  kind: 'Lease',
  metadata: namespacedMeta({}),
  spec: { renewTime },
})

t.test('only a changed Lease counts as a heartbeat', (t) => {
  const node = testNode('n1')
  const first = nextHealth(undefined, { node, lease: lease('a'), monotonicMs: 0 })
  const same = nextHealth(first, { node, lease: lease('a'), monotonicMs: 30_000 })
  t.equal(same.seenMs, 0)
  t.notOk(isUnresponsive(node, same, graceMs))
  t.ok(isUnresponsive(node, same, graceMs + 1))
  t.equal(nextHealth(same, { node, lease: lease('b'), monotonicMs: 40_000 }).seenMs, 40_000)
  const deleted = nextHealth(same, { node, lease: undefined, monotonicMs: 40_000 })
  t.equal(deleted.seenMs, same.seenMs, 'the deletion of a Lease is no heartbeat')
  t.equal(nextHealth(deleted, { node, lease: lease('b'), monotonicMs: 45_000 }).seenMs, 45_000)
  const fresh = { ...node, status: {} }
  t.notOk(isUnresponsive(fresh, same, startupGraceMs))
  t.end()
})

t.test('the conditions of an unresponsive node are set to Unknown once', (t) => {
  const node = testNode('n1')
  const conditions = unknownConditions(node, now)
  t.match(
    conditions.find(({ type }) => type === 'Ready'),
    {
      status: 'Unknown',
      reason: 'NodeStatusUnknown',
      message: 'Kubelet stopped posting node status.',
    },
  )
  const silent = { ...node, status: { conditions } }
  t.equal(unknownConditions(silent, now), conditions)
  t.equal(desiredNoExecute(silent), unreachableTaint)
  t.end()
})

t.test('condition taints track the conditions, and other taints are preserved', (t) => {
  const foreign = { key: 'team', value: 'a', effect: 'NoSchedule' }
  const node = testNode('n1', { ready: 'Unknown', taints: { unschedulable: true, taints: [foreign] } })
  const taints = nextTaints(node, { noExecute: unreachableTaint, now })
  t.same(
    taints.map(({ key, effect }) => `${key}:${effect}`),
    [
      'team:NoSchedule',
      'node.kubernetes.io/unreachable:NoSchedule',
      'node.kubernetes.io/unschedulable:NoSchedule',
      'node.kubernetes.io/unreachable:NoExecute',
    ],
  )
  const tainted = { ...node, spec: { ...node.spec, taints } }
  t.equal(nextTaints(tainted, { noExecute: unreachableTaint, now }), taints)
  const healed = { ...testNode('n1'), spec: { taints } }
  t.same(nextTaints(healed, { noExecute: undefined, now }), [foreign])
  t.end()
})

t.test('full and partial zone disruption are distinguished', (t) => {
  const zone = (down: number, up: number) => [
    ...Array.from({ length: down }, (_, index) => testNode(`d${index}`, { ready: 'Unknown' })),
    ...Array.from({ length: up }, (_, index) => testNode(`u${index}`)),
  ]
  t.equal(zoneState(zone(0, 3)), 'Normal')
  t.equal(zoneState(zone(2, 1)), 'Normal')
  t.equal(zoneState(zone(3, 2)), 'PartialDisruption')
  t.equal(zoneState(zone(3, 0)), 'FullDisruption')
  t.equal(evictionRate('Normal', 5), 0.1)
  t.equal(evictionRate('PartialDisruption', 5), 0)
  t.equal(evictionRate('PartialDisruption', 60), 0.01)
  t.ok(epochMs > 0)
  t.end()
})
