/** `skedia reset` with the wrong file. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { startCluster } from '../../cli/exports/index.ts'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

const cluster = new E2eCluster('wrong-reset', 15_200)
const directory = t.testdir()
const options = { timeout: testTimeoutMs }
const secrets = async () => (await cluster.run('kubectl', ['get', 'secrets', '-o', 'name'])).stdout.trim()

t.setTimeout(testTimeoutMs)
t.teardown(() => cluster.purge())

/** Creates a cluster with one encrypted Secret, and backs it up. */
async function create(name: string, key: string, serviceCidr = '10.96.0.0/16'): Promise<void> {
  writeFileSync(
    `${directory}/keys.yaml`,
    `{apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration, resources: [{resources: [secrets],
      providers: [{aesgcm: {keys: [{name: one, secret: ${btoa(key.repeat(32))}}]}}]}]}`,
  )
  writeFileSync(
    `${directory}/config.yaml`,
    `{serviceCidr: ${serviceCidr}, extraArgs: {apiserver: {encryption-provider-config: keys.yaml}}}`,
  )
  await cluster.create('--minimal', '--runtime=fake', `--config=${directory}/config.yaml`)
  await cluster.run('kubectl', ['create', 'secret', 'generic', name])
  await cluster.mustSkedia('backup', `${directory}/${name}.tar`)
}

void t.test('a backup with another Service range or encryption key is refused', { ...options }, async (t) => {
  await create('other', 'x', '172.21.0.0/16')
  await create('own', 'k')
  const { code, stderr } = await cluster.skedia('reset', `${directory}/other.tar`, '--timeout=20')
  t.not(code, 0)
  t.match(stderr, /another cluster/)
  t.match(stderr, /172\.21\.0\.0\/16/)
  t.match(stderr, /cannot decrypt \/registry\/secrets\/default\/other/)
  t.equal(await secrets(), 'secret/own')
})

void t.test("a reset to a library's snapshot is undone by the printed command", { ...options }, async (t) => {
  const source = await startCluster({ isolation: 'sim', members: 1 })
  await (await source.snapshot()).save(`${directory}/snapshot.tar`)
  await source.close()
  const backups = `${cluster.dir}/backups`
  writeFileSync(backups, '')
  t.match(await cluster.skedia('reset', `${directory}/snapshot.tar`), { stderr: /nothing has changed/ })
  t.equal(await secrets(), 'secret/own', 'nothing is replaced unless it has been saved')
  rmSync(backups)

  const printed = await cluster.mustSkedia('reset', `${directory}/snapshot.tar`)
  t.equal(await secrets(), '')
  for (const day of [1, 2, 3, 4, 5]) writeFileSync(`${backups}/before-reset-2020010${day}T000000Z.tar`, '')
  await cluster.mustSkedia('reset', `${/skedia reset (\S+)/.exec(printed)?.[1]}`)
  t.equal(await secrets(), 'secret/own')
  t.match(readdirSync(backups), { length: 5, 0: /20200103/ }, 'the oldest backups are deleted')
})
