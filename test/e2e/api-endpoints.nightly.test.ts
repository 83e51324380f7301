/** Release 0.6.0 published a subset for each apiserver, and left replaced CAs in the extension ConfigMap. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { skip, skipFile } from '../../lib/platform/testing/skip.ts'
import { apiSubsets, reachableFrom, startEndpointsClient } from './api-endpoints.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { buildRelease, release060 } from './earlier-release.ts'
import { hasKubectl, E2eUser } from './user.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
if (!hasKubectl() || !existsSync('/usr/bin/curl')) skipFile(t, 'needs kubectl and curl')

const basePort = 25_800
const cluster = new E2eCluster('endpoints-upgrade', basePort, testTimeoutMs)
const scratch = mkdtempSync(`${tmpdir()}/skedia-release-`)

t.setTimeout(2 * testTimeoutMs)
t.teardown(async () => {
  await cluster.purge()
  rmSync(scratch, { recursive: true })
})

void t.test(
  'an upgrade from 0.6.0 merges the subsets and removes replaced CAs',
  { timeout: 2 * testTimeoutMs },
  async (t) => {
    const old = buildRelease(release060, scratch)
    if (old === undefined) return skip(t, 'needs the history of the repository')
    const run = (...args: string[]) => cluster.run(process.execPath, [old, ...args, '--name', cluster.name])
    const hasOnlyPresentCa = async (): Promise<boolean> => {
      const get = 'get -n kube-system configmap extension-apiserver-authentication -o'.split(' ')
      const published = await new E2eUser(cluster).kubectl(
        ...get,
        'jsonpath={.data.requestheader-client-ca-file}',
      )
      return published === readFileSync(`${cluster.dir}/pki/front-proxy-ca.crt`, 'utf8')
    }
    await cluster.purge()
    t.match(await run('up', '--detach', '--members=1', '--runtime=runc', `--base-port=${basePort}`), {
      code: 0,
    })
    t.match(await run('rotate', 'front-proxy-ca'), { code: 0 })
    t.notOk(await hasOnlyPresentCa())
    const hosts = async () => (await apiSubsets(cluster))[0]?.addresses?.map(({ ip }) => ip) ?? []
    await startEndpointsClient(cluster, 'client', await hosts(), [basePort + 1, basePort + 2])

    await cluster.mustSkedia('upgrade')
    await cluster.waitFor('two addresses', 30_000, async () => (await hosts()).length === 2)
    const all = [...(await hosts()).map((host) => `${host}:${basePort + 1}`), '10.96.0.1:443']
    t.same(
      await reachableFrom(cluster, 'client', all),
      all,
      'the earlier NetworkPolicy allows every endpoint',
    )
    t.ok(await cluster.waitFor('the removal of the replaced CA', 30_000, hasOnlyPresentCa))
  },
)
