import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { createCniNetwork } from './cni-network.ts'

const id = 'a'.repeat(40)
const reservation = `${id}\r\neth0`
const path = '/node/ipam/skedia/10.244.1.14'

/**
 * Whether an IP reservation file with this content survives the start of a kubelet that has the sandbox's
 * record.
 */
async function isKept(content: string, { isRunning }: { readonly isRunning: boolean }): Promise<boolean> {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'n1', machine: world.machine('n1') })
  const { files } = platform
  const network = createCniNetwork(trusted({ ...platform, rootDir: '/node' }))
  const request = { id, usesHostNetwork: false, usesHostIpc: true, hostPorts: [] }
  const namespace = `/node/sandboxes/${id}.net`
  for (const directory of ['/node/ipam/skedia', '/proc/self']) files.makeDirectory(directory)
  files.write(`/node/sandboxes/${id}.json`, JSON.stringify({ version: 1, request, ip: '10.244.1.14' }))
  files.write(namespace, '')
  files.write('/proc/self/mountinfo', isRunning ? `30 1 0:4 net:[1] ${namespace} rw - nsfs nsfs rw\n` : '')
  files.write(path, content)
  await network.collect?.()
  return files.exists(path)
}

t.test('an address is released wherever a power cut has truncated its reservation', async (t) => {
  for (let length = 0; length < reservation.length; length += 1)
    t.notOk(await isKept(reservation.slice(0, length), { isRunning: false }), `${length} bytes`)
})

t.test('a complete reservation is left to the teardown of its sandbox', async (t) => {
  t.ok(await isKept(reservation, { isRunning: false }))
})

t.test('a running sandbox keeps its address, also in the format of old plugins', async (t) => {
  t.ok(await isKept(reservation, { isRunning: true }))
  t.ok(await isKept(id, { isRunning: true }))
})
