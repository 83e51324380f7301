import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { ClientRequest } from 'node:http'
import { TLSSocket } from 'node:tls'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { skipFile } from '../../testing/skip.ts'
import { createNodeNetwork } from './index.ts'
import { withTunnel } from './tunnel.ts'

if (process.platform !== 'linux') skipFile(t, 'needs Linux')
const socketPath = `${t.testdir()}/tunnel.sock`
const program = fileURLToPath(new URL('early-handshake.fixture.js', import.meta.url))
const servers = spawn(process.execPath, [program, socketPath], { stdio: ['pipe', 'pipe', 'inherit'] })
t.teardown(() => servers.stdin.end())
const { port, proxyPort, certificate } = JSON.parse(String(await once(servers.stdout, 'data')))
const network = createNodeNetwork((error) => t.error(error))
const options = { tls: { certificateAuthority: certificate }, connectTimeoutMs: 10_000 }
/** A POST is never sent twice. */
const call = { method: 'POST', url: `https://127.0.0.1:${port}/` }

/** Keeps this process from handing a new TLS socket to its request until the server's hello has arrived. */
function loseRaceWithServer(t: Test) {
  const { onSocket } = ClientRequest.prototype
  t.capture(ClientRequest.prototype, 'onSocket', function (this: ClientRequest, socket) {
    const deadlineMs = performance.now() + 10_000
    const isNew = socket instanceof TLSSocket && !this.reusedSocket
    // A release of Node without this method does not look for unread bytes.
    while (isNew && Reflect.get(socket, '_handle').hasPendingRead?.() === false)
      if (performance.now() > deadlineMs) throw new Error('the server has not answered')
    onSocket.call(this, socket)
  })
}

for (const [route, client] of Object.entries({
  tunnel: withTunnel(network, { socketPath, cidrs: ['127.0.0.1/32'] }).httpClient(options),
  proxy: network.httpClient({ ...options, proxyFor: () => new URL(`http://127.0.0.1:${proxyPort}`) }),
}))
  void t.test(
    `a request through a ${route} succeeds if the server answers the handshake at once`,
    async (t) => {
      t.teardown(client.close)
      loseRaceWithServer(t)
      const response = await client.request(call)
      t.equal(response.status, 204)
      t.equal(await response.body.read(), undefined)
      t.equal((await client.request(call)).status, 204, 'and so does the next one')
    },
  )
