import t from 'tap'
import type { Disk } from '../../lib/platform/disk.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { seededRandom } from '../../lib/platform/random.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { toMemberId } from '../types.ts'
import { RaftIdentity } from './identity.ts'

void t.test('a peer is remembered only after it is written to disk', (t) => {
  const world = new SimWorld(1n)
  const { disk } = world.startProcess({ name: 'm', machine: world.machine('m') }).platform
  let isBroken = false
  const breaking: Disk = {
    ...disk,
    replaceFile: (path, bytes) => {
      if (isBroken) throw new FilesError({ code: 'EIO', path, attempted: 'replace' })
      disk.replaceFile(path, bytes)
    },
  }
  const peer = toMemberId('00000000000000bb')
  const options = { random: seededRandom(1n), directory: '/data', clusterId: 'c0ffee' }
  const open = () =>
    RaftIdentity.open({ ...options, disk: breaking, memberId: toMemberId('00000000000000aa') })
  const identity = open()
  isBroken = true
  t.throws(() => identity.rememberStore(peer, 'first'), { code: 'EIO' })
  isBroken = false
  identity.rememberStore(peer, 'first')
  t.equal(open().rememberStore(peer, 'wiped'), 'first')
  t.end()
})
