/**
 * Opens each kind of connection to three servers, of which one is then lost and one frozen. Prints after how
 * many seconds each connection ended. Run by `silent-peers.kernel.test.ts`, in a network namespace.
 */
import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { joinConnections } from '../../connections/join-connections.ts'
import type { ByteConnection, ByteSource, Network } from '../../network.ts'
import { createSelfSigned } from '../certificates.ts'
import { createNodeNetwork } from './index.ts'
import { serveTunnel, withTunnel } from './tunnel.ts'

const hosts = { living: '127.0.0.2', lost: '127.0.0.3', frozen: '127.0.0.4' }
const observedMs = 58_000
/** After the peer's window has been full for this long, the kernel has slowed down its window probes. */
const fullWindowMs = 2000
const network = createNodeNetwork(() => {})
const leaf = await createSelfSigned({ commonName: 'test', dnsNames: [], ipAddresses: [], days: 1 })
const tls = { ...leaf, certificateAuthority: leaf.certificate, isUnverified: true }
const ended: Record<string, Record<string, number | 'open'>> = {}
let faultMs = 0

function observe(peer: string, name: string, end: Promise<unknown>): void {
  const own = (ended[peer] ??= {})
  own[name] = 'open'
  void end.catch(() => {}).then(() => (own[name] = Math.round((performance.now() - faultMs) / 1000)))
}

async function drain(source: ByteSource): Promise<void> {
  while (await source.read());
}

/** Keeps sending on the connection, as kubectl does with its pings through a port-forward. */
function sending(connection: ByteConnection): ByteConnection {
  setInterval(() => connection.write(Buffer.from('.')).catch(() => {}), 1000)
  return connection
}

async function serve(peer: string, host: string): Promise<void> {
  await network.listenHttp({
    address: { host, port: 443 },
    tls,
    handler: {
      request: async ({ url, signal }) => {
        observe(peer, `server of ${url}`, once(signal, 'abort'))
        const read = () => delay(url.endsWith('busy') ? 1000 : 600_000, Buffer.from('.'))
        return { status: 200, headers: {}, body: { read, cancel: () => {} } }
      },
      upgrade: async () => ({ status: 101, headers: { connection: 'Upgrade', upgrade: 'a' }, serve: drain }),
    },
  })
  await network.listenBytes({ address: { host, port: 1 }, onConnection: () => {} })
  const frames = { tls: undefined, frameBytesMax: 10, onConnection: () => {} }
  await network.listenFrames({ address: { host, port: 2 }, ...frames })
}

async function openHttp(peer: string, host: string, name: string, through: Network): Promise<void> {
  const client = through.httpClient({ tls, connectTimeoutMs: 30_000, prefersHttp2: name === 'http2' })
  for (const path of [`/${name}`, `/${name}-busy`]) {
    const { body } = await client.request({ method: 'GET', url: `https://${host}${path}` })
    observe(peer, path, drain(body))
  }
  const headers = { connection: 'Upgrade', upgrade: 'a' }
  const response = await client.upgrade({ method: 'GET', url: `https://${host}/`, headers })
  if (!('connection' in response)) throw new Error(`the upgrade got ${response.status}`)
  const { address } = await network.listenBytes({
    address: { host: '127.0.0.1', port: 0 },
    onConnection: (own) => joinConnections(own, response.connection),
  })
  observe(
    peer,
    `relayed ${name} upgrade`,
    drain(sending(await network.dialBytes({ address, timeoutMs: 30_000 }))),
  )
}

async function openRaw(peer: string, host: string, tunnelled: Network): Promise<void> {
  const dial = { address: { host, port: 1 }, timeoutMs: 30_000 }
  observe(peer, 'idle TCP', drain(await network.dialBytes(dial)))
  observe(peer, 'busy TCP', drain(sending(await network.dialBytes(dial))))
  observe(peer, 'tunnelled TCP', drain(await tunnelled.dialBytes(dial)))
  await openFrames(peer, host)
}

async function openFrames(peer: string, host: string): Promise<void> {
  const dial = { address: { host, port: 2 }, timeoutMs: 30_000, tls: undefined, frameBytesMax: 10 }
  for (const name of ['idle frames', 'busy frames']) {
    const frames = await network.dialFrames(dial)
    if (name === 'busy frames') setInterval(() => frames.send(Buffer.from('.')), 1000)
    observe(peer, name, new Promise((resolve) => (frames.onClose = resolve)))
  }
}

if (process.send) {
  await serve('frozen', hosts.frozen)
  process.on('disconnect', () => process.exit()).send?.('listening')
} else {
  const child = fork(String(process.argv[1]))
  await Promise.all([once(child, 'message'), serve('living', hosts.living), serve('lost', hosts.lost)])
  const socketPath = `${process.cwd()}/tunnel`
  await serveTunnel(socketPath)
  const tunnelled = withTunnel(network, { socketPath, cidrs: ['127.0.0.0/8'] })
  for (const [peer, host] of Object.entries(hosts)) {
    for (const [name, through] of Object.entries({ http1: network, http2: network, tunnelled }))
      await openHttp(peer, host, name, through)
    if (peer !== 'frozen') await openRaw(peer, host, tunnelled)
  }
  for (const peer of ['living', 'lost'] as const) {
    const connection = await network.dialBytes({ address: { host: hosts[peer], port: 1 }, timeoutMs: 30_000 })
    connection.write(Buffer.alloc(16 << 20)).catch(() => {})
    observe(peer, 'TCP with a full window', drain(connection))
  }
  await delay(fullWindowMs)
  const rules = `type filter hook input priority 0; ip daddr ${hosts.lost} drop; ip saddr ${hosts.lost} drop;`
  execFileSync('nft', [`table ip cable { chain input { ${rules} }; }`])
  child.kill('SIGSTOP')
  faultMs = performance.now()
  await delay(observedMs)
  const report = JSON.stringify(ended)
  child.kill('SIGKILL')
  process.stdout.write(report, () => process.exit(0))
}
