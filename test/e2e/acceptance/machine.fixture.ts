/**
 * Runs in new network and mount namespaces and makes them look like a user's machine: a stub resolver on
 * 127.0.0.53 as with systemd-resolved, Docker's FORWARD policy, and a distant HTTPS registry at
 * `registry.test`. It prints one line when it is ready, and exits when its standard input closes.
 */
import { execFileSync } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createReadStream, readFileSync, statSync, writeFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createServer } from 'node:https'
import { createServer as createTcpServer } from 'node:net'
import dns from 'dns-packet'
import { writeLayout } from '../../../kubelet/images/image-build.ts'
import { createCa, issueCertificate } from '../../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../../lib/platform/node/platform.ts'
import { debianImage } from '../workloads/debian-images.ts'

const registry = { name: 'registry.test', address: '198.51.100.1' }
/** The latency that the registry adds to every response and to the TLS handshake. */
const latencyMs = 300

writeFileSync('resolv.conf', 'nameserver 127.0.0.53\nsearch .\n')
execFileSync('sh', [
  '-ec',
  `ip link set lo up
  ip address add ${registry.address} dev lo
  iptables -P FORWARD DROP
  mount --bind resolv.conf /etc/resolv.conf
  mkdir -p /run/netns
  mount -t tmpfs none /run/netns
  mount --make-rshared /`,
])

const resolver = createSocket('udp4', (query, client) => {
  const { id, questions = [] } = dns.decode(query)
  const answers = questions
    .filter(({ name, type }) => name === registry.name && type === 'A')
    .map(({ name }) => ({ name, type: 'A' as const, data: registry.address }))
  const flags = dns.RECURSION_AVAILABLE
  resolver.send(dns.encode({ type: 'response', id, flags, questions, answers }), client.port, client.address)
})
await once(resolver.bind(53, '127.0.0.53'), 'listening')

const ca = await createCa({ commonName: 'acceptance' })
const dnsNames = [registry.name, 'webhook.default.svc']
const { certificate, privateKey } = await issueCertificate(ca, {
  commonName: registry.name,
  dnsNames,
  usages: ['server'],
})
writeFileSync('ca.crt', ca.certificate)
writeFileSync('tls.crt', certificate)
writeFileSync('tls.key', privateKey)

await writeLayout(createNodePlatform({ component: 'registry', logLevel: 'silent' }), 'layout', [
  debianImage('node'),
])
const [manifest] = JSON.parse(readFileSync('layout/index.json', 'utf8')).manifests
const server = createServer({ cert: certificate, key: privateKey }, (request, response) => {
  setTimeout(respond, latencyMs, request, response)
})
function respond({ url = '' }: IncomingMessage, response: ServerResponse): void {
  const digest = url === '/v2/node/manifests/1' ? manifest.digest : /sha256:\w+$/.exec(url)?.[0]
  if (digest === undefined) {
    response.writeHead(url === '/v2/' ? 200 : 404).end()
    return
  }
  const path = `layout/blobs/${digest.replace(':', '/')}`
  response.writeHead(200, {
    'content-type': digest === manifest.digest ? manifest.mediaType : 'application/octet-stream',
    'content-length': statSync(path).size,
    'docker-content-digest': digest,
  })
  createReadStream(path).pipe(response)
}
const door = createTcpServer({ pauseOnConnect: true }, (socket) => {
  setTimeout(() => server.emit('connection', socket), latencyMs)
})
await once(door.listen(443, registry.address), 'listening')

console.log('ready')
process.stdin.on('end', () => process.exit()).resume()
