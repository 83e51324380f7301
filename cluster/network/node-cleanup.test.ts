import t from 'tap'
import { FilesError } from '../../lib/platform/files.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { ProcessError, type Processes } from '../../lib/platform/processes.ts'
import { planCluster } from '../definition/cluster-plan.ts'
import { FakeFiles } from '../host/testing/fakes.ts'
import { removeNodes, tryRemoveNodes } from './node-cleanup.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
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

t.test("the PID file of a system service is not taken for a runtime's directory", async (t) => {
  const run = async () => ({ code: 0, signal: undefined, stdout: '', stderr: '' })
  const files = new FakeFiles()
  for (const path of [
    '/c/nodes/n1/containers/id/record.json',
    '/run/skedia-crun/id/status',
    '/run/skedia-a.pid',
  ])
    files.write(path, '')
  const removed: string[] = []
  files.removeTree = (...parts) => {
    removed.push(parts.join('/'))
  }
  const processes = { ...platform.processes, run }
  await removeNodes({ ...platform, files, processes }, { cluster, dir: '/c', node: 'n1' })
  t.same(removed, ['/run/runc/id', '/run/skedia-crun/id'])
})

t.test('a cleanup goes on after a step that fails, and lists only what may exist', async (t) => {
  const files = new FakeFiles()
  const run: Processes['run'] = ({ command }) => Promise.reject(new ProcessError({ command, code: 'ENOENT' }))
  const broken = { ...platform, files, processes: { ...platform.processes, run } }
  const target = { cluster, dir: '/c' }
  t.same(await tryRemoveNodes(broken, target), [], 'a network that was never created')

  files.makeDirectory('/proc/sys/net/ipv4/conf/skabc123br')
  for (const path of ['/c/nodes/n1/containers/id/record.json', '/run/runc/id/state']) files.write(path, '')
  t.match(await tryRemoveNodes(broken, target), [
    { text: /firewall rules .*nft is not installed/ },
    { text: /network .*ip is not installed/, fixes: [{ command: 'ip link del skabc123br' }] },
  ])
  t.notOk(files.exists('/run/runc/id'), 'a later step has run')
  await t.rejects(removeNodes(broken, target), { code: 'E_NETWORK_SETUP' })
})

t.test('a cgroup or an iptables rule that remains is reported', async (t) => {
  const files = new FakeFiles()
  files.write('/sys/fs/cgroup/cgroup.controllers', '')
  files.makeDirectory('/sys/fs/cgroup/skedia/abc123')
  files.remove = (path) => {
    throw new FilesError({ code: 'EROFS', path, attempted: 'remove' })
  }
  const stdout = '-A INPUT -i skabc123br -j ACCEPT\n'
  const run = async () => ({ code: 0, signal: undefined, stdout, stderr: '' })
  const processes = { ...platform.processes, run }
  t.match(await tryRemoveNodes({ ...platform, files, processes }, { cluster, dir: '/c' }), [
    { text: /did not delete the rule INPUT/ },
    { text: /cgroup .*EROFS/, fixes: [{ command: 'find /sys/fs/cgroup/skedia/abc123 -type d -delete' }] },
  ])
})
