import t from 'tap'
import { commonKinds } from '../lib/api/catalog.ts'
import { configMaps } from '../lib/api/core/config-map.ts'
import { namespaces } from '../lib/api/core/namespace.ts'
import { pods } from '../lib/api/core/pod.ts'
import { anyKind } from '../lib/api/meta/kind-definition.ts'
import { findCondition } from '../lib/api/meta/conditions.ts'
import { namespaceConditions, namespacedContent } from './namespace.ts'
import { ClusterWorld, testNamespace } from './testing/cluster-world.ts'
import { testPod, testWidgets } from './testing/objects.ts'

t.test("conditions report the remaining content and finalizers with upstream's messages", (t) => {
  const remains = {
    counts: new Map([
      ['pods.', 2],
      ['configmaps.', 1],
    ]),
    finalizers: new Map([['example.com/hold', 2]]),
    failures: [],
  }
  const conditions = namespaceConditions(testNamespace('a'), remains, '2026-01-01T00:00:00Z')
  t.match(findCondition(conditions, 'NamespaceContentRemaining'), {
    status: 'True',
    reason: 'SomeResourcesRemain',
    message:
      'Some resources are remaining: configmaps. has 1 resource instances, pods. has 2 resource instances',
  })
  t.match(findCondition(conditions, 'NamespaceFinalizersRemaining'), {
    message:
      'Some content in the namespace has finalizers remaining: example.com/hold in 2 resource instances',
  })
  t.equal(findCondition(conditions, 'NamespaceDeletionContentFailure')?.status, 'False')
  t.end()
})

t.test('each stored collection of a namespace is emptied once', (t) => {
  const kinds = namespacedContent(commonKinds)
  t.ok(kinds.every(({ namespaced }) => namespaced))
  t.equal(new Set(kinds.map(({ storagePath }) => storagePath)).size, kinds.length)
  t.ok(kinds.some(({ resource }) => resource === 'configmaps'))
  t.end()
})

t.test('pods are deleted first, then other content, then the namespace', async (t) => {
  const world = await ClusterWorld.start(1n, { controllers: ['namespace-controller'] })
  const { api } = world
  api.set(namespaces, testNamespace('team'))
  api.set(configMaps, { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'a', namespace: 'team' } })
  api.kinds = [...commonKinds, testWidgets]
  const widget = { apiVersion: 'example.com/v1', kind: 'Widget' }
  api.set(testWidgets, { ...widget, metadata: { name: 'w', namespace: 'team' } })
  api.set(
    pods,
    testPod({ name: 'slow', namespace: 'team', finalizers: ['example.com/hold'], nodeName: 'n1' }),
  )
  api.set(configMaps, {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name: 'b', namespace: 'default' },
  })
  // Act as the apiserver: deleting a namespace with `spec.finalizers` only marks it.
  api.change(namespaces, undefined, 'team', (namespace) => ({
    ...namespace,
    metadata: { ...namespace.metadata, deletionTimestamp: '2026-01-01T00:00:00Z' },
  }))
  const isHeld = () =>
    findCondition(api.get(namespaces, undefined, 'team')?.status.conditions, 'NamespaceFinalizersRemaining')
      ?.status === 'True'
  await world.until(isHeld, 'the condition about the pod')
  t.ok(api.get(configMaps, 'team', 'a'), 'the ConfigMap outlives the pod')
  api.change(pods, 'team', 'slow', (pod) => ({ ...pod, metadata: { ...pod.metadata, finalizers: [] } }))
  await world.until(() => api.get(namespaces, undefined, 'team') === undefined, 'the namespace to go')
  t.equal(api.get(configMaps, 'team', 'a'), undefined)
  t.same(api.all(testWidgets), [], 'custom resources too')
  t.ok(api.get(configMaps, 'default', 'b'), 'another namespace is unaffected')
  t.ok(anyKind(configMaps).namespaced)
})
