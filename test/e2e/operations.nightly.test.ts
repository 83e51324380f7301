/** Operations on a cluster that release 0.2.0 started, with real containers and under load. */
import t from 'tap'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { nodes } from '../../lib/api/core/node.ts'
import { version } from '../../cluster/version.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { buildRelease, release020 } from './earlier-release.ts'
import { responsesOf, requestFromNode, runningContainerIds, E2eUser } from './user.ts'
import { WriteLoad } from './write-load.ts'

const cluster = new E2eCluster('operations-long', 23_200)
const copy = new E2eCluster('operations-copy', 23_400)
const user = new E2eUser(cluster)
const copyUser = new E2eUser(copy)
const load = new WriteLoad()
const scratch = mkdtempSync(`${tmpdir()}/skedia-operations-`)

t.setTimeout(4 * testTimeoutMs)
t.teardown(async () => {
  await load.stop()
  for (const one of [user, copyUser]) one.close()
  for (const one of [cluster, copy]) await one.purge()
  rmSync(scratch, { recursive: true })
})

void t.test(
  'a running cluster of release 0.2.0 is upgraded, resized and cloned',
  { timeout: 3 * testTimeoutMs },
  async (t) => {
    if (process.getuid?.() !== 0) return skip(t, 'needs root')
    const old = buildRelease(release020, `${scratch}/old`)
    if (old === undefined) return skip(t, 'needs the git history')
    await cluster.purge()
    const started = await cluster.run(process.execPath, [
      old,
      'up',
      '--detach',
      '--runtime=runc',
      '--base-port=23200',
      '--name',
      cluster.name,
    ])
    t.equal(started.code, 0, started.stderr)
    await user.createDeployment('web', 'skedia.local/web:1', 1)
    await user.expose('web', 80, 8080)
    await user.rolledOut('web')
    const url = `http://${await user.clusterIp('web')}/`
    await cluster.waitFor('the Service', 30_000, () => requestFromNode(cluster, url))
    const containers = await runningContainerIds(cluster)
    load.start(() => user.client)

    writeFileSync(`${scratch}/broken.cjs`, "if (process.argv[2] === 'apiserver') process.exit(1)")
    const failed = await cluster.run('env', [
      `NODE_OPTIONS=--require "${scratch}/broken.cjs"`,
      process.execPath,
      'bin/skedia.js',
      'upgrade',
      '--name',
      cluster.name,
    ])
    t.match(failed, { code: 1, stderr: /a1 keeps failing: exit 1; .*runs all processes again/ })
    await cluster.waitFor('full health', 30_000, async () => (await cluster.status()).toleratesLosing === 1)

    let isUpgrading = true
    const upgrade = cluster.skedia('upgrade').finally(() => {
      isUpgrading = false
    })
    while (isUpgrading) await responsesOf(cluster, url, 20)
    t.match(await upgrade, { code: 0, stderr: /^$/ })
    t.same(await runningContainerIds(cluster), containers, 'no container was restarted')
    t.match(cluster.file, { skediaVersion: version })

    for (const tolerance of ['1 of 4', '2 of 5'])
      t.match(await cluster.mustSkedia('member', 'add'), tolerance)
    await cluster.mustSkedia('member', 'replace', String((await cluster.status()).leader))
    for (const name of ['m1', 'm2', 'm3', 'm4']) await cluster.mustSkedia('member', 'remove', name)
    await cluster.mustSkedia('node', 'add')
    await cluster.mustSkedia('node', 'remove', 'n1')
    await user.rolledOut('web')
    t.notOk(existsSync(`/run/netns/sk-${cluster.file.id}-n1`))
    await load.stop()
    await cluster.mustSkedia('down')
    await cluster.up()
    t.same(await load.lost(user.client), [])

    await cluster.mustSkedia('backup', `${scratch}/backup.tar`)
    const podCidrOf = async ({ client }: E2eUser) => (await client.resource(nodes).get('n2')).spec.podCIDR
    const original = await podCidrOf(user)
    await cluster.mustSkedia('down')
    await copy.create('--restore', `${scratch}/backup.tar`)
    t.not(await podCidrOf(copyUser), original, 'a copy on the same machine has its own pod range')
    await copy.waitFor('the restored pod', 60_000, async () => (await runningContainerIds(copy)).length > 0)
    t.same(await load.lost(copyUser.client), [])
    await copy.purge()
    t.match(
      await cluster.mustSkedia('up', '--detach', '--restore', `${scratch}/backup.tar`),
      /previous data is in/,
    )
  },
)

void t.test('a full disk is the headline of status', { timeout: testTimeoutMs }, async (t) => {
  await cluster.purge()
  const data = `${cluster.dir}/data`
  mkdirSync(data, { recursive: true })
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=256m', 'none', data]).status !== 0)
    return skip(t, 'needs root')
  try {
    await cluster.up('--base-port=23200', '--runtime=fake', '--members=1', '--apiservers=1', '--nodes=0')
    spawnSync('dd', ['if=/dev/zero', `of=${data}/filler`, 'bs=1M'])
    t.match((await cluster.skedia('status')).stdout, /^ ✗ the disk is full.*\n +fix +df -h/)
  } finally {
    await cluster.skedia('down')
    spawnSync('umount', [data])
  }
})
