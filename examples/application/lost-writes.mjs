import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { startCluster } from 'skedia'
import { deploy, describeRun } from 'skedia/testing'

const redis = async ({ port }, command, signal) =>
  (await promisify(execFile)('redis-cli', ['-e', '-p', port, ...command], { signal })).stdout

const cutsPower = process.argv.includes('--power-cut')
const cluster = await startCluster({
  machines: 3, runtime: 'runc', images: ['databases.tar'], volumeType: cutsPower ? 'disk' : 'directory', timeoutMs: 120_000,
})
try {
  const app = await deploy(cluster, { manifests: [new URL('redis.yaml', import.meta.url)], selector: 'app=redis' })
  const schedule = cutsPower
    ? app.targets.nodes.map((target) => ({ kind: 'power-cut', target, atMs: 3000, durationMs: 1000 }))
    : [{ kind: 'split', target: 'pod/redis-0', with: [], from: ['rest'], atMs: 2000, durationMs: 10_000 }]
  const run = await app.test(schedule, {
    write: (replica, value, signal) => redis(replica, ['SADD', 'values', value], signal),
    read: async (replica, signal) => (await redis(replica, ['SMEMBERS', 'values'], signal)).split('\n'),
  })
  console.log(describeRun(run))
  process.exitCode = run.verdict.result === 'held' ? 0 : 1
} finally {
  await cluster.close()
}
