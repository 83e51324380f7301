/** Runs the example in docs/guides/devices.md on a cluster of real processes. */
import { readFileSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from './cluster.ts'
import { hasKubectl } from './user.ts'

if (!hasKubectl()) skipFile(t, 'needs kubectl')

t.setTimeout(testTimeoutMs)

const cluster = new E2eCluster('devices', 27_300)
t.teardown(() => cluster.purge())

async function kubectl(command: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.run('kubectl', command.split(' '))
  if (code !== 0) throw new Error(`kubectl ${command}: ${stderr}`)
  return stdout
}

void t.test('a pod is explained while no node has its device, and runs once one does', async (t) => {
  await cluster.create('--minimal', '--runtime', 'fake')
  const manifest = `${t.testdir()}/trainer.yaml`
  writeFileSync(
    manifest,
    /```yaml\n(.*?)```/s.exec(readFileSync('docs/guides/devices.md', 'utf8'))?.[1] ?? '',
  )
  await kubectl(`apply -f ${manifest}`)
  await cluster.waitFor('an explanation', 60_000, async () =>
    /DynamicResources.*cannot allocate.*gpu/.test(await cluster.mustSkedia('why', 'pod/trainer')),
  )
  await kubectl('annotate node n1 simulation.skedia.dev/devices=gpu.example.com=2')
  await kubectl('wait pod/trainer --for=condition=Ready --timeout=60s')
  t.match(await kubectl('get resourceclaims'), /trainer-gpu-\w+ +allocated,reserved/)
})
