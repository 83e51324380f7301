import * as fc from 'fast-check'
import t from 'tap'
import { seededRandom } from '../../lib/platform/random.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import type { Entry } from '../../raft/index.ts'
import type { TxnOperation } from '../client/store-client.ts'
import { utf8Bytes } from '../cluster.fixture.ts'
import type { RecordChange } from '../mvcc/mvcc.ts'
import { backendKeyOf } from '../mvcc/record.ts'
import { encodeTxn } from '../txn/txn-codec.ts'
import type { Command } from './command.ts'
import {
  MachineFixture,
  entryOf,
  apply,
  dumpState,
  txnOf,
  putOperation,
  filled,
} from './state-machine.fixture.ts'

const key = fc.constantFrom('k1', 'k2', 'k3', 'k4').map(utf8Bytes)
const leaseId = fc.constantFrom('0000000000000001', '00000000000000ff')
const put = fc
  .tuple(key, fc.string({ maxLength: 4 }), fc.option(leaseId, { nil: undefined, freq: 4 }))
  .map(([key, value, lease]) => ({ type: 'put' as const, key, value: utf8Bytes(value), lease }))
const del = key.map((key) => ({ type: 'delete' as const, key, rangeEnd: utf8Bytes('k3') }))
const compare = fc.record({
  key,
  operator: fc.constantFrom('=' as const, '>' as const),
  target: fc.constant('value' as const),
  value: fc.string({ maxLength: 1 }).map(utf8Bytes),
})
const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .record({
        compare: fc.array(compare, { maxLength: 1 }),
        success: fc.array(fc.oneof(put, put, del), { maxLength: 2 }),
        failure: fc.array(put, { maxLength: 1 }),
      })
      .map((request) => ({ kind: 'txn' as const, request: encodeTxn(request) })),
  },
  { weight: 1, arbitrary: leaseId.map((id) => ({ kind: 'lease-grant' as const, id, ttlMs: 1500 })) },
  { weight: 1, arbitrary: leaseId.map((id) => ({ kind: 'lease-keep-alive' as const, id })) },
  { weight: 1, arbitrary: leaseId.map((id) => ({ kind: 'lease-expire' as const, ids: [id] })) },
  {
    weight: 2,
    arbitrary: fc.integer({ min: 1, max: 40 }).map((revision) => ({ kind: 'compact' as const, revision })),
  },
  {
    weight: 1,
    arbitrary: fc.constant({
      kind: 'member' as const,
      action: {
        type: 'attributes' as const,
        member: { id: 'aa', name: 'm1', peerUrls: [], clientUrls: ['http://h:1'] },
      },
    }),
  },
)

type Step =
  | { readonly do: 'apply'; readonly batches: readonly (readonly Command[])[] }
  | { readonly do: 'checkpoint' }
  | { readonly do: 'half-checkpoint' }
  | { readonly do: 'wait' }
  | { readonly do: 'garbage' }
  | { readonly do: 'crash'; readonly seed: number }

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .array(fc.array(command, { maxLength: 2 }), { minLength: 1, maxLength: 5 })
      .map((batches) => ({ do: 'apply' as const, batches })),
  },
  {
    weight: 2,
    arbitrary: fc.constantFrom(
      { do: 'checkpoint' as const },
      { do: 'half-checkpoint' as const },
      { do: 'wait' as const },
    ),
  },
  { weight: 3, arbitrary: fc.constant({ do: 'garbage' as const }) },
  { weight: 2, arbitrary: fc.integer({ min: 0, max: 1e6 }).map((seed) => ({ do: 'crash' as const, seed })) },
)

