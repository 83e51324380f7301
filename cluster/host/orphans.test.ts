import t from 'tap'
import { createNodeClock } from '../../lib/platform/node/clock.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { createNodeProcesses } from '../../lib/platform/node/processes.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { FakeClock, FakeFiles, FakeProcesses } from './testing/fakes.ts'
import { killOrphans, recordChildren } from './orphans.ts'
import { childLabel } from './ownership.ts'

const path = '/c/run/processes.json'

void t.test('orphans of an earlier supervisor are killed and reported', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.processes.alive.set(11, 5).set(12, 6)
  recordChildren(platform, path, [
    { name: 'm1', pid: 11 },
    { name: 'm2', pid: 12 },
    { name: 'm3', pid: 13 },
  ])
  t.same(await killOrphans(platform, '/c'), ['m1', 'm2'])
  t.equal(platform.processes.alive.size, 0)
})

void t.test('a process that reused a pid is not killed', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.processes.alive.set(11, 5)
  recordChildren(platform, path, [{ name: 'm1', pid: 11 }])
  platform.processes.alive.set(11, 99)
  t.same(await killOrphans(platform, '/c'), [])
  t.equal(platform.processes.alive.has(11), true)
})

void t.test('a truncated file is ignored', async (t) => {
  const platform = { clock: new FakeClock(), files: new FakeFiles(), processes: new FakeProcesses() }
  platform.files.write(path, '[{"name":"m1","pi')
  t.same(await killOrphans(platform, '/c'), [])
})

void t.test(
  'a paused child that is not in the record is killed, but no other cluster loses one',
  async (t) => {
    const platform = { clock: createNodeClock(), files: createNodeFiles(), processes: createNodeProcesses() }
    const cluster = planCluster({
      ...{ name: 'c', id: 'abc123', token: 't', createdAt: '2026-01-01T00:00:00Z', skediaVersion: '0.9.0' },
      shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
      basePort: 6443,
      runtime: { kind: 'fake', reason: 'a test' },
      networkIndex: undefined,
    })
    const directory = () => ({ 'cluster.json': JSON.stringify(cluster), run: {} })
    const root = t.testdir({
      'my café': directory(),
      copy: directory(),
      link: t.fixture('symlink', 'my café'),
    })
    const spawn = async (id: string, dir: string, name: string) => {
      const label = childLabel(id, `${root}/${dir}`, name)
      const child = await platform.processes.spawn({ command: 'cat', args: [], label })
      t.teardown(() => {
        child.kill('SIGKILL')
      })
      child.kill('SIGSTOP')
      return child.pid
    }
    const pids = [
      await spawn('abc123', 'my café', 'p1'),
      await spawn('abc123', 'link', 'p2'),
      await spawn('abc123', 'copy', 'p3'),
      await spawn('def456', 'my café', 'p4'),
    ]
    t.same((await killOrphans(platform, `${root}/my café`)).toSorted(), ['p1', 'p2'])
    t.same(
      pids.filter((pid) => platform.processes.find(pid)),
      pids.slice(2),
    )
  },
)
