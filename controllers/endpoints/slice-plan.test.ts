import * as fc from 'fast-check'
import t from 'tap'
import type { EndpointSlice, Pod, Service, Unsaved } from '../../lib/api/persisted.ts'
import { persisted, persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { testNode, testPod } from '../testing/objects.ts'
import { planEndpoints } from './endpoints-plan.ts'
import { planSlices } from './slice-plan.ts'
import { endpointsPerSliceMax } from './slices.ts'

const service: Service = persisted<Unsaved<Service>>({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: persistedMeta({ name: 'web', namespace: 'default', uid: 'uid-svc', labels: { team: 'a' } }),
  spec: {
    clusterIP: '10.96.0.9',
    ipFamilies: ['IPv4'],
    ports: [{ name: 'http', port: 80, targetPort: 'web', protocol: 'TCP' }],
  },
})

function podAt(index: number, more: Partial<Parameters<typeof testPod>[0]> & { port?: number } = {}): Pod {
  const containers = [{ name: 'c', ports: [{ name: 'web', containerPort: more.port ?? 8080 }] }]
  return testPod({
    name: `p${index}`,
    ip: `10.1.${Math.floor(index / 250)}.${index % 250}`,
    nodeName: 'n1',
    spec: { containers },
    ...more,
  })
}

function apply(
  slices: readonly EndpointSlice[],
  pods: readonly Pod[],
): { slices: readonly EndpointSlice[]; writes: number } {
  const plan = planSlices({ service, pods, slices, nodes: () => [], node: (name) => testNode(name) })
  const gone = new Set(plan.delete.map(({ metadata }) => metadata.name))
  const updated = new Map(plan.update.map((slice) => [slice.metadata.name, slice]))
  const kept = slices
    .filter(({ metadata }) => !gone.has(metadata.name))
    .map((slice) => updated.get(slice.metadata.name) ?? slice)
  return {
    slices: [...kept, ...plan.create].map(persisted),
    writes: plan.create.length + plan.update.length + plan.delete.length,
  }
}

const addresses = (slices: readonly EndpointSlice[]) =>
  slices.flatMap(({ endpoints }) => endpoints.flatMap((endpoint) => endpoint.addresses)).toSorted()

t.test('endpoint conditions distinguish ready from serving and terminating', (t) => {
  const { slices } = apply(
    [],
    [podAt(1), podAt(2, { ready: false }), podAt(3, { deleted: true }), podAt(4, { phase: 'Failed' })],
  )
  t.match(slices, [
    {
      addressType: 'IPv4',
      metadata: {
        labels: {
          team: 'a',
          'kubernetes.io/service-name': 'web',
          'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io',
        },
        ownerReferences: [{ kind: 'Service', uid: 'uid-svc' }],
      },
      ports: [{ name: 'http', port: 8080 }],
    },
  ])
  t.same(
    slices[0]?.endpoints.map(({ conditions }) => conditions),
    [
      { ready: true, serving: true, terminating: false },
      { ready: false, serving: false, terminating: false },
      { ready: false, serving: true, terminating: true },
    ],
  )
  t.end()
})

t.test('with PreferClose a ready endpoint is hinted to its own zone', (t) => {
  const zone = { 'topology.kubernetes.io/zone': 'z1' }
  const { create } = planSlices({
    service: { ...service, spec: { ...service.spec, trafficDistribution: 'PreferClose' } },
    pods: [podAt(1), podAt(2, { ready: false })],
    slices: [],
    nodes: () => [],
    node: () => ({
      apiVersion: 'v1',
      kind: 'Node',
      metadata: persistedMeta({ name: 'n1', labels: zone }),
      spec: {},
      status: {},
    }),
  })
  t.match(create[0]?.endpoints, [{ hints: { forZones: [{ name: 'z1' }] } }, { hints: undefined, zone: 'z1' }])
  t.end()
})

t.test('pods that resolve a named port differently get separate slices', (t) => {
  const { slices } = apply([], [podAt(1), podAt(2, { port: 9090 })])
  t.same(
    slices.map(({ ports }) => ports?.[0]?.port),
    [8080, 9090],
  )
  t.end()
})

t.test('a Service without pods has one empty slice, and a second sync writes nothing', (t) => {
  const first = apply([], [])
  t.equal(first.slices.length, 1)
  t.equal(apply(first.slices, []).writes, 0)
  t.end()
})

t.test('two syncs from the same stale cache give a new slice the same name', (t) => {
  const names = [apply([], [podAt(1)]), apply([], [podAt(1), podAt(2)])].map(
    ({ slices }) => slices[0]?.metadata.name,
  )
  t.equal(names[0], names[1])
  t.end()
})

t.test('slices contain exactly the pods, at most 100 each, and converge in one sync', async (t) => {
  const step = fc.array(fc.integer({ min: 0, max: 420 }), { maxLength: 400 })
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 5 }), (steps) => {
      let slices: readonly EndpointSlice[] = []
      for (const indexes of steps) {
        const pods = [...new Set(indexes)].map((index) => podAt(index))
        slices = apply(slices, pods).slices
        const expected = pods.map(({ status }) => status.podIP ?? '').toSorted()
        if (JSON.stringify(addresses(slices)) !== JSON.stringify(expected))
          throw new Error("the addresses differ from the pods'")
        if (slices.some(({ endpoints }) => endpoints.length > endpointsPerSliceMax))
          throw new Error('a slice too large')
        const names = slices.map(({ metadata }) => metadata.name)
        if (new Set(names).size !== names.length) throw new Error('a duplicate name')
        if (apply(slices, pods).writes !== 0) throw new Error('a second sync writes')
      }
    }),
    { numRuns: runs(60) },
  )
  t.pass('60 histories')
})

t.test('adding or removing one pod takes one write', (t) => {
  const pods = Array.from({ length: 250 }, (_, index) => podAt(index))
  const { slices } = apply([], pods)
  t.equal(slices.length, 3)
  t.equal(apply(slices, [...pods, podAt(300)]).writes, 1)
  t.equal(apply(slices, pods.slice(1)).writes, 1)
  t.end()
})

t.test('Endpoints list ready and unready pods, omit terminating ones, and are truncated at 1000', (t) => {
  const endpoints = planEndpoints(
    service,
    [podAt(1), podAt(2, { ready: false }), podAt(3, { deleted: true })],
    undefined,
  )
  t.match(endpoints?.subsets, [
    {
      addresses: [{ ip: '10.1.0.1' }],
      notReadyAddresses: [{ ip: '10.1.0.2' }],
      ports: [{ name: 'http', port: 8080 }],
    },
  ])
  t.equal(planEndpoints(service, [podAt(1), podAt(2, { ready: false })], endpoints), undefined)
  const many = planEndpoints(
    service,
    Array.from({ length: 1100 }, (_, index) => podAt(index)),
    undefined,
  )
  t.equal(many?.subsets?.[0]?.addresses?.length, 1000)
  t.equal(many?.metadata.annotations?.['endpoints.kubernetes.io/over-capacity'], 'truncated')
  t.end()
})
