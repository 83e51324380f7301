import t from 'tap'
import { pods } from '../../lib/api/core/pod.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import { ownerReferencesPermissionEnforcement } from './owner-references.ts'

t.test('a connection, whose options have no metadata, is admitted', async (t) => {
  const plugin = ownerReferencesPermissionEnforcement(trusted({}))
  const object = { apiVersion: 'v1', kind: 'PodExecOptions' }
  const attributes = { operation: 'CONNECT', kind: pods, subresource: 'exec', object }
  await t.resolves(async () => plugin.validate?.(trusted(attributes)))
})
