import t from 'tap'
import { defaultFeatures } from '../features.ts'
import { trusted } from '../meta/json.ts'
import type { Node, Secret, Service } from '../types.ts'
import { matchesNodeSelector, matchesRequiredNodeAffinity, preferredNodeWeight } from './node-affinity.ts'
import { nodes } from './node.ts'
import { secrets } from './secret.ts'
import { services } from './service.ts'
import { findUntoleratedTaint, toleratesTaint } from './taints.ts'

function serviceOf(spec: object, status?: object): Service {
  return trusted<Service>({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'web' }, spec, status })
}

const problemsOf = (spec: object) =>
  services
    .validate(services.setDefaults(serviceOf(spec)), defaultFeatures)
    .map(({ field, message }) => `${field}: ${message}`)

void t.test('Service defaults depend on the type', (t) => {
  t.strictSame(services.setDefaults(serviceOf({ ports: [{ port: 80 }] })).spec, {
    ports: [{ port: 80, protocol: 'TCP', targetPort: 80 }],
    sessionAffinity: 'None',
    type: 'ClusterIP',
    internalTrafficPolicy: 'Cluster',
  })
  t.match(services.setDefaults(serviceOf({ type: 'LoadBalancer', sessionAffinity: 'ClientIP' })).spec, {
    externalTrafficPolicy: 'Cluster',
    allocateLoadBalancerNodePorts: true,
    sessionAffinityConfig: { clientIP: { timeoutSeconds: 10800 } },
  })
  t.notOk(
    services.setDefaults(serviceOf({ type: 'ExternalName', externalName: 'a.b' })).spec
      ?.internalTrafficPolicy,
  )
  t.end()
})

void t.test('Service validation errors name the field', (t) => {
  t.same(problemsOf({}), ['spec.ports: Required value'])
  t.same(problemsOf({ clusterIP: 'None' }), [])
  t.same(problemsOf({ ports: [{ port: 80 }, { port: 81 }] }), [
    'spec.ports[0].name: Required value',
    'spec.ports[1].name: Required value',
  ])
  t.same(
    problemsOf({
      ports: [
        { port: 80, name: 'a' },
        { port: 80, name: 'b' },
      ],
    }),
    ['spec.ports[1]: Duplicate value: {"port":80,"protocol":"TCP"}'],
  )
  t.same(problemsOf({ ports: [{ port: 0 }] }).length, 2)
  t.same(problemsOf({ type: 'Cloud', ports: [{ port: 1 }] }), [
    'spec.type: Unsupported value: "Cloud": supported values: "ClusterIP", "ExternalName", "LoadBalancer", "NodePort"',
  ])
  t.same(problemsOf({ type: 'ExternalName' }), ['spec.externalName: Required value'])
  t.same(problemsOf({ ports: [{ port: 80, nodePort: 30000 }] }).length, 1)
  t.match(problemsOf({ clusterIP: '10.0.0', ports: [{ port: 1 }] }), [
    /^spec\.clusterIPs\[0\]: Invalid value: "10\.0\.0"/,
  ])
  t.end()
})

void t.test('allocated values are immutable and survive an update that omits them', (t) => {
  const before = serviceOf({
    type: 'NodePort',
    clusterIP: '10.96.0.5',
    clusterIPs: ['10.96.0.5'],
    ipFamilies: ['IPv4'],
    ipFamilyPolicy: 'SingleStack',
    ports: [{ port: 80, protocol: 'TCP', nodePort: 30080 }],
  })
  const next = services.setDefaults(
    serviceOf({ type: 'NodePort', ports: [{ port: 80 }, { port: 81, name: 'b' }] }),
  )
  const kept = services.prepareForUpdate(next, before, defaultFeatures)
  t.match(kept.spec, {
    clusterIP: '10.96.0.5',
    clusterIPs: ['10.96.0.5'],
    ipFamilies: ['IPv4'],
    ports: [{ nodePort: 30080 }, { nodePort: undefined }],
  })
  t.same(services.validateUpdate(kept, before, defaultFeatures), [])
  const moved = serviceOf({ ...before.spec, clusterIP: '10.96.0.6', clusterIPs: ['10.96.0.6'] })
  t.match(services.validateUpdate(moved, before, defaultFeatures), [
    { field: 'spec.clusterIPs[0]', message: /may not change once set/ },
  ])
  t.end()
})

