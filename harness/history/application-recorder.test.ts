import fc from 'fast-check'
import t from 'tap'
import { resources, startCluster } from '../../exports/index.ts'
import { warningsOf } from '../../platform/testing/warnings.ts'
import { jepsenHistory } from '../report/jepsen-history.ts'
import { replayRun } from '../report/replay.ts'
import { faults, linearizable, noLostWrites, recorder } from '../../exports/testing.ts'

const cluster = await startCluster({ isolation: 'sim', machines: 3 })
t.teardown(() => cluster.close())

t.test('one lost write is found among thousands of timeouts', async (t) => {
  const history = recorder(cluster, { timeoutMs: 10 })
  const stored: string[] = []
  const hang = (at: number) => history.write('c1', (value) => new Promise(() => at % 2 && stored.push(value)))
  await Promise.all(Array.from({ length: 3000 }, (_, at) => hang(at)))
  t.throws(() => noLostWrites(history.result()), /inconclusive\n.*no write was acknowledged/)
  await history.write('c1', (value) => stored.push(value))
  t.throws(() => noLostWrites(history.result()), /no read succeeded/)
  await history.read(async () => stored)
  t.ok(noLostWrites(history.result()))
  await history.write('c2', () => 'OK')
  t.throws(() => noLostWrites(history.result()), /1 writes were acknowledged after the last read/)
  await history.read(async () => stored)
  const run = history.result()
  t.throws(() => noLostWrites(run), /violated\n.*1 of 2 acknowledged writes are missing.*\n.* c2 put/)
  t.same((await replayRun(run)).run.verdict, run.verdict)
  t.match(jepsenHistory(run.history.operations), ':type :info')
  t.throws(() => linearizable(run), /noLostWrites/)
})

t.test("recorded calls are judged by the user's model", async (t) => {
  const history = recorder<'next', number>(cluster)
  const counter = {
    init: () => 0,
    step: (last: number, _: 'next', found = last + 1) => [found === last + 1, last + 1] as const,
  }
  await history.call('c1', 'next', () => Promise.reject(new Error('reset')))
  await history.call('c1', 'next', async () => 2)
  t.ok(linearizable(history.operations, counter))
  await history.call('c1', 'next', async () => 2)
  t.throws(() => linearizable(history.operations, counter), /violated/)
})

t.test('a fault outlasts an overlapping one, and one that hits nothing warns', async (t) => {
  const cut = { kind: 'isolate', direction: 'both', target: 'n2', atMs: 0 } as const
  const isCut = async () => (await cluster.status()).some((one) => one.isCut)
  const running = cluster.faults.run([
    { ...cut, durationMs: 50 },
    { ...cut, durationMs: 200 },
  ])
  await cluster.sleep(100)
  t.ok(await isCut())
  await running
  t.notOk(await isCut())
  const miss = { kind: 'kill', target: 'pod/absent', atMs: 0, durationMs: 1 } as const
  t.match(await warningsOf(async () => void (await cluster.faults.run([miss]))), [/hit nothing.*pod\/absent/])
  await t.rejects(cluster.faults.run([{ ...miss, kind: 'pause' }]), /pods are simulated/)
  await t.rejects(cluster.faults.run([{ ...miss, kind: 'bit-flip' }]), { code: 'E_UNSUPPORTED_FAULT' })
  await t.rejects(cluster.faults.run([{ ...miss, atMs: -1 }]), /atMs must be/)
})

t.test('the API loses no write under generated faults of machines, which all end', async (t) => {
  const maps = cluster.client.resource(resources.configMaps, 'default')
  const schedules = faults({ targets: ['n1', 'n2', 'n3'], timeMs: 2000 })
  for (const schedule of fc.sample(schedules, { seed: 1, numRuns: 3 })) {
    const history = recorder(cluster)
    const write = () => history.write('c1', (name) => maps.create({ metadata: { name } }))
    await history.run(schedule, [write])
    t.same(
      (await cluster.status()).filter(({ state, isCut }) => isCut || /down|paused/.test(state)),
      [],
    )
    await cluster.waitFor('a write', write)
    const list = async () => (await maps.list()).items.map(({ metadata }) => `${metadata?.name}`)
    await history.read(() => cluster.waitFor('a list', list))
    t.ok(noLostWrites(history.result()))
  }
})
