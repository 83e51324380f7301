import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { dirname } from 'node:path'
import t from 'tap'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { clusterConformance } from './cluster.conformance.ts'
import { resources, startCluster } from '../../cli/exports/index.ts'
import { snapshotConformance } from './snapshot.conformance.ts'

const timeout = 300_000

t.test('a cluster of real processes', { timeout }, (t) => clusterConformance(t, { isolation: 'process' }))

t.test('snapshots of real processes', { timeout }, (t) => snapshotConformance(t, { isolation: 'process' }))

t.test('two clusters start concurrently, and a killed test leaves nothing behind', { timeout }, async (t) => {
  const program = `
    const { startCluster } = await import('skedia')
    const cluster = await startCluster({ members: 1, nodes: 0 })
    await cluster.faults.pause('s1')
    process.stdout.write(cluster.kubeconfigPath)`
  const other = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(() => other.kill('SIGKILL'))
  const extraArgs = { apiserver: { 'default-unreachable-toleration-seconds': 7 } }
  await using cluster = await startCluster({ members: 1, nodes: 0, extraArgs })
  const pod = { metadata: { name: 'a' }, spec: { containers: [{ name: 'a', image: 'a' }] } }
  const { spec } = await cluster.client.resource(resources.pods, 'default').create(pod)
  t.ok(
    spec?.tolerations?.some(({ tolerationSeconds }) => tolerationSeconds === 7),
    'extraArgs apply',
  )
  const dir = dirname(String(await once(other.stdout, 'data')))
  const started: { pid: number }[] = ['processes', 'supervisor'].flatMap((name) =>
    JSON.parse(readFileSync(`${dir}/run/${name}.json`, 'utf8')),
  )
  t.ok(started.length > 5)
  other.kill('SIGKILL')
  const processes = createNodeProcesses()
  await cluster.waitFor('the other cluster to end', () => started.every(({ pid }) => !processes.find(pid)))
  t.notOk(existsSync(dir))

  const own = dirname(cluster.kubeconfigPath)
  const args = ['bin/skedia.js', 'up', '--ephemeral', '--dir', own]
  const refused = await processes.run({
    command: process.execPath,
    args,
    timeoutMs: timeout,
    allowFailure: true,
  })
  t.match(refused, { code: 64, stderr: /--ephemeral would remove/ })
  t.equal(await cluster.leader(), 'm1')
  await cluster.close()
  t.notOk(existsSync(own))
})
