import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import t, { type Test } from 'tap'
import { silentLog } from '../../../lib/platform/log.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import type { BalancerRequest } from './balancer-service.ts'
import { startBalancerThread } from './balancer-thread.ts'

const platform = createNodePlatform({ log: silentLog })
const host = '127.0.0.1'
const greeter = `net.createServer((socket) => socket.on('error', () => {}).end('hello'))
  .listen(0, '${host}', function () { process.stdout.write(String(this.address().port)) })`

/** A request to listen on a port that `occupant` still holds, for one backend in another process. */
async function prepare(t: Test) {
  const backend = spawn(process.execPath, ['-e', greeter])
  t.teardown(() => {
    backend.kill()
  })
  const [port] = await once(backend.stdout, 'data')
  const occupant = await platform.network.listenBytes({ address: { host, port: 0 }, onConnection: () => {} })
  const open: BalancerRequest = {
    kind: 'open',
    listen: occupant.address,
    identity: { certificate: '/dev/null', key: '/dev/null', ca: undefined },
    routing: { backends: [{ host, port: Number(port) }], links: { peers: {}, impairments: [] } },
  }
  return { open, occupant }
}

await t.test("the load balancer serves while the supervisor's event loop is blocked", async (t) => {
  const { open, occupant } = await prepare(t)
  const balancer = startBalancerThread(platform, (note) => t.fail(note))
  t.same(await balancer(open), { isPortInUse: true })
  await occupant.close()
  t.same(await balancer(open), {})
  const client = `net.connect(${occupant.address.port}, '${host}').pipe(process.stdout)`
  const { stdout } = spawnSync(process.execPath, ['-e', client], { encoding: 'utf8', timeout: 20_000 })
  t.equal(stdout, 'hello')
  await balancer({ kind: 'close' })
})

await t.test('a supervisor whose installed files are gone still has a load balancer', async (t) => {
  const { open, occupant } = await prepare(t)
  const notes: string[] = []
  const missing = new URL('./removed.js', import.meta.url)
  const balancer = startBalancerThread(platform, (note) => notes.push(note), missing)
  await occupant.close()
  await balancer(open)
  const client = await platform.network.dialBytes({ address: occupant.address, timeoutMs: 20_000 })
  t.equal(new TextDecoder().decode(await client.read()), 'hello')
  t.match(notes, [/shares the supervisor's thread/])
  client.cancel()
  await balancer({ kind: 'close' })
})
