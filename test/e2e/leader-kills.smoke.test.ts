/** Three leaders are killed in a row while a client writes; every acknowledged write is read back. */
import t from 'tap'
import { prefixEnd, StoreError } from '../../store/client/index.ts'
import { E2eCluster, parseJsonOutput } from './cluster.ts'

/** `npm test` must pass on a fraction of a core, so no step has a shorter limit than the whole file. */
const timeoutMs = 3_600_000
const cluster = new E2eCluster('leader-kills', 21200, timeoutMs)
const writesMin = 1000
const encode = (text: string) => new TextEncoder().encode(text)
const prefix = '/e2e/leader-kills/'

t.setTimeout(timeoutMs)
t.teardown(() => cluster.purge())

void t.test('no acknowledged write is lost or applied twice in three leader kills in a row', async (t) => {
  await cluster.create('--nodes', '0', '--runtime', 'fake')
  const store = cluster.openStore()
  const acknowledged = new Set<number>()
  const state = { isDone: false, hasEnded: false, next: 0 }
  t.teardown(() => {
    state.hasEnded = true
    return store.close()
  })
  const writer = async () => {
    while (!state.hasEnded && (!state.isDone || acknowledged.size < writesMin)) {
      const sequence = state.next++
      const key = encode(`${prefix}${sequence}`)
      try {
        await store.txn(
          { compare: [], success: [{ type: 'put', key, value: encode(`${sequence}`) }], failure: [] },
          { timeoutMs: 10_000 },
        )
        acknowledged.add(sequence)
      } catch (error) {
        if (!(error instanceof StoreError)) throw error // the outcome is unknown
      }
    }
  }
  const writers = Promise.all(Array.from({ length: 4 }, writer))
  const leaders: string[] = []
  for (let round = 1; round <= 3; round += 1) {
    const killed: { name: string; failoverMs: number; lost: number; duplicated: number } = parseJsonOutput(
      await cluster.mustSkedia('kill', 'leader', '--json'),
    )
    t.match(
      killed,
      { lost: 0, duplicated: 0 },
      `round ${round}: ${killed.name} killed, failover ${killed.failoverMs} ms`,
    )
    leaders.push(killed.name)
    await cluster.mustSkedia('start', killed.name)
  }
  state.isDone = true
  await writers
  t.equal(leaders.length, 3)
  t.ok(acknowledged.size >= writesMin, `${acknowledged.size} writes were acknowledged`)
  const { kvs } = await store.range(
    { key: encode(prefix), rangeEnd: prefixEnd(encode(prefix)) },
    { timeoutMs },
  )
  const stored = new Map(kvs.map((kv) => [Number(new TextDecoder().decode(kv.key).slice(prefix.length)), kv]))
  t.same(
    [...acknowledged].filter((sequence) => !stored.has(sequence)),
    [],
    'every acknowledged write is stored',
  )
  t.same(kvs.filter((kv) => kv.version !== 1).length, 0, 'none was applied twice')
  t.same(
    kvs.filter((kv) => new TextDecoder().decode(kv.key) !== `${prefix}${new TextDecoder().decode(kv.value)}`),
    [],
    'each has its value',
  )
  await cluster.waitFor('all members to follow', timeoutMs, async () => {
    return (await cluster.status()).toleratesLosing === 1
  })
})

void t.test('the history of concurrent clients is linearizable while the leader is killed', async (t) => {
  const flags = ['--faults', 'kill', '--time', '5s', '--clients', '3', '--seed', '1', '--json']
  const { code, stdout, stderr } = await cluster.skedia('check', ...flags, '--runs', `${cluster.dir}/runs`)
  t.equal(code, 0, `${stdout}${stderr}`)
  t.match(parseJsonOutput(stdout), { faults: [{ fault: { kind: 'kill', target: 'leader' } }] })
})
