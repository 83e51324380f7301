import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import type { EndpointSlice } from '../../lib/api/persisted.ts'
import { planFamily } from './slices.ts'

void t.test('a group gets the same slice name, whichever other slices the cache shows', async (t) => {
  const owner = { name: 'web', uid: 'u', metadata: {} }
  const groups = [80, 81].map((port) => ({
    ports: [{ name: 'http', port, protocol: 'TCP', appProtocol: undefined }],
    endpoints: [{ addresses: [`10.0.0.${port}`] }],
  }))
  const created = (slices: readonly EndpointSlice[], order = groups) =>
    planFamily(owner, 'IPv4', { groups: order, slices }).create
  const [first, second] = created([])
  t.strictSame(created([], groups.toReversed()), [second, first])
  t.strictSame(created([trusted(second)]), [first])
})
