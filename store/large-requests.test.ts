/** Requests that take several turns of the event loop, and what others see between those turns. */
import t from 'tap'
import { defined } from '../lib/platform/assert.ts'
import type { TxnOperation } from './client/store-client.ts'
import { utf8Bytes, ClusterFixture, deleteOf, putTransaction, utf8Text } from './cluster.fixture.ts'

const keyCount = 9000
const all = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l') }
const keyOf = (number: number) => `k${String(number).padStart(5, '0')}`
const digitOf = (number: number) => String((number * 7) % 10)

async function filled() {
  const cluster = new ClusterFixture({ seed: 1n, members: 1 })
  await cluster.start()
  const at = await cluster.waitForLeader()
  const client = cluster.client()
  const run = (...success: TxnOperation[]) =>
    cluster.settle(client.txn({ compare: [], success, failure: [] }))
  for (let from = 0; from < keyCount; from += 100)
    await run(
      ...Array.from(
        { length: 100 },
        (_, n) => putTransaction(keyOf(from + n), digitOf(from + n)).success,
      ).flat(),
    )
  const member = defined(at.member, 'the member')
  const betweenSlices = (act: () => void) =>
    cluster.world.loop.afterEachEvent(
      () => at.member === member && member.inspect.machine.isApplying && act(),
    )
  const count = async () => (await cluster.settle(client.range({ ...all, countOnly: true }))).count
  return { cluster, at, member, client, run, betweenSlices, count }
}

void t.test('no read or watch sees half of a large deletion', async (t) => {
  const { cluster, member, client, run, betweenSlices } = await filled()
  const counts: unknown[] = []
  betweenSlices(() =>
    member.inspect.service.kv.range({ ...all, countOnly: true, serializable: true }, (result) =>
      counts.push(result instanceof Error ? result : result.count),
    ),
  )
  const startRevision = member.status().revision + 1
  const watch = () => client.watch({ ...all, startRevision, prevKv: true }).read()
  const synced = watch()
  await cluster.world.run(100)
  const [deleted] = (await run({ type: 'delete', ...all, prevKv: true })).results
  t.equal(
    deleted?.type === 'delete' && deleted.prevKvs.map(({ key }) => utf8Text(key)).join(),
    [...Array(keyCount).keys()].map(keyOf).join(),
  )
  t.ok(counts.length > 8, `it took ${counts.length} turns`)
  t.same(new Set(counts), new Set([0]))
  await run(...putTransaction('z', 'evicts the deletion from memory').success)
  for (const batch of [synced, watch()]) t.equal((await cluster.settle(batch))?.events.length, keyCount)
})

for (const turn of [2, 9])
  void t.test(
    `a deletion is whole after a checkpoint is asked for, and power fails in its turn ${turn}`,
    async (t) => {
      const { cluster, at, member, client, betweenSlices, count } = await filled()
      let turns = 0
      betweenSlices(() => {
        member.inspect.machine.checkpoint(() => t.fail('a checkpoint of half a transaction'))
        if (++turns === turn) cluster.cutPower(at, 1n)
      })
      await t.rejects(cluster.settle(client.txn(deleteOf('k', 'l'))), { code: 'unknown-outcome' })
      await cluster.restart(at)
      t.equal(await count(), 0)
    },
  )

void t.test('a transaction that compares and sorts every key takes turns, and no revision', async (t) => {
  const { cluster, member, client, betweenSlices } = await filled()
  let turns = 0
  betweenSlices(() => turns++)
  const { revision } = member.status()
  const response = await cluster.settle(
    client.txn({
      compare: [{ ...all, target: 'value', operator: '<', value: utf8Bytes('a') }],
      success: [{ type: 'range', ...all, sort: { target: 'value', order: 'descend' } }],
      failure: [],
    }),
  )
  const expected = [...Array(keyCount).keys()]
    .sort((a, b) => Number(digitOf(b)) - Number(digitOf(a)))
    .map(keyOf)
  const keys = response.results
    .filter((result) => result.type === 'range')
    .flatMap((result) => result.kvs)
    .map(({ key }) => utf8Text(key))
  t.equal(keys.join(), expected.join())
  t.equal(response.revision, revision)
  t.ok(turns > 16)
})

void t.test('code that reads between two turns of a transaction halts the member', async (t) => {
  const { cluster, member, run, betweenSlices } = await filled()
  betweenSlices(() => member.inspect.service.replica.guardRead(() => t.fail('it has read')))
  await t.rejects(run({ type: 'delete', ...all }))
  t.match(JSON.stringify(cluster.world.violations), /the state is read while entry \d+ is being applied/)
})
