import t from 'tap'
import { parseFieldSelector } from '../../lib/api/meta/field-selector.ts'
import { ServerWorld } from '../server.fixture.ts'
import { type NodeAccessVerdict, nodeAccessVerdictOf } from './node.ts'

/** Authorizes a request by node n1, written as `get pods/status x in ns where a=b`. */
function verdict(text: string): boolean | 'related' {
  const match = /^(\w+) ([\w.]+)(?:\/(\w+))?(?: ([\w-]+))?(?: in ([\w-]+))?(?: where (\S+))?$/.exec(text)
  const [, verb = '', path = '', subresource = '', name = '', namespace = '', selector = ''] = match ?? []
  const [resource = '', ...group] = path.split('.')
  const response: NodeAccessVerdict = nodeAccessVerdictOf('n1', {
    user: { name: 'system:node:n1', uid: '', groups: ['system:nodes'], extra: {} },
    verb,
    isResource: true,
    group: group.join('.'),
    version: 'v1',
    resource,
    subresource,
    namespace,
    name,
    path: '',
    fieldSelector: parseFieldSelector(selector),
  })
  return response === 'related' ? response : response.allowed
}

void t.test('requests that a kubelet is always allowed to make', (t) => {
  for (const text of [
    'get nodes n1',
    'watch nodes n1',
    'patch nodes/status n1',
    'list pods where spec.nodeName=n1',
    'watch pods where status.phase!=Failed,spec.nodeName=n1',
    'create pods in a',
    'create pods/eviction p in a',
    'list services',
    'create events in a',
    'update leases.coordination.k8s.io n1 in kube-node-lease',
    'get csinodes.storage.k8s.io n1',
    'create certificatesigningrequests.certificates.k8s.io',
  ])
    t.equal(verdict(text), true, text)
  t.end()
})

void t.test('requests that a kubelet is never allowed to make', (t) => {
  for (const text of [
    'list nodes',
    'get nodes n2',
    'delete nodes n1',
    'list pods',
    'list pods where spec.nodeName!=n1',
    'list pods where spec.nodeName=n2',
    'list pods in a',
    'update pods p in a',
    'create pods/exec p in a',
    'create pods/binding p in a',
    'deletecollection pods in a',
    'update secrets s in a',
    'list persistentvolumes',
    'create serviceaccounts in a',
    'list serviceaccounts in a',
    'get leases.coordination.k8s.io n2 in kube-node-lease',
    'get leases.coordination.k8s.io n1 in kube-system',
    'list leases.coordination.k8s.io in kube-node-lease',
    'get csinodes.storage.k8s.io n2',
    'list configmaps',
  ])
    t.equal(verdict(text), false, text)
  t.end()
})

void t.test('access to pod dependencies requires a relationship to the node', (t) => {
  for (const text of [
    'get pods p in a',
    'get secrets s in a',
    'watch configmaps c in a',
    'get persistentvolumeclaims c in a',
    'patch persistentvolumeclaims/status c in a',
    'get persistentvolumes v',
    'create serviceaccounts/token sa in a',
    'get serviceaccounts sa in a',
    'get volumeattachments.storage.k8s.io v',
  ])
    t.equal(verdict(text), 'related', text)
  t.end()
})

void t.test(
  'a kubelet can read the PersistentVolumes of its pods and the Secrets needed to mount them',
  async (t) => {
    const world = await new ServerWorld(12n).start()
    const core = '/api/v1'
    const own = `${core}/namespaces/default`
    const make = async (path: string, kind: string, name: string, fields: object = {}) => {
      const response = await world.call('POST', path, {
        apiVersion: 'v1',
        kind,
        metadata: { name },
        ...fields,
      })
      t.equal(response.status, 201, response.text)
    }
    await make(`${own}/serviceaccounts`, 'ServiceAccount', 'default')
    for (const name of ['key', 'controllers', 'other']) await make(`${own}/secrets`, 'Secret', name)
    const volume = (claim: string) => ({
      spec: {
        capacity: { storage: '1Gi' },
        accessModes: ['ReadWriteOnce'],
        claimRef: { kind: 'PersistentVolumeClaim', namespace: 'default', name: claim },
        csi: {
          driver: 'd.example.com',
          volumeHandle: claim,
          nodeStageSecretRef: { name: 'key', namespace: 'default' },
          controllerPublishSecretRef: { name: 'controllers', namespace: 'default' },
        },
      },
    })
    await make(`${core}/persistentvolumes`, 'PersistentVolume', 'v1', volume('mine'))
    await make(`${core}/persistentvolumes`, 'PersistentVolume', 'v2', volume('theirs'))
    const claims = [{ name: 'v', persistentVolumeClaim: { claimName: 'mine' } }]
    const spec = { nodeName: 'n1', containers: [{ name: 'c', image: 'x' }], volumes: claims }
    await make(`${own}/pods`, 'Pod', 'p', { spec })
    const read = async (path: string) =>
      (await world.call('GET', path, undefined, { user: 'system:node:n1', groups: ['system:nodes'] })).status
    t.equal(await read(`${core}/persistentvolumes/v1`), 200)
    t.equal(await read(`${core}/persistentvolumes/v2`), 403)
    t.equal(await read(`${own}/secrets/key`), 200)
    t.equal(await read(`${own}/secrets/controllers`), 403)
    t.equal(await read(`${own}/secrets/other`), 403)
    t.equal(await read(`${own}/pods/p`), 200)
    t.equal(await read(`${own}/pods`), 403)
    t.equal(await read(`${own}/pods?fieldSelector=spec.nodeName%3Dn1`), 200)
    await world.close()
  },
)
