/** Workloads for authorization and for certificate signing requests. */
import { certificateSigningRequests } from '../../lib/api/certificates/certificate-signing-request.ts'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { ApiError } from '../../lib/api/meta/status.ts'
import { roles } from '../../lib/api/rbac/role.ts'
import { roleBindings } from '../../lib/api/rbac/role-binding.ts'
import { certificateRequest } from '../../lib/api/testing/certificate-requests.ts'
import { type ComponentClient, objectKey } from '../../lib/client/index.ts'
import { guestName, type SimUser } from './user.ts'
import { verb, type SimWorkload } from './workload.ts'

const rbacGroup = 'rbac.authorization.k8s.io'
const grantedVerbs = ['list', 'get'] as const
const rulesOf = (allowed: string) => [{ apiGroups: [''], resources: ['configmaps'], verbs: [allowed] }]

export const accessWorkload: SimWorkload = {
  name: 'access',
  controllers: [],
  setUp: async (user) => {
    await user.ensure(roles, 'reader', { rules: rulesOf('list') })
    await user.ensure(configMaps, 'a')
  },
  verbs: {
    bind: verb({ subject: [guestName, guestName, 'another'] }, async (user, { subject }) => {
      const subjects = [{ apiGroup: rbacGroup, kind: 'User', name: subject }]
      const roleRef = { apiGroup: rbacGroup, kind: 'Role', name: 'reader' }
      await user.ensure(roleBindings, 'reader', { roleRef, subjects })
      await user.patch(roleBindings, 'reader', { subjects })
    }),
    unbind: verb({}, (user) => user.delete(roleBindings, 'reader')),
    allow: verb({ allowed: grantedVerbs }, (user, { allowed }) =>
      user.patch(roles, 'reader', { rules: rulesOf(allowed) }),
    ),
    ...Object.fromEntries(
      [0, 150, 600].map((pauseMs) => [
        `request-after-${pauseMs}`,
        verb({ action: [...grantedVerbs, 'delete'], server: [0, 1] }, async (user, { action, server }) => {
          await user.sleep(pauseMs)
          await requestAsGuest(user, action, server)
        }),
      ]),
    ),
  },
}

/**
 * Sends a request as the guest user. The decision to allow or deny it must follow from states of the
 * RoleBinding and the role that the apiserver's cache can have held.
 */
async function requestAsGuest(user: SimUser, action: string, server: number): Promise<void> {
  const { guests, objects, check } = user.context
  const client = guests?.clients[server]
  if (!client) return
  const horizonMs = guests.horizonMs()
  const isAllowed = await isAuthorized(client, user.namespace, action)
  const horizon = objects.revisionAt(Math.min(horizonMs, guests.horizonMs()))
  const key = objectKey(user.namespace, 'reader')
  const isBound = objects
    .states(roleBindings, key, horizon)
    .map((binding) => binding?.subjects?.[0]?.name === guestName)
  const isGranted = objects.states(roles, key, horizon).map((role) => role?.rules?.[0]?.verbs[0] === action)
  const isRight = isAllowed
    ? isBound.includes(true) && isGranted.includes(true)
    : isBound.includes(false) || isGranted.includes(false)
  check('authorization', `a ${action} by ${guestName}`, () =>
    isRight
      ? undefined
      : `was ${isAllowed ? 'allowed' : 'denied'} against all rules since revision ${horizon}`,
  )
}

async function isAuthorized(api: ComponentClient, namespace: string, action: string): Promise<boolean> {
  const client = api.resource(configMaps, namespace)
  try {
    await (action === 'list' ? client.list() : action === 'get' ? client.get('a') : client.delete('a'))
    return true
  } catch (error) {
    if (error instanceof ApiError && error.code === 403) return false
    throw error
  }
}

const names = ['a', 'b', 'c']
const node = { commonName: 'system:node:n9', organizations: ['system:nodes'] }
const clientUsages = ['digital signature', 'client auth']
const requests = {
  kubelet: { signerName: 'kubernetes.io/kube-apiserver-client-kubelet', usages: clientUsages },
  client: { signerName: 'kubernetes.io/kube-apiserver-client', usages: clientUsages },
  invalid: { signerName: 'kubernetes.io/kube-apiserver-client', usages: ['server auth'] },
  external: { signerName: 'example.com/signer', usages: clientUsages },
}

export const certificatesWorkload: SimWorkload = {
  name: 'certificates',
  controllers: [
    'certificatesigningrequest-approving-controller',
    'certificatesigningrequest-signing-controller',
    'certificatesigningrequest-cleaner-controller',
  ],
  verbs: {
    create: verb(
      { name: names, type: ['kubelet', 'client', 'invalid', 'external'] },
      (user, { name, type }) =>
        user.create(certificateSigningRequests, name, {
          spec: { ...requests[type], request: certificateRequest(node) },
        }),
    ),
    decide: verb({ name: names, type: ['Approved', 'Denied'] }, async (user, { name, type }) => {
      const known = user.recall(certificateSigningRequests, name)
      if (!known || known.status.conditions) return
      const status = { conditions: [{ type, status: 'True' }] }
      await user.api
        .resource(certificateSigningRequests)
        .updateSubresource(name, 'approval', { ...known, status })
    }),
    delete: verb({ name: names }, (user, { name }) => user.delete(certificateSigningRequests, name)),
  },
}
