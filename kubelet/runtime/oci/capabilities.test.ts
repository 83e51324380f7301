import t from 'tap'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import type { ContainerSecurity } from '../oci-runtime.ts'
import { security } from '../security.fixture.ts'
import { capabilitiesOf, nodePrivileges } from './capabilities.ts'

/** The privileges of a kubelet with the given effective capabilities. */
function privilegesWith(mask: string, score = 0) {
  const world = new SimWorld(1n)
  const { files } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
  files.makeDirectory('/proc/self')
  files.write('/proc/self/status', `Name:\tnode\nCapEff:\t${mask}\nSeccomp:\t0\n`)
  files.write('/proc/self/oom_score_adj', `${score}\n`)
  return nodePrivileges(files)
}

const all = privilegesWith('000001ffffffffff')
const grant = (more: Partial<ContainerSecurity>, available = all.capabilities) =>
  capabilitiesOf({ ...security, ...more }, available)

t.test('add and drop modify the default set, and both accept ALL', async (t) => {
  t.equal(grant({}).granted.length, 14)
  t.same(grant({ droppedCapabilities: ['ALL'], addedCapabilities: ['NET_BIND_SERVICE'] }).granted, [
    'CAP_NET_BIND_SERVICE',
  ])
  t.ok(grant({ addedCapabilities: ['SYS_ADMIN'] }).granted.includes('CAP_SYS_ADMIN'))
  t.notOk(grant({ droppedCapabilities: ['chown'] }).granted.includes('CAP_CHOWN'))
  t.notOk(grant({ addedCapabilities: ['ALL'], droppedCapabilities: ['MKNOD'] }).granted.includes('CAP_MKNOD'))
  t.equal(grant({ isPrivileged: true, droppedCapabilities: ['ALL'] }).granted.length, 41)
})

t.test('a capability that the kubelet lacks is not granted, and is reported if requested', async (t) => {
  const { capabilities, oomScoreAdjMin } = privilegesWith('000001fffeffffff', 5)
  t.equal(capabilities.length, 40)
  t.equal(oomScoreAdjMin, 5, 'oom_score_adj cannot be lowered without CAP_SYS_RESOURCE')
  t.equal(all.oomScoreAdjMin, -1000)
  t.same(grant({ isPrivileged: true }, capabilities), { granted: capabilities, missing: [] })
  t.same(grant({ addedCapabilities: ['SYS_RESOURCE'] }, capabilities).missing, ['CAP_SYS_RESOURCE'])
})
