import t, { type Test as Checks } from 'tap'
import { findKind } from '../../lib/api/catalog.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { certificateRequest } from '../../lib/api/testing/certificate-requests.ts'
import { defined } from '../../lib/platform/assert.ts'
import { ServerWorld } from '../server.fixture.ts'
import { isKubeletLabel } from '../../lib/api/core/kubelet-labels.ts'
import { problemOf } from './node-restriction.ts'
import type { Attributes } from './plugin.ts'

type Write = Partial<Attributes> & { readonly object?: KubeObject | undefined }

/** Builds the admission attributes for a write to `resource.group` by node n1. */
function nodeRequest(resource: string, write: Write): Attributes {
  const [plural = '', ...group] = resource.split('.')
  const kind = defined(findKind(group.join('.'), 'v1', plural), resource)
  return {
    operation: write.oldObject === undefined ? 'CREATE' : write.object === undefined ? 'DELETE' : 'UPDATE',
    kind,
    subresource: '',
    namespace: 'default',
    name: (write.object ?? write.oldObject)?.metadata.name ?? '',
    user: { name: 'system:node:n1', uid: '', groups: ['system:nodes'], extra: {} },
    dryRun: false,
    ...write,
    object: write.object && { ...write.object, kind: kind.kind },
    oldObject: write.oldObject && { ...write.oldObject, kind: kind.kind },
  }
}

function object(metadata: object = {}, fields: object = {}): KubeObject {
  return { apiVersion: 'v1', kind: 'X', metadata: { name: 'n1', ...metadata }, ...fields }
}

const owner = { apiVersion: 'v1', kind: 'Node', name: 'n1', uid: 'u', controller: true }

function mirror(spec: object = {}, metadata: object = {}): KubeObject {
  const annotations = { 'kubernetes.io/config.mirror': 'x' }
  return object(
    { annotations, ownerReferences: [owner], ...metadata },
    { spec: { nodeName: 'n1', containers: [{ name: 'c' }], ...spec } },
  )
}

function check(t: Checks, rows: readonly (readonly [string, Attributes, RegExp | undefined])[]): void {
  for (const [name, attributes, expected] of rows) {
    const problem = problemOf('n1', attributes)
    if (expected === undefined) t.equal(problem, undefined, name)
    else t.match(problem, expected, name)
  }
}

void t.test('a kubelet can update its own Node, except for taints and owners', (t) => {
  const change = (metadata: object, fields: object = {}, before: object = {}) =>
    nodeRequest('nodes', { object: object(metadata, fields), oldObject: object({}, before) })
  const taint = { spec: { taints: [{ key: 'a' }] } }
  check(t, [
    [
      'creates it',
      nodeRequest('nodes', { object: object({ labels: { 'kubernetes.io/os': 'linux' } }) }),
      undefined,
    ],
    ['registers it with taints', nodeRequest('nodes', { object: object({}, taint) }), undefined],
    ['another', nodeRequest('nodes', { object: object({ name: 'n2' }) }), /not allowed to modify node "n2"/],
    ['deletes it', nodeRequest('nodes', { oldObject: object() }), /delete itself/],
    ['removes a taint', change({}, {}, taint), /modify taints/],
    ['status keeps taints', change({}, { status: { phase: 'x' } }), undefined],
    ['adds an owner', change({ ownerReferences: [owner] }), /modify ownerReferences/],
    [
      'adds the control plane label',
      change({ labels: { 'node-role.kubernetes.io/control-plane': '' } }),
      /modify labels/,
    ],
    [
      'registers with a restricted label',
      nodeRequest('nodes', { object: object({ labels: { 'node-role.kubernetes.io/x': '' } }) }),
      /set the following labels: node-role/,
    ],
    ['custom label', change({ labels: { 'example.com/rack': '7' } }), undefined],
  ])
  t.end()
})

void t.test('a kubelet can set only allowlisted labels under the Kubernetes prefixes', (t) => {
  for (const label of [
    'plain',
    'example.com/x',
    'kubernetes.io/hostname',
    'topology.kubernetes.io/zone',
    'node.kubernetes.io/anything',
    'a.kubelet.kubernetes.io/x',
  ])
    t.ok(isKubeletLabel(label), label)
  for (const label of [
    'node-restriction.kubernetes.io/x',
    'a.node-restriction.kubernetes.io/x',
    'kubernetes.io/x',
    'x.k8s.io/y',
    'node-role.kubernetes.io/master',
  ])
    t.notOk(isKubeletLabel(label), label)
  t.end()
})

