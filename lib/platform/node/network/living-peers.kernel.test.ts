/** What `silent-peers.ts` costs an idle cluster. Runs in real time, in a process of its own. */
import { createHook } from 'node:async_hooks'
import { setTimeout as delay } from 'node:timers/promises'
import t from 'tap'
import { createSelfSigned } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'
import { idleBeforePingMs } from './silent-peers.ts'

void t.test("watches and Raft's one-way links do not need the kernel's table of sockets", async (t) => {
  const network = createNodeNetwork(t.error)
  const leaf = await createSelfSigned({ commonName: 'test', dnsNames: [], ipAddresses: [], days: 1 })
  const tls = { ...leaf, certificateAuthority: leaf.certificate, isUnverified: true }
  const address = { host: '127.0.0.1', port: 0 }
  const event = Buffer.from('.')
  const body = { read: () => delay(1000, event), cancel: () => {} }
  const handler = { request: async () => ({ status: 200, headers: {}, body }) }
  const server = await network.listenHttp({ address, tls, handler })
  const framing = { tls: undefined, frameBytesMax: 10 }
  const member = await network.listenFrames({ address, ...framing, onConnection: () => {} })
  t.teardown(() => Promise.all([server.close(), member.close()]))
  const client = network.httpClient({ tls, connectTimeoutMs: 30_000, prefersHttp2: true })
  const watch = await client.request({ method: 'GET', url: `https://127.0.0.1:${server.address.port}/` })
  const link = await network.dialFrames({ address: member.address, timeoutMs: 30_000, ...framing })

  const operations = new Set<string>()
  const hook = createHook({ init: (_id, type) => operations.add(type) }).enable()
  const endMs = performance.now() + idleBeforePingMs + 8000
  while (performance.now() < endMs && (await watch.body.read())) link.send(event)
  hook.disable()
  t.ok(performance.now() >= endMs, 'the watch stayed open')
  t.notOk(operations.has('FILEHANDLE'), 'no file was opened')
})
