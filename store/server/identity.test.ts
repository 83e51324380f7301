import t from 'tap'
import { defined } from '../../lib/platform/assert.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { clusterIdOf, createIdentity, findIdentity, lockDataDirectory, memberIdOf } from './identity.ts'

function platform() {
  const world = new SimWorld(1n)
  return world.startProcess({ name: 'm1', machine: world.machine('m1') }).platform
}

const options = { directory: '/data', name: 'm1', clusterToken: 'token' }

void t.test('an empty directory gets an identity that persists', (t) => {
  const { disk, crypto } = platform()
  lockDataDirectory(disk, '/data').release()
  const identity = createIdentity({ disk, crypto }, options)
  t.same(findIdentity({ disk, crypto }, options), identity)
  t.match(identity.memberId, /^[0-9a-f]{16}$/)
  t.equal(identity.memberId, memberIdOf(crypto, options))
  t.equal(identity.clusterId, clusterIdOf(crypto, 'token'))
  t.end()
})

void t.test('a directory that contains only lost+found counts as empty', (t) => {
  const { disk, crypto } = platform()
  // On the simulated disk, a directory exists only if it contains a file.
  disk.replaceFile('/data/lost+found/#12', Uint8Array.of(1))
  lockDataDirectory(disk, '/data').release()
  t.match(createIdentity({ disk, crypto }, options), { name: 'm1' })
  t.end()
})

void t.test('a directory from another member or cluster, or with unrelated files, is rejected', (t) => {
  const { disk, crypto } = platform()
  lockDataDirectory(disk, '/data').release()
  createIdentity({ disk, crypto }, options)
  t.throws(() => findIdentity({ disk, crypto }, { ...options, name: 'm2' }), {
    code: 'foreign',
    message: /belongs to member m1, not to m2/,
  })
  t.throws(() => findIdentity({ disk, crypto }, { ...options, clusterToken: 'other' }), {
    code: 'foreign',
    message: /--initial-cluster-token/,
  })
  disk.makeDirectory('/home')
  disk.replaceFile('/home/photo', Uint8Array.of(1))
  t.throws(() => createIdentity({ disk, crypto }, { ...options, directory: '/home' }), {
    code: 'damaged',
    message: /holds photo/,
  })
  t.end()
})

void t.test('an unparsable identity file is rejected, not replaced', (t) => {
  const { disk, crypto } = platform()
  lockDataDirectory(disk, '/data').release()
  for (const text of ['', 'null', '{}', '{"format":2}', '{"format":1,"name":"m1"}']) {
    disk.replaceFile('/data/identity', new TextEncoder().encode(text))
    t.throws(() => findIdentity({ disk, crypto }, options), { code: 'damaged' })
  }
  t.end()
})

void t.test('a directory in use by a running member is rejected', (t) => {
  const world = new SimWorld(1n)
  const first = defined(world.startProcess({ name: 'first', machine: world.machine('m1') }), 'first')
  const second = defined(world.startProcess({ name: 'second', machine: world.machine('m1') }), 'second')
  const lock = lockDataDirectory(defined(first, 'first').platform.disk, '/data')
  const lockAgain = () => lockDataDirectory(defined(second, 'second').platform.disk, '/data')
  t.throws(lockAgain, { code: 'locked', message: /another member is using it/ })
  lock.release()
  t.doesNotThrow(() => lockAgain().release())
  t.end()
})
