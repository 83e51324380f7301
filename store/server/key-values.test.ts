import t from 'tap'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { MemoryBackendHost } from '../backend/memory/memory-backend.ts'
import type { TxnRequest } from '../client/store-client.ts'
import { utf8Bytes, deleteOf, putTransaction } from '../cluster.fixture.ts'
import { Real } from '../mvcc/real.fixture.ts'
import type { Responder } from './responder.ts'
import { defaultServiceLimits } from './config.ts'
import { type KeyValueReplica, KeyValueOperations, type RangeOutcome } from './key-values.ts'
import { StorageQuota } from './space.ts'

/** Builds the KV operations on a key space that the test modifies directly. Reads never wait. */
async function fixture() {
  const world = new SimWorld(1n)
  const { clock } = world.startProcess({ name: 'm1', machine: world.machine('m1') }).platform
  const backend = await new MemoryBackendHost({ clock }).open('db-1', { onFailure: () => {} })
  const real = new Real()
  const machine = {
    get state() {
      return real.state
    },
    backend,
  }
  const replica: KeyValueReplica = {
    mayServe: () => true,
    machine,
    propose: (command, respond) => {
      const outcome = real.command(command)
      respond(outcome.ok ? outcome : outcome.refusal)
    },
    read: (_isSerializable, respond, read) => respond(replica.guard(read)),
    continueRead: (respond, read) => clock.setTimer(0, () => respond(replica.guard(read))),
    guard: (run) => {
      try {
        return run()
      } catch (error) {
        return error instanceof Error && 'code' in error ? Object.assign(error) : undefined
      }
    },
  }
  const limits = { ...defaultServiceLimits, pageKeysMax: 10, txnOperationsMax: 2 }
  const operations = new KeyValueOperations(replica, {
    bulkWork: { add: () => {} },
    clock,
    space: new StorageQuota(machine, limits, 'm1', { hasQuorumOfOthers: undefined }),
    alarms: { raiseNoSpace: (done) => done() },
    limits,
  })
  return { world, real, operations }
}

type Result = Parameters<Responder<RangeOutcome>>[0]
const all = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), isWhole: true }

void t.test('an unpaginated range is read in pages at one revision despite concurrent writes', async (t) => {
  const { world, real, operations } = await fixture()
  for (let i = 0; i < 35; i += 1) real.txn(putTransaction(`k${String(i).padStart(2, '0')}`, 'v'))
  let found: Result | undefined
  operations.range(all, (result) => {
    found = result
  })
  real.txn(deleteOf('k', 'l'))
  t.equal(found, undefined)
  await world.run(100)
  t.match(found, { revision: 36, count: 35, more: false, records: { length: 35 } })
  operations.range({ ...all, revision: 36, limit: 12 }, (result) => {
    found = result
  })
  await world.run(100)
  t.match(found, { revision: 37, count: 35, more: true, records: { length: 12 } })
})

void t.test('an unpaginated range ends when its client cancels it', async (t) => {
  const { world, real, operations } = await fixture()
  for (let i = 0; i < 35; i += 1) real.txn(putTransaction(`k${i}`, 'v'))
  const request = { ...all, isCancelled: false }
  const results: Result[] = []
  operations.range(request, (result) => results.push(result))
  request.isCancelled = true
  await world.run(100)
  t.match(results, { length: 1, 0: { code: 'closed' } })
})

void t.test(
  'a concurrent compaction restarts a read of the current revision and fails a historical one',
  async (t) => {
    const { world, real, operations } = await fixture()
    for (let i = 0; i < 35; i += 1) real.txn(putTransaction(`k${String(i).padStart(2, '0')}`, 'v'))
    const found: Result[] = []
    operations.range(all, (result) => found.push(result))
    operations.range({ ...all, revision: 36 }, (result) => found.push(result))
    real.txn(deleteOf('k00'))
    real.command({ kind: 'compact', revision: 37 })
    await world.run(100)
    t.match(found, [
      { code: 'compacted', revision: 37 },
      { revision: 37, count: 34, records: { length: 34 } },
    ])
  },
)

void t.test('a lower operation limit is enforced, including in nested transactions', async (t) => {
  const { operations } = await fixture()
  const nest = (request: TxnRequest): TxnRequest => ({
    compare: [],
    success: [{ type: 'txn', request }],
    failure: [],
  })
  const responses: unknown[] = []
  const empty = { compare: [], success: [], failure: [] }
  for (const request of [nest(putTransaction('a', '1')), nest(nest(putTransaction('a', '2'))), nest(empty)])
    operations.txn(request, (result) => responses.push(result))
  t.match(responses, [
    { revision: 2, succeeded: true },
    { code: 'too-many-operations' },
    { revision: 2, results: [{ type: 'txn', succeeded: true }] },
  ])
})
