import t from 'tap'
import { certificateRequest } from '../../lib/api/testing/certificate-requests.ts'
import { formatApiTime } from '../../lib/api/meta/time.ts'
import type { CertificateSigningRequest } from '../../lib/api/persisted.ts'
import { persistedMeta } from '../../lib/api/testing/persisted-meta.ts'
import type { CertificateSigningRequestSpec } from '../../lib/api/types.ts'
import { ServerWorld } from '../../apiserver/server.fixture.ts'
import { createAccountClients, createApiClient } from '../../lib/client/index.ts'
import type { CertificateOptions } from '../../lib/platform/crypto.ts'
import { simIdentity, SimWorld } from '../../lib/platform/sim/index.ts'
import { startControllerManager } from '../manager.ts'
import { epochMs } from '../testing/objects.ts'
import { approvalRules } from './approving.ts'
import { isOver } from './cleaner.ts'
import { clientSigner, kubeletClientSigner, kubeletServingSigner } from './signers.ts'
import { planSigning, signingDurationMsDefault } from './signing.ts'

const clientUsages = ['digital signature', 'client auth']
const node = { commonName: 'system:node:n1', organizations: ['system:nodes'] }

function requestOf(
  spec: Partial<CertificateSigningRequestSpec>,
  status: CertificateSigningRequest['status'] = {},
): CertificateSigningRequest {
  return {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: persistedMeta({ name: 'r', creationTimestamp: formatApiTime(epochMs) }),
    spec: {
      request: certificateRequest({ commonName: 'jane' }),
      signerName: clientSigner,
      usages: clientUsages,
      ...spec,
    },
    status,
  }
}

const condition = (type: string) => ({ type, status: 'True', lastUpdateTime: formatApiTime(epochMs) })
const approved = { conditions: [condition('Approved')] }
const options = { nowMs: epochMs, durationMs: signingDurationMsDefault }

void t.test(
  'approved CSRs are signed for the requested duration, subject to the rules of the signer',
  (t) => {
    t.equal(planSigning(requestOf({}), options).type, 'none')
    t.match(planSigning(requestOf({ expirationSeconds: 3600 }, approved), options), {
      type: 'sign',
      requested: { usages: clientUsages, notBeforeMs: epochMs - 300_000, notAfterMs: epochMs + 3_600_000 },
    })
    const refused = (spec: Partial<CertificateSigningRequestSpec>, message: RegExp) =>
      t.match(planSigning(requestOf(spec, approved), options), { type: 'refuse', message })
    refused({ usages: ['client auth', 'server auth'] }, /invalid usage for client certificate: server auth/)
    refused({ signerName: kubeletClientSigner }, /organization is not system:nodes/)
    const request = certificateRequest(node)
    refused({ request, signerName: kubeletServingSigner }, /DNS or IP subjectAltName is required/)
    refused({ request, signerName: kubeletClientSigner, usages: ['client auth'] }, /usages did not match/)
    t.equal(planSigning(requestOf({ signerName: 'example.com/own' }, approved), options).type, 'none')
    t.end()
  },
)

void t.test('only kubelet client certificates are auto-approved', (t) => {
  const request = certificateRequest(node)
  const rules = (
    spec: Partial<CertificateSigningRequestSpec>,
    status?: CertificateSigningRequest['status'],
  ) =>
    approvalRules(requestOf({ request, signerName: kubeletClientSigner, ...spec }, status)).map(
      ({ subresource }) => subresource,
    )
  t.same(rules({ username: 'system:node:n1' }), ['selfnodeclient', 'nodeclient'])
  t.same(rules({ username: 'system:bootstrap:abcdef' }), ['nodeclient'])
  t.same(rules({ username: 'system:node:n1' }, { conditions: [condition('Denied')] }), [])
  t.same(rules({ signerName: clientSigner }), [])
  t.same(rules({ request: certificateRequest({ commonName: 'jane' }) }), [])
  t.end()
})

void t.test('CSRs are deleted an hour after a decision, or after a day without one', (t) => {
  const hours = (count: number) => epochMs + count * 3_600_000 + 1
  t.notOk(isOver(requestOf({}), hours(23)))
  t.ok(isOver(requestOf({}), hours(24)))
  t.ok(isOver(requestOf({}, { conditions: [condition('Denied')] }), hours(1)))
  t.notOk(isOver(requestOf({}, approved), hours(48)), 'it may still be signed')
  t.end()
})

void t.test('an authorized kubelet renews its own certificate', async (t) => {
  const sim = new SimWorld(61n)
  const world = await new ServerWorld(sim).start()
  const platform = world.platformOn('c1')
  const servers = ['https://a1:6443']
  const root = createApiClient(platform, {
    servers,
    tls: simIdentity('cluster-ca', 'system:kube-controller-manager'),
    userAgent: 'manager',
  })
  const account = {
    root,
    namespace: 'kube-system',
    servers,
    certificateAuthority: 'cluster-ca',
    userAgent: 'm',
  }
  const accounts = createAccountClients(platform, account)
  const requested: CertificateOptions[] = []
  const manager = await startControllerManager(platform, {
    identity: 'c1',
    client: root,
    clientOf: (name) => accounts.for(name),
    rootCa: 'CA',
    controllers: [
      'certificatesigningrequest-approving-controller',
      'certificatesigningrequest-signing-controller',
    ],
    certificateSigner: {
      sign: (options) => {
        requested.push(options)
        // SEQUENCE { SEQUENCE {}, SEQUENCE {}, BIT STRING }: the minimum that passes the apiserver's
        // validation.
        const der = Buffer.from([0x30, 0x07, 0x30, 0x00, 0x30, 0x00, 0x03, 0x01, 0x00]).toString('base64')
        return Promise.resolve(`-----BEGIN CERTIFICATE-----\n${der}\n-----END CERTIFICATE-----\n`)
      },
    },
  })
  const rbac = '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings'
  const apiGroup = 'rbac.authorization.k8s.io'
  const bound = await world.call('POST', rbac, {
    apiVersion: `${apiGroup}/v1`,
    kind: 'ClusterRoleBinding',
    metadata: { name: 'renewal' },
    roleRef: {
      apiGroup,
      kind: 'ClusterRole',
      name: 'system:certificates.k8s.io:certificatesigningrequests:selfnodeclient',
    },
    subjects: [{ apiGroup, kind: 'Group', name: 'system:nodes' }],
  })
  t.equal(bound.status, 201, bound.text)
  const requests = '/apis/certificates.k8s.io/v1/certificatesigningrequests'
  const body = requestOf({ request: certificateRequest(node), signerName: kubeletClientSigner })
  const user = { user: 'system:node:n1', groups: ['system:nodes'] }
  const made = await world.call('POST', requests, { ...body, metadata: { name: 'r' } }, user)
  t.equal(made.status, 201, made.text)
  await sim.runUntil(() => requested.length > 0, 60_000)
  await sim.run(2000)
  const found = (await world.call('GET', `${requests}/r`)).json['status']
  t.match(found?.['conditions'], [{ type: 'Approved', reason: 'AutoApproved' }])
  t.ok(found?.['certificate'])
  t.equal(requested.length, 1)
  await world.settle(manager.close())
  accounts.close()
  await world.close()
})
