import t from 'tap'
import type { ApiObject } from '../../lib/client/index.ts'
import { isCustom, Normalizer } from './snapshot.ts'

function objectOf(apiVersion: string, kind: string, fields: object = {}, metadata: object = {}): ApiObject {
  return { apiVersion, kind, metadata: { name: 'a', ...metadata }, ...fields }
}

t.test('a custom kind is compared even if an ignored built-in kind has its name', async (t) => {
  const normalizer = new Normalizer()
  const builtIn = [
    ['v1', 'Event'],
    ['events.k8s.io/v1', 'Event'],
    ['coordination.k8s.io/v1', 'Lease'],
    ['networking.k8s.io/v1', 'IPAddress'],
  ] as const
  for (const [apiVersion, kind] of builtIn) {
    t.notOk(normalizer.isCompared(objectOf(apiVersion, kind)), `${apiVersion} ${kind}`)
    t.ok(normalizer.isCompared(objectOf('ipam.example.com/v1', kind)), `a custom ${kind}`)
  }
})

t.test('fields that only share their name with metadata are compared', async (t) => {
  const data = { generation: '1', observedGeneration: '2', resourceVersion: '3', creationTimestamp: 'x' }
  const configMap = objectOf('v1', 'ConfigMap', { data }, { generation: 7, resourceVersion: '9' })
  t.same(new Normalizer().fields(configMap), {
    'data.generation': '"1"',
    'data.observedGeneration': '"2"',
    'data.resourceVersion': '"3"',
    'data.creationTimestamp': '"x"',
  })
})

t.test("a quantity in a custom resource's spec is compared by its value", async (t) => {
  const fields = (...spec: unknown[]) =>
    new Normalizer().fields(objectOf('example.com/v1', 'Thing', { spec: { spec } }))
  t.same(fields(9, '1000m', '1024Mi'), fields('9', '1', '1Gi'))
  t.notSame(fields('1G'), fields('1Gi'))
})

t.test('observedGeneration is compared by whether it has caught up, not by its value', async (t) => {
  const fields = (generation: number, observedGeneration?: number) => {
    const status = { observedGeneration, conditions: [{ type: 'Ready', observedGeneration }] }
    return new Normalizer().fields(objectOf('example.com/v1', 'Thing', { status }, { generation }))
  }
  t.same(fields(2, 2), fields(3, 3))
  t.notSame(fields(3, 3), fields(3))
  t.match(fields(3, 2), {
    'status.observedGeneration': '"<outdated>"',
    'status.conditions[Ready].observedGeneration': '"<outdated>"',
  })
})

t.test("a Secret's values are compared by their hashes", async (t) => {
  const secret = objectOf('v1', 'Secret', { data: { a: 'b25l', b: 'b25l', c: 'dHdv' } })
  const fields = new Normalizer().fields(secret)
  t.notMatch(JSON.stringify(fields), /b25l|dHdv/)
  t.equal(fields['data.a'], fields['data.b'])
  t.not(fields['data.a'], fields['data.c'])
})

t.test('a dot in its group does not make a kind custom, and k8s.io does not make it built in', async (t) => {
  const builtIn = [
    'v1',
    'apps/v1',
    'networking.k8s.io/v1',
    'rbac.authorization.k8s.io/v1',
    'apiextensions.k8s.io/v1',
    'apiregistration.k8s.io/v1',
  ]
  const custom = ['example.com/v1', 'gateway.networking.k8s.io/v1', 'snapshot.storage.k8s.io/v1']
  t.same(
    [...builtIn, ...custom].filter((apiVersion) => isCustom(objectOf(apiVersion, 'A'))),
    custom,
  )
})
