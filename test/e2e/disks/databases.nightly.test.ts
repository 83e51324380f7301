/**
 * Counts the runs in which real databases lose acknowledged writes. They share one cluster and the same
 * generated power cuts. Every schedule hits n1, which has the databases that are not replicated.
 */
import * as fc from 'fast-check'
import t from 'tap'
import { faults } from '../../../cli/exports/testing.ts'
import { etcd, nats, postgres } from './databases.ts'
import { requireLoopDisks } from './loop-devices.ts'
import { type Deployed, deployDatabase, runDatabaseTrial, startWithDisks } from './trial.ts'

requireLoopDisks(t)
const timeout = 3_600_000
t.setTimeout(timeout)

const nodes = ['n1', 'n2', 'n3']
const targets = nodes.map((node) => `node/${node}`)
const unsafe: readonly Deployed[] = [
  { name: 'nats', database: nats(1), nodes: ['n1'], number: 10 },
  { name: 'postgres-async', database: postgres('-c synchronous_commit=off'), nodes: ['n1'], number: 11 },
]
const safe: readonly Deployed[] = [
  { name: 'postgres', database: postgres(), nodes: ['n1'], number: 12 },
  { name: 'etcd', database: etcd, nodes, number: 13 },
]
const all = [...unsafe, ...safe]
const cluster = await startWithDisks(nodes.length, [nats(1), postgres(), etcd])
t.teardown(() => cluster.close())

t.test('without a fault, no database loses a write', { timeout }, async (t) => {
  for (const one of all) await deployDatabase(cluster, one)
  const tallies = await runDatabaseTrial(cluster, all, { set: 'control', schedule: [] })
  for (const { name } of all) t.equal(tallies[name]?.lost, 0, name)
})

t.test('only those that do not sync lose writes, in nine runs of ten', { timeout }, async (t) => {
  const schedules = faults({ targets, kinds: ['power-cut'], timeMs: 3_000 }).filter((schedule) =>
    schedule.some(({ target }) => target === 'node/n1'),
  )
  const losers: string[] = []
  for (const [index, schedule] of (await fc.sample(schedules, { seed: 1, numRuns: 20 })).entries()) {
    const tallies = await runDatabaseTrial(cluster, all, { set: `run${index}`, schedule })
    t.comment(
      schedule.map(({ target, atMs }) => `${target} at ${atMs} ms`).join(', '),
      JSON.stringify(tallies),
    )
    losers.push(...Object.keys(tallies).filter((name) => tallies[name]?.lost))
  }
  const lossesOf = (name: string) => losers.filter((one) => one === name).length
  for (const { name } of unsafe)
    t.ok(lossesOf(name) >= 18, `${name} lost writes in ${lossesOf(name)} of 20 runs`)
  for (const { name } of safe) t.equal(lossesOf(name), 0, name)
})

t.test('three replicas of NATS lose writes if they lose power together', { timeout }, async (t) => {
  const replicated = { name: 'replicated', database: nats(3), nodes, number: 14 }
  await deployDatabase(cluster, replicated)
  const schedule = targets.map(
    (target) => ({ kind: 'power-cut', target, atMs: 1000, durationMs: 500 }) as const,
  )
  const tallies = await runDatabaseTrial(cluster, [replicated], { set: 'together', schedule })
  t.ok(tallies['replicated']?.lost, JSON.stringify(tallies))
})
