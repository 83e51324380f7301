import t from 'tap'
import { planCluster } from '../definition/cluster-plan.ts'
import { fakeShell } from '../host/testing/fakes.ts'
import { systemdUnit } from './systemd-unit.ts'

t.test('systemd itself reads and executes nothing in a home directory, which SELinux forbids', async (t) => {
  const cluster = planCluster({
    ...{ name: 'a', id: 'abc123', token: 't', createdAt: '', skediaVersion: '', basePort: 6443 },
    shape: { members: 1, apiservers: 1, nodes: 1, fakeNodes: 0 },
    runtime: { kind: 'fake' },
    networkIndex: undefined,
  })
  const unit = systemdUnit({ ...fakeShell(), nodePath: '/root/.nvm/node' }, { cluster, dir: '/root/state' })
  t.match(unit, '\nExecStart=/usr/bin/env /root/.nvm/node ')
  t.match(unit, '\nPIDFile=%t/skedia-abc123.pid\n')
  t.match(unit, '\nEnvironment=SKEDIA_PID_FILE=%t/skedia-abc123.pid\n')
})
