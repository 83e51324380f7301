/** Each routine operation once, on one cluster with simulated pods. The tests build on each other. */
import t from 'tap'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { findCluster } from '../../cluster/state/directory/location.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { fakeShell } from '../../cluster/host/testing/fakes.ts'
import { sleep } from '../../lib/platform/clock.ts'
import { issueCertificate } from '../../lib/platform/node/certificates.ts'
import { nightly } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, parseJsonOutput, type StatusOutput, testTimeoutMs } from './cluster.ts'
import { E2eUser } from './user.ts'
import { WriteLoad } from './write-load.ts'

const cluster = new E2eCluster('operations', 23_000)
const user = new E2eUser(cluster)
const load = new WriteLoad()
const scratch = mkdtempSync(`${tmpdir()}/skedia-operations-`)
const options = { timeout: testTimeoutMs }

// Every process of the cluster loads this, so that its wall clock can jump when it is resumed.
writeFileSync(
  `${scratch}/clock.cjs`,
  `const now = Date.now, { existsSync } = require('node:fs')
let offsetMs = 0, lastMs = 0
Date.now = () => {
  if (now() - lastMs > 500) [lastMs, offsetMs] = [now(), existsSync(__dirname + '/slept') ? 8 * 3_600_000 : 0]
  return now() + offsetMs
}`,
)
process.env['NODE_OPTIONS'] = `--require "${scratch}/clock.cjs"`

t.setTimeout(3 * testTimeoutMs)
t.teardown(async () => {
  await load.stop()
  user.close()
  await cluster.purge()
  rmSync(scratch, { recursive: true })
})

const problem = (code: string) =>
  cluster.waitFor(code, 60_000, async () =>
    (await cluster.status()).problems.find((one) => one.code === code),
  )
const healthy = () =>
  cluster.waitFor('no problems', 60_000, async () =>
    (await cluster.status()).problems.every(({ code }) => code === 'disk-low'),
  )

async function wipe(member: string): Promise<void> {
  await cluster.mustSkedia('kill', member, '--no-measure')
  rmSync(`${cluster.dir}/data/${member}`, { recursive: true })
}

void t.test('a store grows from one member to three under load', { ...options }, async (t) => {
  await cluster.create(
    '--runtime=fake',
    '--members=1',
    '--apiservers=1',
    '--backup-every=1h',
    '--backup-keep=1',
    `--backup-hook=cp "$1" "${scratch}"`,
  )
  await user.createDeployment('web', 'skedia.local/web:1', 1)
  load.start(() => user.client)
  t.match(await cluster.skedia('member', 'remove', 'm1'), { code: 1, stderr: /only voting member/ })
  await cluster.mustSkedia('member', 'add')
  t.match(await cluster.mustSkedia('member', 'add'), /added m3\n.*can lose 1 of 3/)
})

void t.test(
  'a wiped member is reported, blocks unsafe changes, and is replaced',
  { ...options },
  async (t) => {
    await wipe('m3')
    const control = requireControl(
      cluster.platform,
      findCluster(fakeShell(), cluster.platform.files, cluster),
    )
    await control.act('start', 'm3')
    control.close()
    t.match((await problem('member-refused')).fixes, [{ command: 'skedia member replace m3' }])
    t.match(await cluster.skedia('member', 'remove', 'm2'), { code: 1, stderr: /member replace m3/ })
    t.match(await cluster.mustSkedia('member', 'replace', 'm3'), /can lose 1 of 3/)
  },
)

void t.test('a pod moves from a removed node to an added one', { ...options }, async (t) => {
  await cluster.mustSkedia('node', 'add')
  await cluster.mustSkedia('node', 'remove', 'n1')
  await user.rolledOut('web')
  t.same(await user.readyNodes(), ['n2'])
  t.match(await user.podsOf('web'), [{ spec: { nodeName: 'n2' } }])
})

void t.test('the founding member can be removed, and no write is lost', { ...options }, async (t) => {
  await cluster.mustSkedia('member', 'remove', 'm1')
  await load.stop()
  t.match(parseJsonOutput(await cluster.mustSkedia('member', 'list', '--json')), {
    members: [{ name: 'm2' }, { name: 'm3' }],
  })
  t.same(await load.lost(user.client), [])
})

