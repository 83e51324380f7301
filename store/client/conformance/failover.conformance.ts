/** `StoreClient` conformance under member failures: no loss, no duplicates and no misreported outcomes. */
import { sleep } from '../../../lib/platform/clock.ts'
import { StoreError } from '../store-client.ts'
import {
  conformanceTest,
  type CreateStore,
  type PrefixedStore,
  decodeUtf8,
} from './store-under-test.fixture.ts'

/** Error codes that guarantee that the write did not happen. */
const notWritten = new Set(['no-leader', 'leader-changed', 'timeout', 'too-many-requests', 'unavailable'])

/** Needs three members. */
export function failoverConformance(name: string, create: CreateStore): void {
  const test = conformanceTest(name, create)

  void test('a watch resumes on another member and delivers every change once, in order', async (t, subject) => {
    const { client, settle, members } = subject.store
    const startRevision = await subject.put('start', '1')
    const range = { key: subject.key('k'), rangeEnd: subject.key('l') }
    const watches = Array.from({ length: 6 }, () => client.watch({ ...range, startRevision }))
    const seen = watches.map((): number[] => [])
    const reading = watches.map(async (watch, i) => {
      for (let batch = await watch.read(); batch; batch = await watch.read())
        for (const { kv } of batch.events) seen[i]?.push(kv.modRevision)
    })
    const written: number[] = []
    for (let victim = 0; victim < members; victim += 1) {
      for (let i = 0; i < 10; i += 1) written.push(await subject.put('k', `${i}`))
      await subject.store.kill(victim)
      for (let i = 0; i < 10; i += 1) written.push(await putUntilDone(subject, `k${victim}-${i}`, `${i}`))
      await subject.store.restart(victim)
    }
    for (let waitedMs = 0; waitedMs < 20_000; waitedMs += 250) {
      if (seen.every((revisions) => revisions.at(-1) === written.at(-1))) break
      await subject.pass(250)
    }
    for (const watch of watches) watch.cancel()
    await settle(Promise.all(reading))
    for (const revisions of seen) {
      t.same(
        revisions,
        [...new Set(revisions)].sort((a, b) => a - b),
        'in order, without duplicates',
      )
      t.same(
        written.filter((revision) => !revisions.includes(revision)),
        [],
        'none missing',
      )
    }
  })

  void test('when the leader dies, acknowledged writes are kept and rejected writes are not applied', async (t, subject) => {
    const { client, settle, clock } = subject.store
    const leader = await leaderIndex(subject)
    const outcomes = new Map<string, string>()
    const writes: Promise<void>[] = []
    const write = async (name: string) => {
      try {
        await client.txn(subject.putOf(name, name), { timeoutMs: 10_000 })
        outcomes.set(name, 'written')
      } catch (error) {
        if (!(error instanceof StoreError)) throw error
        outcomes.set(name, error.code)
      }
    }
    const writtenCount = () => [...outcomes.values()].filter((outcome) => outcome === 'written').length
    /** Issues concurrent writes until `more` additional ones have been acknowledged. */
    const writeUntil = async (more: number) => {
      const enough = writtenCount() + more
      for (let tries = 0; writtenCount() < enough; tries += 1) {
        if (tries === 4_000) throw new Error(`${writtenCount()} of ${writes.length} writes were acknowledged`)
        writes.push(write(`w${String(writes.length).padStart(5, '0')}`))
        await settle(sleep(clock, 15))
      }
    }
    await writeUntil(30)
    for (let i = 0; i < 20; i += 1) writes.push(write(`w${String(writes.length).padStart(5, '0')}`))
    await settle(subject.store.kill(leader))
    await writeUntil(30)
    await settle(Promise.all(writes))
    await subject.store.restart(leader)
    const { kvs } = await settle(client.range({ key: subject.key('w'), rangeEnd: subject.key('x') }))
    const found = new Map(kvs.map((kv) => [subject.nameOf(kv), kv.version]))
    for (const [each, outcome] of outcomes) {
      if (outcome === 'written') t.equal(found.get(each), 1, `${each} was acknowledged`)
      else if (notWritten.has(outcome)) t.equal(found.get(each), undefined, `${each}: ${outcome}`)
      else t.equal(outcome, 'unknown-outcome', each)
    }
  })

  void test('without a quorum, writes and linearizable reads fail in time but serializable reads succeed', async (t, subject) => {
    const { client, clock, members } = subject.store
    await subject.put('a', '1')
    const leader = await leaderIndex(subject)
    const victims = Array.from({ length: members }, (_, i) => i).filter((i) => i !== leader)
    for (const victim of victims) await subject.store.kill(victim)
    await subject.pass(3_000)
    const startMs = clock.monotonicMs()
    const write = await subject.refusal(client.txn(subject.putOf('a', '2'), { timeoutMs: 1_500 }))
    t.match(write, { code: /^(no-leader|timeout|unknown-outcome)$/ })
    const read = await subject.refusal(client.range({ key: subject.key('a') }, { timeoutMs: 1_500 }))
    t.match(read, { code: /^(no-leader|timeout)$/ })
    t.ok(clock.monotonicMs() - startMs < 5_000, `both within ${clock.monotonicMs() - startMs} ms`)
    const stale = await subject.store.settle(client.range({ key: subject.key('a'), serializable: true }))
    t.same(
      stale.kvs.map((kv) => decodeUtf8(kv.value)),
      ['1'],
    )
    const status = await subject.store.settle(client.status())
    t.equal(status.filter(({ error }) => error !== undefined).length, victims.length)
    for (const victim of victims) await subject.store.restart(victim)
    await putUntilDone(subject, 'b', '1')
  })
}

/** Returns the index of the leader's endpoint. */
async function leaderIndex(subject: PrefixedStore): Promise<number> {
  for (let tries = 0; tries < 100; tries += 1) {
    const all = await subject.store.settle(subject.store.client.status())
    const index = all.findIndex(({ status }) => status?.role === 'leader')
    if (index >= 0) return index
    await subject.pass(100)
  }
  throw new Error('there is no leader')
}

/** Creates a key, reading it back after an unknown outcome. @returns its revision */
async function putUntilDone(subject: PrefixedStore, name: string, value: string): Promise<number> {
  const { client, settle } = subject.store
  const key = subject.key(name)
  for (let tries = 0; tries < 20; tries += 1) {
    try {
      const done = await settle(
        client.txn({
          ...subject.putOf(name, value),
          compare: [{ key, target: 'mod', operator: '=', value: 0 }],
          failure: [{ type: 'range', key }],
        }),
      )
      if (done.succeeded) return done.revision
      const found = done.results[0]
      const kv = found?.type === 'range' ? found.kvs[0] : undefined
      if (kv !== undefined) return kv.modRevision
    } catch (error) {
      if (!(error instanceof StoreError)) throw error
      await subject.pass(100)
    }
  }
  throw new Error(`${name} was never written`)
}
