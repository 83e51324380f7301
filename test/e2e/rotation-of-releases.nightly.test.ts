/** A cluster of each earlier release opens, and its keys can be replaced. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { buildRelease, release020, release030, release040, release050 } from './earlier-release.ts'
import { E2eUser } from './user.ts'

const basePort = 28_400
const scratch = mkdtempSync(`${tmpdir()}/skedia-releases-`)

t.setTimeout(5 * testTimeoutMs)
t.teardown(() => rmSync(scratch, { recursive: true }))

for (const commit of [release020, release030, release040, release050])
  void t.test(
    `a cluster of ${commit} is rotated, and restored with its old keys`,
    { timeout: testTimeoutMs },
    async (t) => {
      const old = buildRelease(commit, `${scratch}/${commit}`)
      if (old === undefined) return skip(t, 'needs the history of the repository')
      const cluster = new E2eCluster('releases', basePort, testTimeoutMs)
      const user = new E2eUser(cluster)
      const key = () => readFileSync(`${cluster.dir}/pki/ca.key`, 'utf8')
      await cluster.purge()
      t.teardown(async () => {
        user.close()
        await cluster.purge()
      })
      const run = (...args: string[]) => cluster.run(process.execPath, [old, ...args, '--name', cluster.name])
      t.match(await run('up', '--detach', '--runtime=fake', '--members=1', `--base-port=${basePort}`), {
        code: 0,
      })
      await user.client
        .resource(configMaps, 'default')
        .create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'kept' } })
      t.match(await run('down'), { code: 0 })
      await cluster.up()
      const before = key()
      const backup = `${scratch}/${commit}.tar`
      await cluster.mustSkedia('backup', backup)

      await cluster.mustSkedia('rotate')
      t.not(key(), before)
      await t.rejects(user.client.resource(configMaps, 'default').get('kept'), /certificate/)
      user.close()
      t.ok(await user.client.resource(configMaps, 'default').get('kept'))

      await cluster.mustSkedia('down')
      const { code, stdout, stderr } = await cluster.skedia('up', '--detach', '--restore', backup)
      t.match([code, stdout + stderr], [0, /brings back the keys of the backup/])
      t.equal(key(), before)
    },
  )

void t.test('a cluster of 0.1.0 is rotated', { timeout: testTimeoutMs }, async (t) => {
  const cluster = new E2eCluster('upgrade', 28_700, testTimeoutMs)
  const run = (...args: string[]) =>
    cluster.run(process.execPath, ['bin/skedia.js', ...args, '--dir', cluster.dir])
  await cluster.purge()
  t.teardown(() => cluster.purge())
  mkdirSync(cluster.dir, { recursive: true })
  execFileSync('tar', ['-xzf', 'test/e2e/upgrade/cluster-0.1.0.tar.gz', '-C', cluster.dir])
  t.match(await run('up', '--detach'), { code: 0 })
  // The old cluster has a webhook without a server, which would keep the new CA from being written to a
  // ConfigMap.
  t.match(await cluster.run('kubectl', ['delete', 'validatingwebhookconfigurations', '--all']), { code: 0 })
  t.match(await run('rotate'), { code: 0 })
  t.match(await cluster.run('kubectl', ['get', 'widgets']), { code: 0 })
})
