import t from 'tap'
import { certificateRequest } from '../../lib/api/testing/certificate-requests.ts'
import { type TestCallOptions, ServerWorld } from '../server.fixture.ts'

const path = '/apis/certificates.k8s.io/v1/certificatesigningrequests'
const rbac = '/apis/rbac.authorization.k8s.io/v1'
const signer = 'example.com/web'
/** A minimal DER certificate. These tests do not verify it. */
const certificate = pem('CERTIFICATE', 'MAcwADAAAwEA')

function pem(type: string, base64: string): string {
  return Buffer.from(`-----BEGIN ${type}-----\n${base64}\n-----END ${type}-----\n`).toString('base64')
}

function csr(name: string, signerName = signer, organization = 'web') {
  const request = certificateRequest({ commonName: 'joe', organizations: [organization] })
  const spec = { request, signerName, usages: ['client auth'] }
  return { apiVersion: 'certificates.k8s.io/v1', kind: 'CertificateSigningRequest', metadata: { name }, spec }
}

/**
 * For example.com signers, `approver` can approve and `signer` can sign. Both can write both subresources.
 */
async function started(): Promise<ServerWorld> {
  const world = await new ServerWorld(31n).start()
  const apiGroups = ['certificates.k8s.io']
  const resources = ['approval', 'status'].map((part) => `certificatesigningrequests/${part}`)
  for (const [name, verb, resourceNames] of [
    ['approver', 'approve', [signer]],
    ['signer', 'sign', ['example.com/*']],
  ] as const) {
    const rules = [
      { apiGroups, resources, verbs: ['update', 'patch'] },
      { apiGroups, resources: ['signers'], resourceNames, verbs: [verb] },
    ]
    const apiVersion = 'rbac.authorization.k8s.io/v1'
    const apiGroup = 'rbac.authorization.k8s.io'
    await world.call('POST', `${rbac}/clusterroles`, {
      apiVersion,
      kind: 'ClusterRole',
      metadata: { name },
      rules,
    })
    await world.call('POST', `${rbac}/clusterrolebindings`, {
      apiVersion,
      kind: 'ClusterRoleBinding',
      metadata: { name },
      roleRef: { apiGroup, kind: 'ClusterRole', name },
      subjects: [{ apiGroup, kind: 'User', name }],
    })
  }
  await world.world.run(100)
  return world
}

function patcher(world: ServerWorld, user: string) {
  const options: TestCallOptions = { user, headers: { 'content-type': 'application/merge-patch+json' } }
  return async (subpath: string, status: object, metadata: object = {}) =>
    await world.call('PATCH', `${path}/${subpath}`, { metadata, status }, options)
}

const approved = { type: 'Approved', status: 'True', reason: 'Checked' }

void t.test('approving and signing require separate permissions', async (t) => {
  const world = await started()
  const approve = patcher(world, 'approver')
  const sign = patcher(world, 'signer')
  await world.call('POST', path, csr('a'))
  t.equal((await sign('a/approval', { conditions: [approved] })).status, 403)
  t.match((await sign('a/status', { conditions: [approved] })).json['message'], /may not add a condition/)
  t.equal((await approve('a/status', { certificate })).status, 403)
  const decided = await approve('a/approval', { conditions: [approved] })
  t.equal(decided.status, 200)
  t.match(decided.json['status']?.['conditions']?.['0']?.['lastTransitionTime'], /^\d{4}-/)
  t.match(
    (await sign('a/status', { certificate: 'Z2FyYmFnZQ==' })).json['message'],
    /at least one CERTIFICATE/,
  )
  t.equal((await sign('a/status', { certificate: pem('PRIVATE KEY', 'MAcwADAAAwEA') })).status, 422)
  const issued = await sign('a/status', { certificate })
  t.match(issued.json['status'], { certificate, conditions: { 0: { type: 'Approved' } } })
  t.match((await sign('a/status', { certificate: null })).json['message'], /existing certificate/)
  await world.close()
})

void t.test('Approved and Denied are mutually exclusive and cannot be removed', async (t) => {
  const world = await started()
  const approve = patcher(world, 'approver')
  await world.call('POST', path, csr('a'))
  const denied = { type: 'Denied', status: 'True' }
  t.equal((await approve('a/approval', { conditions: [approved, denied] })).status, 422)
  t.equal((await approve('a/approval', { conditions: [{ ...approved, status: 'False' }] })).status, 422)
  t.equal((await approve('a/approval', { conditions: [denied] })).status, 200)
  t.match((await approve('a/approval', { conditions: [] })).json['message'], /may not remove a condition/)
  await world.close()
})

void t.test('/approval keeps other conditions and metadata, and changes nothing else', async (t) => {
  const world = await started()
  const approve = patcher(world, 'approver')
  await world.call('POST', path, csr('a'))
  const own = { type: 'ApprovalUpdate', status: 'True', reason: 'E2E' }
  const response = await approve(
    'a/approval',
    { conditions: [approved, own], certificate },
    { annotations: { patched: 'yes' } },
  )
  t.match(response.json['metadata']?.['annotations'], { patched: 'yes' })
  t.match(response.json['status']?.['conditions'], { 0: approved, 1: own })
  t.equal(response.json['status']?.['certificate'], undefined)
  await world.close()
})

void t.test('rejects a malformed CSR, an invalid signer name and the system:masters group', async (t) => {
  const world = await started()
  const submit = async (body: object) => (await world.call('POST', path, body)).status
  const client = 'kubernetes.io/kube-apiserver-client'
  t.equal(await submit(csr('masters', client, 'system:masters')), 403)
  t.equal(await submit(csr('devs', client, 'not-system:masters-x')), 201)
  t.equal(
    await submit(csr('own', 'example.com/own', 'system:masters')),
    201,
    'other signers are not restricted',
  )
  for (const name of [
    'web',
    'example/web',
    'example.com/',
    'example.com/a/b',
    'kubernetes.io/legacy-unknown',
  ])
    t.equal(await submit(csr('x', name)), 422, name)
  const { spec, ...rest } = csr('x')
  t.equal(await submit({ ...rest, spec: { ...spec, request: 'aGVsbG8=' } }), 422)
  t.equal(await submit({ ...rest, spec: { ...spec, usages: ['client auth', 'client auth'] } }), 422)
  await world.close()
})
