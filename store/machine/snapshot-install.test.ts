/** Streams snapshots from one state machine and installs them in another. */
import t from 'tap'
import type { Disk } from '../../lib/platform/disk.ts'
import { FilesError } from '../../lib/platform/files.ts'
import type { SnapshotMeta } from '../../raft/index.ts'
import { openStoreMachine } from './boot.ts'
import type { StoreMachine } from './state-machine.ts'
import {
  fixtureConfState,
  MachineFixture,
  entryOf,
  apply,
  dumpState,
  filled,
} from './state-machine.fixture.ts'

function snapshotBytes(machine: StoreMachine): Uint8Array {
  const reader = machine.openSnapshot()
  const chunks: number[] = []
  for (let chunk = reader.read(300); chunk; chunk = reader.read(300)) chunks.push(...chunk)
  reader.close()
  return Uint8Array.from(chunks)
}

function metaOf(machine: StoreMachine): SnapshotMeta {
  const { index, term } = machine.state
  return { index, term, confState: fixtureConfState }
}

async function install(
  fixture: MachineFixture,
  machine: StoreMachine,
  meta: SnapshotMeta,
  stream: Uint8Array,
  chunk: number,
) {
  const writer = machine.beginInstall(meta)
  for (let at = 0; at < stream.length; at += chunk) writer.write(stream.slice(at, at + chunk))
  let result: { readonly error: Error | undefined } | undefined
  writer.finish((error) => {
    result = { error }
  })
  await fixture.world.runUntil(() => result !== undefined, 1000, 1)
  return result
}

void t.test('a snapshot with any chunk size reproduces the state and survives a crash', async (t) => {
  const { machine: from } = await filled(1n)
  const stream = snapshotBytes(from)
  for (const chunk of [1, 7, 300, 100_000]) {
    const fixture = new MachineFixture(2n)
    const machine = await fixture.open()
    apply(machine, [entryOf(1, [])])
    t.same(await install(fixture, machine, metaOf(from), stream, chunk), { error: undefined })
    t.equal(dumpState(machine), dumpState(from))
    const again = await fixture.crash(chunk)
    t.equal(dumpState(again), dumpState(from))
    t.same(await fixture.host.list(), ['db-2'])
  }
})

void t.test('a checkpoint in progress does not restore the state that an install replaces', async (t) => {
  const { machine: from } = await filled(1n)
  const stream = snapshotBytes(from)
  for (let leadMs = 0; leadMs < 20; leadMs += 1) {
    const fixture = new MachineFixture(2n)
    const machine = await fixture.open()
    apply(machine, [entryOf(1, [])])
    const ends: string[] = []
    const writer = machine.beginInstall(metaOf(from))
    writer.write(stream)
    await fixture.world.run(leadMs)
    machine.checkpoint((error) => ends.push(error?.message ?? 'checkpoint'))
    writer.finish((error) => ends.push(error?.message ?? 'install'))
    await fixture.world.runUntil(() => ends.length === 2, 1000, 1)
    t.same(ends.sort(), ['checkpoint', 'install'])
    const again = await fixture.crash(leadMs)
    t.equal(dumpState(again), dumpState(from), `${leadMs} ms after the install began`)
  }
})

void t.test('a snapshot is unaffected by concurrent writes and compaction', async (t) => {
  const { machine, wal } = await filled(1n)
  const wanted = dumpState(machine)
  const reader = machine.openSnapshot()
  const { meta } = reader
  const chunks: number[] = [...(reader.read(100) ?? [])]
  const more = [entryOf(62, [{ kind: 'compact', revision: 55 }])]
  apply(machine, more)
  wal.push(...more)
  for (let chunk = reader.read(100); chunk; chunk = reader.read(100)) chunks.push(...chunk)
  const fixture = new MachineFixture(3n)
  const other = await fixture.open()
  const result = await install(fixture, other, meta, Uint8Array.from(chunks), 64)
  t.same(result, { error: undefined })
  t.equal(dumpState(other), wanted)
})

