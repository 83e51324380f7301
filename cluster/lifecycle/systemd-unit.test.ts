import t from 'tap'
import { planCluster } from '../definition/cluster-plan.ts'
import { fakeShell } from '../testing/fakes.ts'
import { systemdUnit } from './systemd-unit.ts'

t.test('the PID file is in the runtime directory, where SELinux lets systemd read it', async (t) => {
  const cluster = planCluster({
    ...{ name: 'a', id: 'abc123', token: 't', createdAt: '', skediaVersion: '', basePort: 6443 },
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    runtime: { kind: 'fake' },
    networkIndex: undefined,
  })
  const unit = systemdUnit(fakeShell(), { cluster, dir: '/root/state' })
  t.match(unit, '\nPIDFile=%t/skedia-abc123.pid\n')
  t.match(unit, '\nEnvironment=SKEDIA_PID_FILE=%t/skedia-abc123.pid\n')
})