async function runSteps(steps: readonly Step[]): Promise<void> {
  const wal: Entry[] = []
  const fixture = new MachineFixture(1n)
  let machine = await fixture.open()
  const reference = await new MachineFixture(2n).open()
  let durable = 0
  for (const step of steps) {
    if (step.do === 'apply') {
      const entries = step.batches.map((commands, i) => entryOf(wal.length + 1 + i, commands))
      wal.push(...entries)
      apply(machine, entries)
      apply(reference, entries)
    } else if (step.do === 'checkpoint') {
      const error = await fixture.checkpoint(machine)
      if (error) throw error
      if (machine.durableIndex() !== wal.length)
        throw new Error('a checkpoint did not reach the applied index')
    } else if (step.do === 'half-checkpoint') {
      machine.checkpoint(() => {})
    } else if (step.do === 'garbage') {
      fixture.collect(8)
    } else if (step.do === 'wait') {
      await fixture.world.run(10)
    } else {
      durable = Math.max(durable, machine.durableIndex())
      machine = await fixture.crash(step.seed)
      if (machine.durableIndex() < durable) throw new Error(`durable went back to ${machine.durableIndex()}`)
      if (machine.applied().index !== machine.durableIndex()) throw new Error('applied is not the checkpoint')
      apply(machine, wal.slice(machine.applied().index))
    }
    const found = dumpState(machine)
    const wanted = dumpState(reference)
    if (found !== wanted) throw new Error(`after ${step.do}:\n${found}\ninstead of\n${wanted}`)
  }
  if (fixture.world.violations.length > 0) throw new Error(JSON.stringify(fixture.world.violations))
}

void t.test(
  'checkpoint and replay restore the state whichever batches are lost in a power failure',
  async (t) => {
    await fc.assert(fc.property(fc.array(step, { minLength: 2, maxLength: 25, size: 'max' }), runSteps), {
      numRuns: runs(150),
      seed: 11,
    })
    t.pass('held')
  },
)

void t.test(
  'a deleted key stays deleted if only the removal of its tombstone survives power loss',
  async (t) => {
    for (let seed = 0; seed < 40; seed += 1) {
      const fixture = new MachineFixture(BigInt(seed))
      const machine = await fixture.open()
      const remove = { type: 'delete' as const, key: utf8Bytes('k') }
      const wal = [[txnOf([putOperation('k', 'v')])], [txnOf([remove])], [txnOf([putOperation('m', 'v')])]]
        .concat([[{ kind: 'compact' as const, revision: 4 }]])
        .map((commands, i) => entryOf(i + 1, commands))
      // One by one, so that each record has a block of its own.
      for (const entry of wal) apply(machine, [entry])
      const wanted = dumpState(machine)
      await fixture.checkpoint(machine)
      fixture.collect()
      const again = await fixture.crash(seed)
      apply(again, wal.slice(again.applied().index))
      if (dumpState(again) !== wanted) t.equal(dumpState(again), wanted, `seed ${seed}`)
    }
    t.pass('held')
  },
)

void t.test('nothing that a replay reads is removed before a checkpoint covers the compaction', async (t) => {
  const fixture = new MachineFixture(1n)
  const machine = await fixture.open()
  const wal = [entryOf(1, [txnOf([putOperation('k', '1')])])]
  apply(machine, wal)
  await fixture.checkpoint(machine)
  const isOne = {
    key: utf8Bytes('k'),
    target: 'value' as const,
    operator: '=' as const,
    value: utf8Bytes('1'),
  }
  const later = [[txnOf([putOperation('m', '1')], [isOne])], [txnOf([putOperation('k', '2')])]]
  wal.push(...later.map((commands, i) => entryOf(i + 2, commands)))
  wal.push(entryOf(4, [{ kind: 'compact', revision: 4 }]))
  apply(machine, wal.slice(1))
  const wanted = dumpState(machine)
  t.equal(fixture.collect(), 'waiting')
  fixture.host.kill()
  const again = await fixture.open()
  apply(again, wal.slice(again.applied().index))
  t.equal(dumpState(again), wanted)
})

void t.test('a watch from the compact revision sees the surviving changes of that revision', async (t) => {
  const fixture = new MachineFixture(1n)
  const machine = await fixture.open()
  const inner = (op: TxnOperation): TxnOperation => ({
    type: 'txn',
    request: { compare: [], success: [op], failure: [] },
  })
  const there = [
    putOperation('kept', '1'),
    inner(putOperation('k', '1')),
    inner({ type: 'delete', key: utf8Bytes('k') }),
  ]
  apply(machine, [entryOf(1, []), entryOf(2, [txnOf(there)]), entryOf(3, [{ kind: 'compact', revision: 2 }])])
  const keysOf = ({ changes }: { changes: Iterable<RecordChange> }) =>
    [...changes].map(({ sub, key }) => `${sub} ${key}`)
  t.same(keysOf(machine.changesAt(2)), ['0 kept', '1 k', '2 k'], 'while the changes are still in memory')
  await fixture.checkpoint(machine)
  fixture.collect()
  const again = await fixture.crash(1)
  t.same(keysOf(again.changesAt(2)), ['0 kept', '2 k'])
})