void t.test('a kubelet can create only mirror pods that reference no API objects', (t) => {
  const make = (spec: object, metadata: object = {}) =>
    nodeRequest('pods', { object: mirror(spec, metadata) })
  const volume = (source: object) => make({ volumes: [{ name: 'v', ...source }] })
  const env = (valueFrom: object) => make({ containers: [{ name: 'c', env: [{ name: 'E', valueFrom }] }] })
  check(t, [
    ['mirror pod', volume({ hostPath: { path: '/x' } }), undefined],
    ['regular pod', make({}, { annotations: {} }), /can only create mirror pods/],
    ['on another node', make({ nodeName: 'n2' }), /spec.nodeName set to itself/],
    ['no owner', make({}, { ownerReferences: [] }), /owner reference set to itself/],
    ['owned by another node', make({}, { ownerReferences: [{ ...owner, name: 'n2' }] }), /owner reference/],
    ['two owners', make({}, { ownerReferences: [owner, owner] }), /single owner reference/],
    ['not controlled', make({}, { ownerReferences: [{ ...owner, controller: false }] }), /controller owner/],
    ['account', make({ serviceAccountName: 'boss' }), /reference serviceaccounts/],
    ['Secret', volume({ secret: { secretName: 's' } }), /reference secrets/],
    ['Secret in env', env({ secretKeyRef: { name: 's', key: 'k' } }), /reference secrets/],
    [
      'Secret in a CSI volume',
      volume({ csi: { driver: 'd', nodePublishSecretRef: { name: 's' } } }),
      /secrets/,
    ],
    ['ConfigMap', env({ configMapKeyRef: { name: 's', key: 'k' } }), /reference configmaps/],
    ['claim', volume({ persistentVolumeClaim: { claimName: 'c' } }), /reference persistentvolumeclaims/],
    ['ephemeral volume', volume({ ephemeral: {} }), /reference persistentvolumeclaims/],
    [
      'token',
      volume({ projected: { sources: [{ serviceAccountToken: { path: 't' } }] } }),
      /serviceaccounts/,
    ],
    ['unknown volume type', volume({ novel: {} }), /unknown type/],
  ])
  t.end()
})

void t.test('a kubelet can update only the status of its pods and claims', (t) => {
  const pod = (nodeName: string, metadata: object = {}) => object(metadata, { spec: { nodeName } })
  const status = { subresource: 'status' }
  const claim = (metadata: object, state: object) => object(metadata, { spec: {}, status: state })
  const bound = claim({}, { phase: 'Bound' })
  check(t, [
    ['own pod', nodeRequest('pods', { ...status, oldObject: pod('n1'), object: pod('n1') }), undefined],
    [
      'other pod',
      nodeRequest('pods', { ...status, oldObject: pod('n2'), object: pod('n2') }),
      /spec.nodeName/,
    ],
    [
      'joins a Service',
      nodeRequest('pods', { ...status, oldObject: pod('n1'), object: pod('n1', { labels: { app: 'web' } }) }),
      /update labels through pod status/,
    ],
    [
      'the pod itself',
      nodeRequest('pods', { oldObject: pod('n1'), object: pod('n1') }),
      /unexpected operation/,
    ],
    ['removes it', nodeRequest('pods', { oldObject: pod('n1') }), undefined],
    ['removes another', nodeRequest('pods', { oldObject: pod('n2') }), /delete pods/],
    [
      'size of a claim',
      nodeRequest('persistentvolumeclaims', {
        ...status,
        oldObject: bound,
        object: claim({}, { phase: 'Bound', capacity: { storage: '1Gi' } }),
      }),
      undefined,
    ],
    [
      'phase of a claim',
      nodeRequest('persistentvolumeclaims', {
        ...status,
        oldObject: bound,
        object: claim({}, { phase: 'Lost' }),
      }),
      /fields other than/,
    ],
    [
      'labels of a claim',
      nodeRequest('persistentvolumeclaims', {
        ...status,
        oldObject: bound,
        object: claim({ labels: { a: 'b' } }, { phase: 'Bound' }),
      }),
      /fields other than/,
    ],
  ])
  t.end()
})

void t.test('a kubelet can write Leases, CSINodes and CSRs only under its own name', (t) => {
  const lease = (namespace: string, name: string) =>
    nodeRequest('leases.coordination.k8s.io', { namespace, object: object({ name }) })
  const csr = (commonName: string, signerName: string) =>
    nodeRequest('certificatesigningrequests.certificates.k8s.io', {
      object: object({}, { spec: { signerName, request: certificateRequest({ commonName }) } }),
    })
  const signer = 'kubernetes.io/kube-apiserver-client-kubelet'
  check(t, [
    ['Lease', lease('kube-node-lease', 'n1'), undefined],
    ['Lease of another node', lease('kube-node-lease', 'n2'), /same name/],
    ['Lease in another namespace', lease('kube-system', 'n1'), /system namespace/],
    ['CSINode', nodeRequest('csinodes.storage.k8s.io', { object: object() }), undefined],
    [
      'CSINode of another node',
      nodeRequest('csinodes.storage.k8s.io', { object: object({ name: 'n2' }) }),
      /same name/,
    ],
    ['certificate', csr('system:node:n1', signer), undefined],
    ['certificate of another node', csr('system:node:n2', signer), /CN=system:node:n1/],
    ['CSR for another signer', csr('joe', 'example.com/own'), undefined],
    ['events', nodeRequest('events', { object: object({ name: 'e' }) }), undefined],
  ])
  t.end()
})

