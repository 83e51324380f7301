import t from 'tap'
import { planCluster } from '../../cluster/definition/cluster-plan.ts'
import { FakeFiles, FakeProcesses, fakeShell } from '../../cluster/host/testing/fakes.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { collectReport } from './bug-report.ts'

void t.test('a report contains no password from a hook, a URL or an unknown setting', async (t) => {
  const cluster = planCluster({
    name: 'skedia',
    id: 'abc123',
    token: 'store-token',
    createdAt: '',
    skediaVersion: '',
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    basePort: 6443,
    runtime: { kind: 'fake' },
    networkIndex: undefined,
    backups: { everyMs: 1000, keep: 1, hook: 'curl -u ada:swordfish -T "$1" vault.example' },
  })
  const files = new FakeFiles()
  files.write('/c/logs/n1.log', 'cannot reach https://ada:swordfish@mirror.example/v2/')
  const platform = {
    ...createNodePlatform({ component: 'test', logLevel: 'silent' }),
    files,
    processes: new FakeProcesses(),
  }
  const found = { cluster: Object.assign(cluster, { laterSetting: 'swordfish' }), dir: '/c' }
  const text = JSON.stringify(await collectReport(fakeShell(), platform, found))
  t.notMatch(text, /swordfish|store-token/)
  for (const part of ['basePort', 'everyMs', 'mirror.example']) t.match(text, part)
})