void t.test('a command sees earlier writes from the same log entry, however large', async (t) => {
  const fixture = new MachineFixture(1n)
  const machine = await fixture.open()
  const many = Array.from({ length: 100 }, (_, i) => i)
  const large = many.map((i) => txnOf(many.map((j) => putOperation(`foo/${i}/${j}`, 'x'))))
  const commands = [
    txnOf([putOperation('k', 'v')]),
    txnOf([{ type: 'delete', key: utf8Bytes('foo/'), rangeEnd: utf8Bytes('foo0') }]),
    txnOf(
      [putOperation('k', 'w')],
      [{ key: utf8Bytes('k'), operator: '=', target: 'value', value: utf8Bytes('v') }],
    ),
  ]
  const entries = [entryOf(1, []), entryOf(2, large), entryOf(3, commands)]
  // Apply entries one at a time, as after a commit, and all at once, as during replay.
  for (const entry of entries) apply(machine, [entry])
  t.equal(machine.state.mvcc.head('k').version, 2)
  const again = await fixture.crash(1)
  apply(again, entries)
  t.equal(dumpState(again), dumpState(machine))
  t.same(fixture.world.violations, [])
})

void t.test('power loss cannot revert the checkpoint file to a database deleted at startup', async (t) => {
  let caught = 0
  for (let seed = 0; seed < 20; seed += 1) {
    const { fixture, machine } = await filled(BigInt(seed))
    t.equal(await fixture.checkpoint(machine), undefined)
    apply(machine, [entryOf(62, [{ kind: 'compact', revision: 50 }])])
    const { disk } = fixture.process.platform
    const named = () => new TextDecoder().decode(disk.readFile('/data/checkpoint'))
    const before = named()
    let isDone = false
    machine.checkpoint(() => {
      isDone = true
    })
    // Kill the process right after the rename, before it is durable.
    await fixture.world.runUntil(() => named() !== before, 1000, 0.01)
    if (!isDone) caught += 1
    await fixture.kill()
    fixture.collect()
    const again = await fixture.crash(seed)
    t.equal(again.state.index, 62)
  }
  t.ok(caught > 10, `${caught} of 20 runs were killed between the rename and its sync`)
})

void t.test('a corrupt record fails the next start with its id and recovery advice', async (t) => {
  const { fixture, machine } = await filled(1n)
  await fixture.checkpoint(machine)
  t.ok(fixture.host.corrupt('r', seededRandom(3n)))
  fixture.host.kill()
  await t.rejects(fixture.open(), {
    code: 'corrupt',
    message: /reading revision .* from \/data\/db-1: .*remove this member/,
  })
})

void t.test('a corrupt record found while serving halts the member', async (t) => {
  const { fixture, machine, wal } = await filled(1n)
  await fixture.checkpoint(machine)
  fixture.host.kill()
  const again = await fixture.open()
  apply(again, wal.slice(again.applied().index))
  const key = backendKeyOf({ main: again.state.mvcc.revision, sub: 0 })
  const value = again.backend.get(key)?.map((byte, at, { length }) => (at === length - 1 ? byte ^ 1 : byte))
  again.backend.write([{ key, value }])
  t.throws(() => dumpState(again), { code: 'corrupt' })
  t.match(fixture.world.violations, [{ message: /fatal.*checksum/ }])
})

void t.test('a data directory is rejected if the backend has lost checkpointed data', async (t) => {
  const { fixture, machine } = await filled(1n)
  await fixture.checkpoint(machine)
  fixture.host.wipe()
  await t.rejects(fixture.open(), { code: 'corrupt', message: /db-1, which is missing/ })
})

void t.test('a checkpoint fails on a full disk and succeeds once space is available', async (t) => {
  const { fixture, machine } = await filled(1n)
  fixture.host.setFull(true)
  t.match(await fixture.checkpoint(machine), { code: 'no-space' })
  t.equal(machine.durableIndex(), 0)
  fixture.host.setFull(false)
  t.equal(await fixture.checkpoint(machine), undefined)
  t.equal(machine.durableIndex(), 61)
})
