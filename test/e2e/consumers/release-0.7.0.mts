// What 0.5.0, 0.6.0 and 0.7.0 added to the exports.
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import fc from 'fast-check'
import { type ClusterOptions, type ControllerTestReport, type ProcessState, resources, startCluster } from 'skedia'
import {
  faults, type FaultsOptions, keep, type KeepOptions, linearizable, loadCheck, type Model, type ModelOperation, noLostWrites,
  type Recorder, recorder, type RecorderOptions, type Run, type Schedule, type SearchLimits, simulate, type TaskStore,
} from 'skedia/testing'
import { skedia } from './command.mjs'

export const real: ClusterOptions = { runtime: 'runc', images: ['a.tar', new URL('file:///b.tar')], extraArgs: { kubelet: { 'max-pods': 9 } } }
export const traceOf = (report: ControllerTestReport) => report.inconclusiveTrace?.length
export const roleOf = ({ isLeading, isCut }: ProcessState): (boolean | undefined)[] => [isLeading, isCut]

const tickets: Model<number, 'take', number> = { init: () => 0, step: (last, _input, output) => [(output ?? last + 1) === last + 1, last + 1] }
const taken = (...outputs: number[]): ModelOperation<'take', number>[] =>
  outputs.map((output, at) => ({ key: 'a', client: 'b', input: 'take', output, callMs: 2 * at, returnMs: 2 * at + 1 }))
const limits: SearchLimits = { timeoutMs: 60_000, memoryBytes: 1 << 26 }
assert.equal(linearizable([{ key: 'a', input: 'take', callMs: 0 }, ...taken(1, 3)], tickets, limits), true)
assert.throws(() => linearizable(taken(1, 1), tickets), /^Error: violated/)
const keeping: KeepOptions<number, 'take', number> = { model: tickets, runsDir: 'frozen-runs', ...limits }
assert.ok(existsSync(`${keep(taken(1, 1), 'tickets', keeping)}/report.html`))

const kill: Schedule = [{ kind: 'kill', target: 'follower', atMs: 1500, durationMs: 300 }]
const [same = []] = fc.sample(faults({ from: kill }), 1)
assert.deepEqual(same, kill)
const seen: unknown[] = []
const use = (store: TaskStore) => store.put('a', 'b').then(async () => void seen.push(await store.get('a'), await store.delete('a')))
const run: Run = await simulate(same, { scope: 'store', task: ({ store, sleep }) => sleep(1000).then(() => use(store)) })
assert.ok([run].every(linearizable))
assert.deepEqual(seen, ['b', true])
// The simulation can add a fault of its own after the schedule.
assert.equal(loadCheck(keep(run, 'kill', 'frozen-runs')).schedule[0]?.kind, 'kill')

const targeted: FaultsOptions = { targets: ['n1', 'n2', 'n3'], timeMs: 5000, countMax: 2 }
for (const schedule of fc.sample(faults(targeted), { seed: 1, numRuns: 200 })) {
  assert.ok(schedule.length <= 2)
  for (const { kind } of schedule) assert.ok(['kill', 'power-off', 'pause', 'isolate', 'split'].includes(kind), kind)
}

const cluster = await startCluster({ isolation: 'sim', machines: 3 })
const maps = cluster.client.resource(resources.configMaps, 'default')
const options: RecorderOptions = { title: 'ConfigMaps', timeoutMs: 2000, intervalMs: 200 }
const history: Recorder<'take', number> = recorder(cluster, options)
const write = () => history.write('a', (value) => maps.create({ metadata: { name: `v${value}` }, data: { value } }))
await history.run([{ kind: 'power-off', target: 'n2', atMs: 500, durationMs: 1000 }], [write])
await history.read(async () => (await maps.list()).items.flatMap(({ data }) => (data?.value ? [Number(data.value)] : [])))
assert.equal(noLostWrites(history.result()), true)
await history.read(async () => [])
assert.throws(() => noLostWrites(history.result()), /^Error: violated/)
skedia(1, 'replay', keep(history.result(), 'lost', 'frozen-runs'))
assert.equal(await history.call('a', 'take', async () => 1), 1)
assert.equal(linearizable(history.operations, tickets), true)

const startMs: number = cluster.nowMs()
const [injection] = await cluster.faults.run([{ kind: 'pause', target: 'm1', atMs: 0, durationMs: 300 }])
assert.deepEqual(injection?.targets, ['m1'])
assert.ok(injection.startMs >= startMs && injection.endMs > injection.startMs)
assert.equal(await cluster.faults.cut('m2'), 'm2')
await cluster.faults.heal()
await cluster.faults.powerOff('n3')
await cluster.faults.start('n3')
await cluster.faults.stepClock(1000)
await cluster.close()
