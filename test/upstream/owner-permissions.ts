/** Requests of users with limited permissions, for the plugin OwnerReferencesPermissionEnforcement. */
import { fieldOf } from '../../lib/api/meta/json.ts'
import type { ServerUnderTest } from './servers.ts'

const rbac = '/apis/rbac.authorization.k8s.io/v1'
const maps = '/api/v1/namespaces/default/configmaps'
const rule = (verbs: string, group: string, resource: string, ...resourceNames: string[]) => ({
  verbs: verbs.split(' '),
  apiGroups: [group],
  resources: [resource],
  resourceNames,
})
const writing = rule('create patch', '', 'configmaps')
const deleting = rule('create patch delete', '', 'configmaps')

/** The rules of each user, and whether they apply only in the namespace. */
const users: Readonly<Record<string, readonly [readonly object[], boolean]>> = {
  writer: [[writing], true],
  deleter: [[deleting], true],
  'finalizer of another name': [[deleting, rule('update', '*', '*/finalizers', 'other')], true],
  'local finalizer': [[deleting, rule('update', '*', '*/finalizers', 'owner')], true],
  'finalizer of namespaces': [[deleting, rule('update', '', 'namespaces/finalizers')], false],
  'finalizer of anything': [[deleting, rule('update', '*', '*/finalizers')], false],
}

const owner = (apiVersion: string, kind: string, blockOwnerDeletion = true, uid = 'u') => [
  { apiVersion, kind, name: 'owner', uid, blockOwnerDeletion },
]
const references: Readonly<Record<string, readonly object[]>> = {
  none: [],
  plain: owner('v1', 'Secret', false),
  blocking: owner('v1', 'Secret'),
  'another blocking': owner('apps/v1', 'Deployment', true, 'v'),
  'cluster-scoped': owner('v1', 'Namespace', true, 'v'),
  custom: owner('farm.test/v1', 'Cow', true, 'v'),
  unknown: owner('farm.test/v1', 'Unicorn', true, 'v'),
}

/**
 * Each user creates an object with each owner reference, and also adds that reference to three existing
 * objects.
 */
export async function ownerOutcomes({ send, wait }: ServerUnderTest): Promise<ReadonlyMap<string, string>> {
  const version = { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } }
  await send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: 'cows.farm.test' },
    spec: {
      group: 'farm.test',
      scope: 'Namespaced',
      names: { plural: 'cows', kind: 'Cow' },
      versions: [version],
    },
  })
  for (const [name, [rules, isLocal]] of Object.entries(users)) {
    await send('POST', `${rbac}/clusterroles`, { metadata: { name }, rules })
    await send('POST', `${rbac}/${isLocal ? 'namespaces/default/rolebindings' : 'clusterrolebindings'}`, {
      metadata: { name },
      roleRef: { kind: 'ClusterRole', name },
      subjects: [{ kind: 'User', name }],
    })
  }
  const existing = Object.keys(references).slice(0, 3)
  for (const name of existing)
    await send('POST', maps, { metadata: { name, ownerReferences: references[name] } })
  // kube-apiserver forgets the kinds that its admission plugins know every 30 s.
  await wait(31_000)
  const outcomes = new Map<string, string>()
  for (const user of Object.keys(users))
    for (const [label, ownerReferences] of Object.entries(references))
      for (const name of ['new', ...existing]) {
        const [method, path, type] =
          name === 'new' ? ['POST', maps, 'json'] : ['PATCH', `${maps}/${name}`, 'merge-patch+json']
        const headers = { 'impersonate-user': user, 'content-type': `application/${type}` }
        const { status, body } = await send(
          method,
          `${path}?dryRun=All`,
          { metadata: { name, ownerReferences } },
          headers,
        )
        outcomes.set(`${user}: ${name} = ${label}`, `${status} ${fieldOf(body, 'message') ?? ''}`.trim())
      }
  return outcomes
}