void t.test('the table row of a Service shows addresses and ports as upstream does', (t) => {
  const row = (spec: object, status?: object) =>
    services.columns.map(({ cell }) => cell(serviceOf(spec, status), 0))
  const ports = [
    { port: 80, protocol: 'TCP' },
    { port: 53, protocol: 'UDP', nodePort: 30053 },
  ]
  t.same(row({ type: 'ClusterIP', clusterIPs: ['10.96.0.1'], ports, selector: { b: '2', a: '1' } }), [
    'web',
    'ClusterIP',
    '10.96.0.1',
    '<none>',
    '80/TCP,53:30053/UDP',
    '<unknown>',
    'a=1,b=2',
  ])
  t.equal(row({ type: 'LoadBalancer', ports })[3], '<pending>')
  t.equal(
    row({ type: 'LoadBalancer', ports }, { loadBalancer: { ingress: [{ ip: '1.2.3.4' }] } })[3],
    '1.2.3.4',
  )
  t.equal(row({ type: 'ExternalName', externalName: 'a.b' })[3], 'a.b')
  t.end()
})

void t.test('cluster IPs must match the IP families', async (t) => {
  const ports = [{ port: 80 }]
  t.same(problemsOf({ ports, clusterIP: '10.96.0.9', clusterIPs: ['10.96.0.9', 'fd00::9'] }), [])
  t.match(problemsOf({ ports, clusterIP: '10.96.0.9', clusterIPs: ['10.96.0.8'] }), [
    /first value must match `clusterIP`/,
  ])
  t.match(problemsOf({ ports, clusterIP: '10.96.0.9', clusterIPs: ['10.96.0.9', '10.96.0.8'] }), [
    /no more than one IP for each IP family/,
  ])
  t.match(problemsOf({ ports, clusterIP: 'fd00::1', clusterIPs: ['fd00::1'], ipFamilies: ['IPv4'] }), [
    /expected an IPv4 value as indicated by `ipFamilies\[0\]`/,
  ])
  t.match(problemsOf({ ports, ipFamilies: ['IPv4', 'IPv4'] }), [/Duplicate value/])
  t.match(problemsOf({ ports, externalIPs: ['127.0.0.1', '169.254.169.254'] }), [
    /loopback range/,
    /link-local range/,
  ])
})

void t.test('load balancer fields are rejected for other Service types', async (t) => {
  const ports = [{ port: 80 }]
  const fields = {
    loadBalancerSourceRanges: ['10.0.0.0/8'],
    loadBalancerClass: 'a.b/c',
    allocateLoadBalancerNodePorts: true,
  }
  t.same(problemsOf({ type: 'LoadBalancer', ports, ...fields }), [])
  t.equal(problemsOf({ ports, ...fields }).length, 3)
  t.match(problemsOf({ type: 'LoadBalancer', ports, loadBalancerSourceRanges: ['10.0.0.1'] }), [
    /valid CIDR value/,
  ])
  t.match(problemsOf({ ports, externalTrafficPolicy: 'Local' }), [/externally-accessible/])
  t.match(problemsOf({ type: 'NodePort', ports, healthCheckNodePort: 30000 }), [
    /may only be set when `type`/,
  ])
  const balanced = (loadBalancerClass?: string) =>
    serviceOf({ type: 'LoadBalancer', ports, loadBalancerClass })
  t.match(services.validateUpdate(balanced('a.b/c'), balanced(), defaultFeatures), [
    { field: 'spec.loadBalancerClass' },
  ])
})

void t.test('session affinity can be switched back to None', async (t) => {
  const sessionAffinityConfig = { clientIP: { timeoutSeconds: 10_800 } }
  const spec = { ports: [{ port: 80 }], sessionAffinity: 'None', sessionAffinityConfig }
  t.same(problemsOf(spec), [])
  t.notOk(services.setDefaults(serviceOf(spec)).spec?.sessionAffinityConfig)
})

