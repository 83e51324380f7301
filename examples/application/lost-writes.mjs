import assert from 'node:assert/strict'
import fc from 'fast-check'
import { startCluster } from 'skedia'
import { faults, keep, noLostWrites, recorder } from 'skedia/testing'
import * as etcd from './etcd.mjs'
import * as redis from './redis.mjs'
import { deploy, replicas } from './replicas.mjs'

const cluster = await startCluster({ members: 1, runtime: 'runc', images: ['databases.tar'] })

async function keepsWrites(database, schedule) {
  await deploy(cluster, database)
  const history = recorder(cluster, { title: database.name, intervalMs: 100 })
  const client = (replica) => () =>
    history.write(replica.name, (value, signal) => database.write(replica, value, signal))
  await history.run(schedule, replicas.map(client))
  await history.read(() => cluster.waitFor('the database to recover', database.read))
  const run = history.result()
  const durations = schedule.map(({ target, durationMs }) => `${target} for ${durationMs} ms`)
  console.log(`${database.name}, ${durations.join(' and ') || 'no fault'}: ${run.verdict.result}`)
  keep(run, `${database.name}-${run.verdict.result}`)
  return noLostWrites(run)
}

try {
  const targets = replicas.map(({ name }) => `pod/${name}`)
  const partitions = faults({ targets, kinds: ['partition'], timeMs: 10_000, countMax: 2 })
  const property = fc.asyncProperty(partitions, (schedule) => keepsWrites(redis, schedule))
  const found = await fc.check(property, { seed: 233, numRuns: 10, ignoreEqualValues: true })
  assert.match(String(found.errorInstance), /acknowledged writes are missing/)
  const [schedule] = found.counterexample
  console.log(`shrunk ${found.numShrinks} times to ${JSON.stringify(schedule)}\n${found.errorInstance.message}`)
  await keepsWrites(etcd, schedule)
} finally {
  await cluster.close()
}
