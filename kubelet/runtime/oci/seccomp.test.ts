import t from 'tap'
import { SimWorld } from '../../../lib/platform/sim/index.ts'
import { seccompOf } from './seccomp.ts'

const world = new SimWorld(1n)
const { files } = world.startProcess({ name: 'n1', machine: world.machine('n1') }).platform
files.makeDirectory('/n1/seccomp/profiles')
files.write('/n1/seccomp/profiles/audit.json', '{"defaultAction":"SCMP_ACT_LOG"}')
files.write('/n1/seccomp/wrong.json', '[]')

type Security = Parameters<typeof seccompOf>[2]
const of = (seccomp: Security['seccomp'], capabilities: readonly string[] = [], isPrivileged = false) =>
  seccompOf(
    files,
    ['/n1/seccomp', '/var/lib/kubelet/seccomp'],
    { seccomp, isPrivileged },
    capabilities,
    'amd64',
  )

t.test('a capability unblocks its system calls', async (t) => {
  t.match(JSON.stringify(of('runtime-default')), /"mount"/)
  const asAdmin = JSON.stringify(of('runtime-default', ['CAP_SYS_ADMIN']))
  t.notMatch(asAdmin, /"mount"/)
  t.match(asAdmin, /"reboot"/)
  t.equal(of('runtime-default', [], true), undefined, 'a privileged container is unconfined')
  t.equal(of('unconfined'), undefined)
})

t.test('a Localhost profile is loaded; a missing or invalid one is an error', async (t) => {
  t.same(of({ file: 'profiles/audit.json' }), { defaultAction: 'SCMP_ACT_LOG' })
  t.throws(() => of({ file: 'none.json' }), /not in \/n1\/seccomp or \/var\/lib\/kubelet\/seccomp/)
  t.throws(() => of({ file: 'wrong.json' }), /no defaultAction/)
})

t.test('RuntimeDefault allows debuggers and 32-bit programs, but no new namespaces', async (t) => {
  const profile = JSON.stringify(of('runtime-default'))
  t.match(profile, '"SCMP_ARCH_X86"')
  t.notMatch(profile, /personality|process_vm_readv/)
  t.match(profile, /"clone"[^}]*"valueTwo":268435456/, 'CLONE_NEWUSER')
  t.match(profile, /"clone3"[^}]*"errnoRet":38/)
  t.notMatch(JSON.stringify(of('runtime-default', ['CAP_SYS_ADMIN'])), /clone/)
})