void t.test('stringData overrides data, and a typed Secret requires its keys', (t) => {
  const secretOf = (fields: object) =>
    secrets.setDefaults(
      trusted<Secret>({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 's' }, ...fields }),
    )
  const secret = secretOf({ data: { a: 'eA==', b: 'eA==' }, stringData: { a: 'hello' } })
  t.strictSame(secret.data, { a: 'aGVsbG8=', b: 'eA==' })
  t.equal(secret.type, 'Opaque')
  t.notOk('stringData' in secret)
  t.match(
    secrets.validate(secretOf({ type: 'kubernetes.io/tls', data: { 'tls.crt': 'eA==' } }), defaultFeatures),
    [{ field: 'data[tls.key]' }],
  )
  t.same(secrets.validate(secretOf({ type: 'constructor' }), defaultFeatures), [], 'any type is allowed')
  t.match(secrets.validate(secretOf({ data: { 'bad key': 'eA==' } }), defaultFeatures), [
    { field: 'data[bad key]' },
  ])
  t.match(secrets.validate(secretOf({ data: { big: 'A'.repeat(1024 * 1024 * 2) } }), defaultFeatures), [
    { type: 'FieldValueTooLong' },
  ])
  const fixed = secretOf({ immutable: true, data: { a: 'eA==' } })
  t.match(secrets.validateUpdate(secretOf({ immutable: true }), fixed, defaultFeatures), [{ field: 'data' }])
  t.end()
})

void t.test('tolerations match the taints that they specify', (t) => {
  const taint = { key: 'a', value: 'v', effect: 'NoSchedule' }
  t.ok(toleratesTaint({ operator: 'Exists' }, taint))
  t.ok(toleratesTaint({ key: 'a', value: 'v' }, taint))
  t.ok(toleratesTaint({ key: 'a', operator: 'Exists', effect: 'NoSchedule' }, taint))
  t.notOk(toleratesTaint({ key: 'a', value: 'w' }, taint))
  t.notOk(toleratesTaint({ key: 'b', operator: 'Exists' }, taint))
  t.notOk(toleratesTaint({ key: 'a', operator: 'Exists', effect: 'NoExecute' }, taint))
  t.equal(findUntoleratedTaint([taint], [], ['NoExecute']), undefined)
  t.equal(findUntoleratedTaint([taint], [], ['NoSchedule']), taint)
  t.end()
})

const node = trusted<Node>({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name: 'n1', labels: { zone: 'a', cores: '8' } },
})

void t.test('node affinity ORs terms and ANDs requirements, and an empty term matches nothing', (t) => {
  const term = (key: string, operator: string, values?: string[]) => ({
    matchExpressions: [{ key, operator, ...(values && { values }) }],
  })
  const matches = (...nodeSelectorTerms: object[]) =>
    matchesNodeSelector(trusted({ nodeSelectorTerms }), node)
  t.ok(matches(term('zone', 'In', ['a', 'b'])))
  t.ok(matches(term('zone', 'In', ['z']), term('cores', 'Gt', ['4'])))
  t.ok(matches(term('gone', 'NotIn', ['x'])))
  t.ok(matches({ matchFields: [{ key: 'metadata.name', operator: 'In', values: ['n1'] }] }))
  t.notOk(matches({}))
  t.notOk(matches())
  t.notOk(matches(term('cores', 'Lt', ['8'])))
  t.ok(matchesRequiredNodeAffinity({ spec: { containers: [], nodeSelector: { zone: 'a' } } }, node))
  t.notOk(matchesRequiredNodeAffinity({ spec: { containers: [], nodeSelector: { zone: 'b' } } }, node))
  t.equal(
    preferredNodeWeight(
      [
        { weight: 5, preference: term('zone', 'Exists') },
        { weight: 7, preference: term('gone', 'Exists') },
      ],
      node,
    ),
    5,
  )
  t.end()
})

void t.test('the row of a node shows readiness, cordon and roles', (t) => {
  const ready = trusted<Node>({
    ...node,
    metadata: {
      ...node.metadata,
      labels: { 'node-role.kubernetes.io/worker': '', 'node-role.kubernetes.io/edge': '' },
    },
    spec: { unschedulable: true },
    status: { conditions: [{ type: 'Ready', status: 'True' }] },
  })
  t.same(
    nodes.columns.slice(1, 3).map(({ cell }) => cell(ready, 0)),
    ['Ready,SchedulingDisabled', 'edge,worker'],
  )
  t.equal(nodes.columns[1]?.cell(node, 0), 'Unknown')
  t.end()
})