void t.test('an upgrade replaces every process', { ...options }, async (t) => {
  const pids = ({ members, processes }: StatusOutput) => [...members, ...processes].map(({ pid }) => pid)
  const before = pids(await cluster.status())
  t.match(await cluster.mustSkedia('upgrade'), /saved a backup/)
  t.same(
    pids(await cluster.status()).filter((pid) => pid === null || before.includes(pid)),
    [],
  )
})

void t.test('a cluster survives a sleep during which a certificate expires', { ...options }, async (t) => {
  await healthy()
  const [pod] = await user.podsOf('web')
  const read = (name: string) => readFileSync(`${cluster.dir}/pki/${name}`, 'utf8')
  cluster.killEverything('SIGSTOP')
  const expired = await issueCertificate(
    { certificate: read('ca.crt'), privateKey: read('ca.key') },
    { commonName: 'system:kube-scheduler', usages: ['client'], days: 0.1 },
  )
  writeFileSync(`${cluster.dir}/pki/scheduler.crt`, expired.certificate)
  writeFileSync(`${cluster.dir}/pki/scheduler.key`, expired.privateKey)
  writeFileSync(`${scratch}/slept`, '')
  // The freeze outlasts the store's election and connection timeouts.
  await sleep(cluster.platform.clock, 2_000)
  cluster.killEverything('SIGCONT')
  await cluster.waitFor('the renewal', 30_000, async () => read('scheduler.crt') !== expired.certificate)
  await healthy()
  await user.createDeployment('after-sleep', 'skedia.local/web:1', 1)
  await user.rolledOut('after-sleep')
  t.ok((await user.readyPodsOf('web')).some(({ metadata }) => metadata.uid === pod?.metadata.uid))
})

void t.test('scheduled backups run their hook and are pruned', { ...options }, async (t) => {
  const scheduled = (path: string) => readdirSync(path).filter((name) => name.startsWith(cluster.name))
  await cluster.waitFor(
    'the backup that fell due during the sleep',
    30_000,
    async () => scheduled(scratch).length === 2,
  )
  t.same(scheduled(`${cluster.dir}/backups`), scheduled(scratch).slice(1))
})

void t.test(
  'recovery needs a lost quorum and a confirmation, and keeps the data',
  { ...options },
  async (t) => {
    t.match(await cluster.skedia('recover', '--yes'), { code: 1, stderr: /it has a quorum/ })
    await wipe('m2')
    t.match(await cluster.skedia('recover'), { code: 1, stdout: /Kept.*m3.*\n.*May be lost.*m2/ })
    await cluster.mustSkedia('recover', '--yes')
    t.same(await load.lost(user.client), [])
  },
)

void t.test(
  'a damaged backup is refused, and an intact one restores objects and CAs',
  { ...options },
  async (t) => {
    await cluster.mustSkedia('backup', `${scratch}/good.tar`)
    t.equal(statSync(`${scratch}/good.tar`).mode & 0o777, 0o600)
    await cluster.purge()
    const good = readFileSync(`${scratch}/good.tar`)
    const keyAt = good.indexOf('PRIVATE KEY')
    for (const bad of [
      '',
      good.subarray(0, good.length / 2),
      good.subarray(0, -512),
      Buffer.from(good).fill(0, keyAt, keyAt + 1),
    ]) {
      writeFileSync(`${scratch}/bad.tar`, bad)
      t.match(await cluster.skedia('up', '--detach', '--restore', `${scratch}/bad.tar`), {
        code: 1,
        stderr: /E_BACKUP/,
      })
      t.notOk(existsSync(cluster.dir))
    }
    await cluster.create('--restore', `${scratch}/good.tar`)
    t.same(await load.lost(user.client), [], 'read with the old client certificate')
    t.same(await user.readyNodes(), ['n2'])
  },
)

void t.test(
  "etcd's timeout flags are checked, reach every member and are remembered",
  { ...options, ...nightly },
  async (t) => {
    await cluster.mustSkedia('down')
    t.match(await cluster.skedia('up', '--detach', '--heartbeat-interval=300', '--election-timeout=900'), {
      code: 64,
      stderr: /at least 5 times/,
    })
    await cluster.up('--heartbeat-interval=100', '--election-timeout=900')
    await cluster.mustSkedia('upgrade')
    for (const { name, pid } of (await cluster.status()).members) {
      const { stdout } = await cluster.run('ps', ['-ww', '-o', 'args=', '-p', `${pid}`])
      t.match(stdout, /--heartbeat-interval=100 --election-timeout=900/, name)
    }
  },
)