const pods = '/api/v1/namespaces/default/pods'
const kubelet = { user: 'system:node:n1', groups: ['system:nodes'] }

async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(11n).start()
  for (const name of ['default', 'boss'])
    await world.call(
      'POST',
      '/api/v1/namespaces/default/serviceaccounts',
      object({ name }, { kind: 'ServiceAccount' }),
    )
  for (const name of ['n1', 'n2'])
    await world.call('POST', '/api/v1/nodes', object({ name }, { kind: 'Node' }))
  return world
}

void t.test('the owner reference of a mirror pod must have the UID of the Node', async (t) => {
  const world = await started()
  const uid = (await world.call('GET', '/api/v1/nodes/n1')).json['metadata']?.['uid']
  const body = (owned: unknown) => ({
    ...mirror({ containers: [{ name: 'c', image: 'x' }] }, { ownerReferences: [{ ...owner, uid: owned }] }),
    kind: 'Pod',
  })
  t.match((await world.call('POST', pods, body('other'), kubelet)).json['message'], /UID mismatch/)
  t.equal((await world.call('POST', pods, body(uid), kubelet)).status, 201)
  const secret = await world.call('GET', '/api/v1/namespaces/default/secrets/s', undefined, kubelet)
  t.match([secret.status, secret.json['message']], [403, /no relationship found/])
  await world.close()
})

void t.test('no user can create a mirror pod that references a ServiceAccount or Secret', async (t) => {
  const world = await started()
  for (const spec of [
    { serviceAccountName: 'boss' },
    { volumes: [{ name: 'v', secret: { secretName: 's' } }] },
    { volumes: [{ name: 'v', projected: { sources: [{ serviceAccountToken: { path: 't' } }] } }] },
  ]) {
    const pod = { ...mirror({ containers: [{ name: 'c', image: 'x' }], ...spec }), kind: 'Pod' }
    const response = await world.call('POST', pods, pod)
    t.match([response.status, response.json['message']], [403, /a mirror pod may not/])
  }
  const merge = { headers: { 'content-type': 'application/merge-patch+json' } }
  const plain = { kind: 'Pod', spec: { containers: [{ name: 'c', image: 'x' }] } }
  await world.call('POST', pods, object({ name: 'plain' }, plain))
  const mark = { metadata: { annotations: { 'kubernetes.io/config.mirror': 'x' } } }
  for (const path of ['plain', 'plain/status'])
    t.equal(
      (await world.call('PATCH', `${pods}/${path}`, mark, merge)).status,
      422,
      'an update cannot turn a pod into a mirror pod',
    )
  await world.close()
})

void t.test('a kubelet can request only tokens bound to its pods, for audiences they use', async (t) => {
  const world = await started()
  const vault = { projected: { sources: [{ serviceAccountToken: { path: 't', audience: 'vault' } }] } }
  const createPodOn = async (name: string, nodeName: string) => {
    const spec = { nodeName, containers: [{ name: 'c', image: 'x' }], volumes: [{ name: 'v', ...vault }] }
    const made = await world.call('POST', pods, object({ name }, { kind: 'Pod', spec }))
    return { apiVersion: 'v1', kind: 'Pod', name, uid: made.json['metadata']?.['uid'] }
  }
  const own = await createPodOn('mine', 'n1')
  const other = await createPodOn('other', 'n2')
  const requestToken = async (account: string, spec: object) => {
    const path = `/api/v1/namespaces/default/serviceaccounts/${account}/token`
    const body = { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec }
    return (await world.call('POST', path, body, kubelet)).status
  }
  t.equal(await requestToken('default', { boundObjectRef: own }), 201, 'for the API server')
  t.equal(await requestToken('default', { boundObjectRef: own, audiences: ['vault'] }), 201)
  t.equal(
    await requestToken('default', { boundObjectRef: own, audiences: ['bank'] }),
    403,
    'no volume uses the audience',
  )
  t.equal(await requestToken('default', { boundObjectRef: own, audiences: ['vault', 'bank'] }), 403)
  t.equal(await requestToken('default', {}), 403, 'unbound token')
  t.equal(await requestToken('default', { boundObjectRef: other }), 403, 'pod on another node')
  t.equal(await requestToken('boss', { boundObjectRef: own }), 403, 'pod with another ServiceAccount')
  await world.close()
})

void t.test('a kubelet can evict only its own pods', async (t) => {
  const world = await started()
  const evict = async (name: string, nodeName: string) => {
    const spec = { nodeName, containers: [{ name: 'c', image: 'x' }] }
    await world.call('POST', pods, object({ name }, { kind: 'Pod', spec }))
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }
    return (await world.call('POST', `${pods}/${name}/eviction`, eviction, kubelet)).status
  }
  t.equal(await evict('mine', 'n1'), 201)
  t.equal(await evict('other', 'n2'), 403)
  await world.close()
})
