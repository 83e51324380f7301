/** Each benchmark at its smallest size. This checks that it reports figures, whatever they are. */
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { skip } from '../../lib/platform/testing/skip.ts'
import { E2eCluster, testTimeoutMs } from '../e2e/cluster.ts'
import { findKubeApiserver } from '../e2e/kube-apiserver.ts'
import { isListening } from '../../harness/real/children.ts'

const main = 'dist/test/bench/main.js'
const timeout = testTimeoutMs
t.setTimeout(6 * testTimeoutMs)

async function bench(command: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [main, ...command.split(' '), ...args], { timeout }))
    .stdout
}

const reports = {
  'up --runs 1 --minutes 0.02': /"readyMs":\{"min":\d.*"writes":[1-9]/,
  'recording --seconds 1 --clients 1': /\| 1 \| \d+ \| \d+ \| [\d.]+ %/,
  'apiserver --http1 --only create --seconds 0.5 --clients 2 --pods 1': /create, json, 2 clients \| \d+\/s/,
  'failures --rounds 1 --only local': /power-off +\d.*pause +\d.*cut +\d.*lost +0/s,
  'lifecycle --rounds 1 --idle-seconds 1': /to Ready, ms \| \d.*10 clients \| \d/s,
  'failures --rounds 1 --nodes 2 --pods 4 --only scheduler:.kill|after':
    /kill +\d.*restart +\d.*a kill +\d.*a pause +\d.*pods +\d/s,
  'detection --only ^skedia|a-refusal-counts': /skedia \| held.*found [01] of 1 planted/s,
  'scheduler --nodes 50 --pods 100': /\| 50 \| skedia \| \d/,
  'apiserver --seconds 0.5 --clients 2 --formats json --pods 20 --watches 2': /at the end \| \d+ MB/,
}
for (const [command, expected] of Object.entries(reports))
  t.test(`${command} prints its figures`, { timeout }, async (t) => t.match(await bench(command), expected))

t.test('a missing program is named, without a stack trace', async (t) => {
  await t.rejects(bench('scheduler --kube-scheduler /absent/scheduler'), {
    code: 1,
    stderr: /error: cannot find \/absent\/scheduler\n$/,
  })
})

t.test('store takes its defaults from --quick, unless a flag overrides one', { timeout }, async (t) => {
  const command = 'store --quick --seconds 1 --only failover,restart --subjects native --out'
  const output = await bench(command, `${t.testdir()}/store.json`)
  t.match(output, /kill -9 of the leader: skedia native: [\d.]+ ms.* 1 s per measurement/s)
  t.notMatch(output, 'restart with')
})

t.test('node runs real pods', { timeout }, async (t) => {
  if (process.getuid?.() !== 0) return skip(t, 'needs root')
  t.match(await bench('node --pods 2'), /Skedia: 2 pods ran after \d/)
})

t.test('cluster runs the same fake nodes on Skedia and on Kubernetes', { timeout }, async (t) => {
  const binary = findKubeApiserver()
  if (binary === undefined) return skip(t, 'needs kube-apiserver')
  t.match(
    await bench('cluster --nodes 2 --pods 4 --idle-seconds 0 --upstream', dirname(binary)),
    /Skedia.*4 of 4.*Kubernetes.*4 of 4/s,
  )
})

t.test('an interrupted benchmark removes its cluster', { timeout }, async (t) => {
  const cluster = new E2eCluster('bench-22220', 22_220)
  t.teardown(() => cluster.purge())
  const child = spawn(process.execPath, [main, 'cluster', '--nodes=1', '--idle-seconds=60'])
  await once(child.stdout, 'data')
  t.ok(existsSync(cluster.dir))
  child.kill('SIGINT')
  t.same(await once(child, 'exit'), [1, null])
  t.notOk(existsSync(cluster.dir))
  t.notOk(await isListening(22_220))
})
