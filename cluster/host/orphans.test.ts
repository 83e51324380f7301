import t from 'tap'
import { FakeClock, FakeFiles, FakeProcesses } from './testing/fakes.ts'
import { killOrphans, killUnrecorded, recordChildren } from './orphans.ts'

const path = '/c/run/processes.json'

void t.test('orphans of an earlier supervisor are killed and reported', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.processes.alive.set(11, 5).set(12, 6)
  recordChildren(platform, path, [
    { name: 'm1', pid: 11 },
    { name: 'm2', pid: 12 },
    { name: 'm3', pid: 13 },
  ])
  t.same(await killOrphans(platform, path), ['m1', 'm2'])
  t.equal(platform.processes.alive.size, 0)
})

void t.test('a process that reused a pid is not killed', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.processes.alive.set(11, 5)
  recordChildren(platform, path, [{ name: 'm1', pid: 11 }])
  platform.processes.alive.set(11, 99)
  t.same(await killOrphans(platform, path), [])
  t.equal(platform.processes.alive.has(11), true)
})

void t.test('a truncated file is ignored', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.files.write(path, '[{"name":"m1","pi')
  t.same(await killOrphans(platform, path), [])
})

void t.test('a child that could not be recorded is killed, and the others are kept', async (t) => {
  const platform = { files: new FakeFiles(), processes: new FakeProcesses() }
  platform.processes.alive.set(11, 5).set(12, 6)
  recordChildren(platform, path, [{ name: 'm1', pid: 11 }])
  killUnrecorded(platform, path, [{ pid: 11 }, { pid: 12 }, {}])
  t.same([...platform.processes.alive.keys()], [11])
})
