import t from 'tap'
import { findKind } from '../catalog.ts'
import { defaultFeatures } from '../features.ts'
import type { KubeObject } from '../kind.ts'

/** Returns the status fields that fail validation. */
function refused(group: string, resource: string, status: object, spec: object = {}): readonly string[] {
  const kind = findKind(group, group === 'autoscaling' ? 'v2' : 'v1', resource)
  const object: KubeObject = { apiVersion: 'v1', kind: '', metadata: { name: 'x' }, spec, status }
  return (kind?.validateStatusUpdate?.(object, object, defaultFeatures) ?? []).map(({ field }) => field)
}

void t.test('counts must be non-negative and must not exceed their total', (t) => {
  const good = { replicas: 3, updatedReplicas: 1, readyReplicas: 2, availableReplicas: 1 }
  t.same(refused('apps', 'deployments', good), [])
  t.same(refused('apps', 'deployments', { ...good, unavailableReplicas: -1 }), ['status.unavailableReplicas'])
  t.same(refused('apps', 'deployments', { ...good, readyReplicas: 4 }), ['status.readyReplicas'])
  t.same(refused('apps', 'statefulsets', { ...good, availableReplicas: 3 }), ['status.availableReplicas'])
  t.same(refused('apps', 'replicasets', { replicas: 1, fullyLabeledReplicas: 2 }), [
    'status.fullyLabeledReplicas',
  ])
  t.same(refused('apps', 'daemonsets', { numberReady: -1 }), ['status.numberReady'])
  t.same(refused('batch', 'jobs', { failed: -1 }), ['status.failed'])
  t.same(refused('policy', 'poddisruptionbudgets', { disruptionsAllowed: -1 }), ['status.disruptionsAllowed'])
  t.same(refused('autoscaling', 'horizontalpodautoscalers', { desiredReplicas: -1 }), [
    'status.desiredReplicas',
  ])
  t.end()
})

void t.test('addresses in a status are validated', (t) => {
  const at = (ingress: object) => ({ loadBalancer: { ingress: [ingress] } })
  const balanced = { type: 'LoadBalancer' }
  t.same(refused('', 'services', at({ ip: '10.0.0.1', hostname: 'a.example.com' }), balanced), [])
  t.same(refused('', 'services', at({ ip: '10.0.0' }), balanced), ['status.loadBalancer.ingress[0].ip'])
  t.same(refused('', 'services', at({ ip: '10.0.0.1' })), ['status.loadBalancer.ingress'])
  t.same(refused('networking.k8s.io', 'ingresses', at({ hostname: '10.0.0.1' })), [
    'status.loadBalancer.ingress[0].hostname',
  ])
  t.same(refused('', 'pods', { podIPs: [{ ip: 'nowhere' }] }), ['status.podIPs[0]'])
  t.end()
})
