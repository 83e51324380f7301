import t from 'tap'
import { createNodePlatform } from '../../platform/node/platform.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { FakeFiles } from '../testing/fakes.ts'
import { removeNodes } from './node-cleanup.ts'

t.test("the PID file of a system service is not taken for a runtime's directory", async (t) => {
  const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const run = async () => ({ code: 0, signal: undefined, stdout: '', stderr: '' })
  const files = new FakeFiles()
  for (const path of [
    '/c/nodes/n1/containers/id/record.json',
    '/run/skedia-crun/id/status',
    '/run/skedia-a.pid',
  ])
    files.write(path, '')
  const removed: string[] = []
  files.removeTree = (...parts) => void removed.push(parts.join('/'))
  const cluster = planCluster({
    name: 'blue',
    id: 'abc123',
    token: 't',
    createdAt: '',
    skediaVersion: '',
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    basePort: 6443,
    runtime: { kind: 'runc' },
    networkIndex: 0,
  })
  const processes = { ...platform.processes, run }
  await removeNodes({ ...platform, files, processes }, { cluster, dir: '/c', node: 'n1' })
  t.same(removed, ['/run/runc/id', '/run/skedia-crun/id'])
})
