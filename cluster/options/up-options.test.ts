import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { ClusterFile } from '../definition/cluster-file.ts'
import { fakeShell } from '../host/testing/fakes.ts'
import { resolveCluster, type UpOptions } from './up-options.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })

async function resolve(requested: Omit<UpOptions, 'name'>, existing?: ClusterFile): Promise<ClusterFile> {
  const options = {
    requested: { name: 'a', ...requested },
    dir: '/absent',
    existing,
    runtime: { kind: 'fake' },
  } as const
  return (await resolveCluster(platform, { ...fakeShell(), uid: 1000 }, options)).cluster
}

t.test('disks are refused without root, and the advised flag works', async (t) => {
  await t.rejects(resolve({ volumeType: 'disk' }), { code: 'E_USAGE', found: /needs root/ })
  await t.resolves(resolve({ volumeType: 'directory' }))
})

t.test("the nodes of an earlier release's cluster keep the host's directories", async (t) => {
  const created = await resolve({})
  t.ok((await resolve({}, created)).hasOwnNodeState)
  t.notOk((await resolve({}, { ...created, hasOwnNodeState: undefined })).hasOwnNodeState)
})
