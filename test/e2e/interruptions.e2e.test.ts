/**
 * Recovery and restore that stop half-way, on one machine. `interruptions.nightly.test.ts` tries every step.
 */
import t from 'tap'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { configMaps } from '../../lib/api/core/config-map.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { RealSite } from './real-site.ts'
import { StepKiller } from './step-killer.ts'
import { E2eUser } from './user.ts'

const cluster = new E2eCluster('interruptions', 23_600)
const user = new E2eUser(cluster)
const site = new RealSite(() => new Map([['local', cluster]]))
const scratch = mkdtempSync(`${tmpdir()}/skedia-interruptions-`)
const killer = new StepKiller(scratch)
const options = { timeout: testTimeoutMs }
process.env['NODE_OPTIONS'] = killer.nodeOptions

t.setTimeout(2 * testTimeoutMs)
t.teardown(async () => {
  user.close()
  await cluster.purge()
  rmSync(scratch, { recursive: true })
})

const maps = () => user.client.resource(configMaps, 'default')
const names = async () =>
  (await maps().list()).items.map(({ metadata }) => metadata.name).filter((name) => !name.includes('.'))

/** Returns the write's revision. */
async function write(name: string): Promise<number> {
  user.close()
  const { metadata } = await maps().create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } })
  return Number(metadata.resourceVersion)
}

void t.test(
  'a recovery that fails before its commit leaves one store, which keeps later writes',
  { ...options },
  async (t) => {
    await cluster.create('--runtime=fake', '--minimal', '--members=3', '--nodes=0')
    await write('before')
    for (const name of ['m2', 'm3']) await cluster.mustSkedia('kill', name, '--no-measure')
    t.notMatch((await cluster.skedia('status')).stdout, 'recover', 'the stopped members have data')
    // By the fourth write of the journal, the survivor's copy has been forced to lead alone.
    t.ok(await killer.during(4, () => cluster.skedia('recover', '--yes')))
    await site.settle()
    await cluster.mustSkedia('kill', 'm1', '--no-measure')
    await write('without-m1')
    await site.settle()
    t.same(await names(), ['before', 'without-m1'])
    t.notOk(existsSync(`${cluster.dir}/data/staging`))
  },
)

void t.test(
  'a recovery that is killed after its commit is finished by the next start',
  { ...options },
  async (t) => {
    for (const name of ['m2', 'm3']) {
      await cluster.mustSkedia('kill', name, '--no-measure')
      rmSync(`${cluster.dir}/data/${name}`, { recursive: true })
    }
    await cluster.waitFor('the advice', 30_000, async () =>
      /fix +npx skedia recover/.test((await cluster.skedia('status')).stdout),
    )
    // The watchdog would finish the recovery by itself.
    const watchdog = Number(cluster.pids().get('watchdog'))
    process.kill(watchdog, 'SIGSTOP')
    t.ok(await killer.during(10, () => cluster.skedia('recover', '--yes')))
    t.notOk(existsSync(`${cluster.dir}/data/m1`), 'the old data has been moved aside')
    process.kill(watchdog, 'SIGKILL')
    await site.settle()
    user.close()
    t.same(await names(), ['before', 'without-m1'])
  },
)

void t.test(
  'a stopped cluster is backed up, and restored twice without repeating a revision',
  { ...options },
  async (t) => {
    await write('last')
    await cluster.mustSkedia('down')
    await cluster.mustSkedia('backup', `${scratch}/stopped.tar`)
    await cluster.up('--restore', `${scratch}/stopped.tar`)
    await write('first-restore')
    const highest = await write('first-restore-again')
    await cluster.mustSkedia('down')

    const { id } = cluster.file
    writeFileSync(`${cluster.dir}/cluster.json`, readFileSync(`${cluster.dir}/cluster.json`).subarray(0, 100))
    t.match(await cluster.skedia('up', '--detach'), { code: 73, stderr: /fix +npx skedia up --restore FILE/ })
    await cluster.up('--restore', `${scratch}/stopped.tar`)
    t.equal(cluster.file.id, id, 'a damaged cluster.json is replaced by that of the same cluster')
    t.ok((await write('second-restore')) > highest)
    t.same(await names(), ['before', 'last', 'second-restore', 'without-m1'])
  },
)