void t.test(
  'a snapshot with a changed, missing or repeated byte is rejected, keeping the old state',
  async (t) => {
    const { machine: from } = await filled(1n)
    const stream = snapshotBytes(from)
    const corrupted = [0, 1, 5, 9, 40, 300, stream.length - 1].map((at) => {
      const copy = stream.slice()
      copy[at] = (copy[at] ?? 0) ^ 0x10
      return copy
    })
    corrupted.push(
      stream.slice(0, -1),
      stream.slice(0, 700),
      new Uint8Array(0),
      Uint8Array.from([...stream, ...stream]),
    )
    for (const each of corrupted) {
      const fixture = new MachineFixture(2n)
      const machine = await fixture.open()
      apply(machine, [entryOf(1, [])])
      const before = dumpState(machine)
      const result = await install(fixture, machine, metaOf(from), each, 256)
      t.match(result?.error, { code: 'corrupt' })
      t.equal(dumpState(machine), before)
      const again = await fixture.crash(1)
      t.same(await fixture.host.list(), ['db-1'])
      t.equal(again.applied().index, 0)
    }
  },
)

void t.test('a crash in the middle of an install leaves the old state', async (t) => {
  const { machine: from } = await filled(1n)
  const stream = snapshotBytes(from)
  const fixture = new MachineFixture(2n)
  const machine = await fixture.open()
  apply(machine, [entryOf(1, [])])
  await fixture.checkpoint(machine)
  const before = dumpState(machine)
  const { index, term } = from.state
  const writer = machine.beginInstall({ index, term, confState: fixtureConfState })
  writer.write(stream)
  await fixture.world.run(1)
  writer.finish(() => {})
  const again = await fixture.crash(5)
  t.equal(dumpState(again), before)
  t.same(await fixture.host.list(), ['db-1'])
})

void t.test('a snapshot that starts while another is being aborted gets its own database', async (t) => {
  const { machine: from } = await filled(1n)
  const stream = snapshotBytes(from)
  const fixture = new MachineFixture(2n, 20)
  const machine = await fixture.open()
  apply(machine, [entryOf(1, [])])
  const first = machine.beginInstall(metaOf(from))
  first.write(stream.slice(0, 300))
  await fixture.world.run(5)
  first.abort()
  t.same(await install(fixture, machine, metaOf(from), stream, 300), { error: undefined })
  await fixture.world.run(50)
  t.equal(dumpState(await fixture.crash(1)), dumpState(from))
  t.equal((await fixture.host.list()).length, 1)
})

void t.test('an install on a full disk fails exactly once', async (t) => {
  const { machine: from } = await filled(1n)
  const fixture = new MachineFixture(2n)
  const machine = await fixture.open()
  apply(machine, [entryOf(1, [])])
  fixture.host.setFull(true)
  const writer = machine.beginInstall(metaOf(from))
  writer.write(snapshotBytes(from))
  const ends: (Error | undefined)[] = []
  writer.finish((error) => ends.push(error))
  await fixture.world.run(100)
  t.match(ends, [{ code: 'no-space' }])
  t.equal(ends.length, 1)
  t.same(await fixture.host.list(), ['db-1'])
})

void t.test('a switch with unknown durability halts the member without losing data', async (t) => {
  const { machine: from } = await filled(1n)
  const fixture = new MachineFixture(2n)
  const { platform } = fixture.process
  const fatal: Error[] = []
  let isBroken = false
  const disk: Disk = {
    ...platform.disk,
    replaceFile: (path, content) => {
      platform.disk.replaceFile(path, content)
      if (isBroken) throw new FilesError({ code: 'EIO', path, attempted: 'sync the directory of' })
    },
  }
  const machine = await openStoreMachine(
    { ...platform, disk, fatal: (error) => fatal.push(error) },
    { directory: '/data', host: fixture.host },
  )
  apply(machine, [entryOf(1, [])])
  isBroken = true
  await install(fixture, machine, metaOf(from), snapshotBytes(from), 300)
  await fixture.world.run(100)
  t.match(fatal, [{ code: 'EIO' }])
  t.equal(dumpState(await fixture.crash(1)), dumpState(from))
})
