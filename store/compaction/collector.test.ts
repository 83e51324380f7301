import t from 'tap'
import { utf8Bytes } from '../cluster.fixture.ts'
import type { Command } from '../machine/command.ts'
import {
  apply,
  MachineFixture,
  entryOf,
  filled,
  dumpState,
  putOperation,
  txnOf,
} from '../machine/state-machine.fixture.ts'
import { backendKeyOf } from '../mvcc/record.ts'

const remove = (key: string) => txnOf([{ type: 'delete', key: utf8Bytes(key) }])
const put = (key: string) => txnOf([putOperation(key, 'v')])
const compact = (revision: number): Command => ({ kind: 'compact', revision })

/** A member that has applied these entries one by one, so that each has blocks of its own. */
async function after(entries: readonly (readonly Command[])[]) {
  const fixture = new MachineFixture(1n)
  const machine = await fixture.open()
  const wal = entries.map((commands, i) => entryOf(i + 1, commands))
  for (const entry of wal) apply(machine, [entry])
  const isStored = (main: number) => machine.backend.get(backendKeyOf({ main, sub: 0 })) !== undefined
  return { fixture, machine, wal, isStored }
}

const finish = (fixture: MachineFixture) => fixture.world.runUntil(() => fixture.collect() === 'idle', 20_000)

void t.test(
  'a tombstone is removed only after a checkpoint covers the removal of the puts it hides',
  async (t) => {
    const { fixture, isStored } = await after([[put('k')], [remove('k')], [put('other'), compact(4)]])
    const seen = []
    for (let i = 0; i < 3; i += 1) {
      seen.push([fixture.collect(), isStored(2), isStored(3)])
      await fixture.world.run(500)
    }
    t.same(seen, [
      ['waiting', true, true],
      ['waiting', false, true],
      ['idle', false, false],
    ])
  },
)

void t.test('power loss at any point in a round preserves the state, and collection resumes', async (t) => {
  const entries = [
    ['a', 'x', 'y'].map(put),
    ['b', 'c', 'z'].map(put),
    [remove('a')],
    [remove('b'), put('c')],
    [compact(10)],
  ]
  for (let units = 0; units < 14; units += 1) {
    for (let seed = 0; seed < 8; seed += 1) {
      const { fixture, machine, wal } = await after(entries)
      const wanted = [dumpState(machine), machine.state.mvcc.hash.at(10), 0]
      for (let i = 0; i < units; i += 1) if (fixture.collect(1) === 'waiting') await fixture.world.run(500)
      const again = await fixture.crash(seed)
      apply(again, wal.slice(again.applied().index))
      await finish(fixture)
      const { hash, garbage } = again.state.mvcc
      t.same([dumpState(again), hash.at(10), garbage.pendingCount], wanted, `${units} units, seed ${seed}`)
    }
  }
})

void t.test('a compaction that comes during a round waits for a checkpoint of its own', async (t) => {
  const { fixture, machine, isStored } = await after([[put('k')], [put('k'), compact(3)]])
  t.equal(fixture.collect(), 'waiting')
  apply(machine, [entryOf(3, [put('k'), compact(4)])])
  await fixture.world.run(500)
  t.same([fixture.collect(), isStored(2), isStored(3)], ['waiting', false, true])
  await finish(fixture)
  t.equal(isStored(3), false)
})

void t.test(
  'collection pauses while checkpoints fail and completes when disk space is available',
  async (t) => {
    const { fixture, isStored } = await after([[put('k')], [put('k'), compact(3)]])
    fixture.host.setFull(true)
    t.same([await finish(fixture), isStored(2)], [false, true])
    fixture.host.setFull(false)
    t.same([await finish(fixture), isStored(2)], [true, false])
  },
)

void t.test('garbage in a snapshot taken or installed during a round is also collected', async (t) => {
  const sender = await filled(1n)
  const receiver = await filled(2n)
  for (const { fixture, machine } of [sender, receiver]) {
    await fixture.checkpoint(machine)
    t.equal(fixture.collect(5), 'working')
  }
  const reader = sender.machine.openSnapshot()
  await finish(sender.fixture)
  const writer = receiver.machine.beginInstall(reader.meta)
  for (let chunk = reader.read(1000); chunk; chunk = reader.read(1000)) writer.write(chunk)
  const replaced = receiver.machine.state
  writer.finish((error) => t.error(error))
  t.ok(await receiver.fixture.world.runUntil(() => receiver.machine.state !== replaced, 1000))
  await finish(receiver.fixture)
  t.equal(dumpState(receiver.machine), dumpState(sender.machine))
  t.equal(receiver.machine.state.mvcc.sizeBytes, sender.machine.state.mvcc.sizeBytes)
})
