/**
 * Pulls over real sockets. The `.test` names are never resolved: the proxy serves them. Needs root to
 * unpack.
 */
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { pack } from 'tar-stream'
import { assert } from '../../lib/platform/assert.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { blobDigestOf } from './blob.ts'
import { type ImageStoreConfig, openImageStore } from './index.ts'
import { packed } from './layers.ts'
import { imageMediaTypes } from './manifest.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const blobs = new Map<string, Uint8Array>()
function addBlob(
  mediaType: string,
  content: Uint8Array,
): { mediaType: string; digest: string; size: number } {
  const digest = blobDigestOf(platform.crypto, content)
  blobs.set(digest, content)
  return { mediaType, digest, size: content.length }
}

/** Publishes an image whose layer lacks the final tar padding, and returns its digest. */
async function publish(content: string): Promise<string> {
  const archive = pack()
  archive.entry({ name: 'file' }, content)
  archive.finalize()
  const tar = (await packed(archive)).subarray(0, 512 + content.length)
  const layer = addBlob(imageMediaTypes.ociLayer, gzipSync(tar))
  const config = addBlob(
    imageMediaTypes.ociConfig,
    Buffer.from(JSON.stringify({ rootfs: { diff_ids: [blobDigestOf(platform.crypto, tar)] } })),
  )
  return addBlob(
    imageMediaTypes.ociManifest,
    Buffer.from(JSON.stringify({ schemaVersion: 2, config, layers: [layer] })),
  ).digest
}

let latest = await publish('one')
const requests: string[] = []
const serve: RequestListener = ({ method, url = '', headers: { host, authorization } }, response) => {
  const { pathname } = new URL(url, 'http://base')
  const digest = /sha256:.*/.exec(pathname)?.[0] ?? latest
  requests.push(`${method} ${host}${pathname} ${authorization}`)
  if (host === 'vanity.test') response.writeHead(307, { location: `https://registry.test${pathname}` }).end()
  else if (pathname.startsWith('/v2/private/') && authorization !== `Basic ${btoa('u:p')}`)
    response.writeHead(401, { 'www-authenticate': 'Basic' }).end()
  else if (pathname === '/token') response.end('{"token":"abc"}')
  else if (host === 'registry.test' && authorization !== 'Bearer abc')
    response.writeHead(401, { 'www-authenticate': 'Bearer realm="https://registry.test/token"' }).end()
  else if (host === 'registry.test' && pathname.includes('/blobs/'))
    response.writeHead(307, { location: `http://cdn.test/${digest}` }).end()
  else response.writeHead(200, { 'docker-content-digest': digest }).end(blobs.get(digest))
}

const ca = await createCa({ commonName: 'corporate' })
const { certificate, privateKey } = await issueCertificate(ca, {
  commonName: 'registry',
  dnsNames: ['registry.test', 'vanity.test', 'private.test'],
  usages: ['server'],
  days: 1,
})
const registry = createTlsServer({ cert: certificate, key: privateKey }, serve)
const login = `Basic ${btoa('user:p@ss')}`
const proxy = createServer((request, response) => {
  if (request.headers['proxy-authorization'] === login) serve(request, response)
  else response.writeHead(407).end()
})
proxy.on('connect', (request, socket) => {
  if (request.headers['proxy-authorization'] !== login) socket.end('HTTP/1.1 407 Unauthorized\r\n\r\n')
  else socket.write('HTTP/1.1 200 OK\r\n\r\n', () => registry.emit('connection', socket))
})
await once(proxy.listen(0, '127.0.0.1'), 'listening')
t.teardown(() => {
  proxy.close()
})
t.beforeEach(() => {
  requests.splice(0)
})
const address = proxy.address()
assert(typeof address === 'object' && address !== null, 'the proxy has no address')
const proxyHost = `127.0.0.1:${address.port}`

/** Returns a function that pulls an image and reads its file. */
function puller(
  directory: string,
  overrides: ImageStoreConfig['environment'] = {},
): (name: string, password?: string) => Promise<string> {
  platform.files.write(`${directory}/ca.pem`, ca.certificate)
  const url = `http://user:p%40ss@${proxyHost}`
  const environment = {
    HTTPS_PROXY: url,
    HTTP_PROXY: url,
    NODE_EXTRA_CA_CERTS: `${directory}/ca.pem`,
    ...overrides,
  }
  const store = openImageStore(platform, { directory, architecture: 'amd64', environment })
  const { signal } = new AbortController()
  return async (name, password = 'p') => {
    const credentials = password === '' ? undefined : { username: 'u', password }
    return platform.files.readText(`${(await store.pull(name, { credentials, signal })).layers[0]}/file`)
  }
}

t.test('a pull goes through the proxy and answers a challenge after a redirect', async (t) => {
  t.equal(await puller(t.testdir())('vanity.test/app'), 'one')
  t.ok(requests.includes('GET registry.test/token undefined'), 'credentials do not follow the redirect')
  t.match(
    requests.filter((line) => line.includes('cdn.test')),
    [/ undefined$/, / undefined$/],
    'nor does the token',
  )
})

t.test('concurrent pulls of one image each succeed or fail by their own credentials', async (t) => {
  const pull = puller(t.testdir())
  for (const passwords of [
    ['p', '', 'wrong', 'p'],
    ['', 'p'],
  ]) {
    const results = await Promise.allSettled(passwords.map((one) => pull('private.test/private/app', one)))
    t.same(
      results.map(({ status }) => status === 'fulfilled'),
      passwords.map((one) => one === 'p'),
    )
  }
})

t.test('an unchanged tag costs only a HEAD request, and a moved tag is pulled again', async (t) => {
  const pull = puller(t.testdir())
  await pull('registry.test/app')
  requests.length = 0
  t.equal(await pull('registry.test/app'), 'one')
  t.same(
    requests.filter((line) => line.startsWith('GET registry.test/v2')),
    [],
  )
  latest = await publish('two')
  t.equal(await pull('registry.test/app'), 'two')
})

t.test('errors name the proxy and the cause', async (t) => {
  const directory = t.testdir()
  await t.rejects(
    puller(directory, { HTTPS_PROXY: proxyHost })('registry.test/app'),
    /via proxy http:\/\/127.*407/,
  )
  await t.rejects(puller(directory, { NODE_EXTRA_CA_CERTS: undefined })('registry.test/app'), /certificate/)
  await t.rejects(puller(directory)('other.test/app'), /altnames/)
})

t.test('simultaneous pulls download a shared layer once, and parse the CAs once', async (t) => {
  const directory = t.testdir()
  latest = await publish('shared')
  let secureClients = 0
  const network: typeof platform.network = {
    ...platform.network,
    httpClient: (options) => {
      if (options.tls) secureClients += 1
      return platform.network.httpClient(options)
    },
  }
  const url = `http://user:p%40ss@${proxyHost}`
  const config = {
    directory,
    architecture: 'amd64',
    certificateAuthority: ca.certificate,
    environment: { HTTPS_PROXY: url, HTTP_PROXY: url },
  }
  // Two kubelets of one machine.
  const stores = [process.pid, process.ppid].map((pid) =>
    openImageStore({ ...platform, network, processes: { ...platform.processes, pid } }, config),
  )
  const { signal } = new AbortController()
  const images = await Promise.all(
    stores.flatMap((store) => ['a', 'b', 'c'].map((name) => store.pull(`registry.test/${name}`, { signal }))),
  )
  const layer = images[0]?.layers[0]?.slice(-16) ?? ''
  t.equal(requests.filter((line) => line.startsWith(`GET cdn.test/sha256:${layer}`)).length, 1)
  t.equal(secureClients, stores.length)
  t.same(platform.files.list(`${directory}/tmp`), [])
})

t.test('a pull goes on for the second pod when the first is deleted', async (t) => {
  const environment = { HTTP_PROXY: `http://user:p%40ss@${proxyHost}` }
  const config = { directory: t.testdir(), architecture: 'amd64', environment }
  const store = openImageStore(platform, { ...config, registryMirrors: { '*': ['http://mirror.test'] } })
  const deleted = new AbortController()
  const first = store.pull('app', { signal: deleted.signal })
  const second = store.pull('app', { signal: new AbortController().signal })
  deleted.abort(new Error('deleted'))
  await t.rejects(first, /deleted/)
  t.same((await second).names, ['docker.io/library/app:latest'])
})

t.test("a pull without a Secret logs in with the node's config.json", async (t) => {
  const directory = t.testdir({
    'config.json': JSON.stringify({ auths: { 'registry.test': { auth: btoa('node:secret') } } }),
  })
  const url = `http://user:p%40ss@${proxyHost}`
  await openImageStore(platform, {
    directory,
    architecture: 'amd64',
    certificateAuthority: ca.certificate,
    environment: { HTTPS_PROXY: url, HTTP_PROXY: url },
    loginFiles: [`${directory}/missing.json`, `${directory}/config.json`],
  }).pull('registry.test/app', { signal: new AbortController().signal })
  t.ok(requests.includes(`GET registry.test/token Basic ${btoa('node:secret')}`))
})

t.test('a registry on localhost may speak TLS, but an HTTPS mirror there is still verified', async (t) => {
  const server = createTlsServer({ cert: certificate, key: privateKey }, serve)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const bound = server.address()
  assert(typeof bound === 'object' && bound !== null, 'the registry has no address')
  const host = `127.0.0.1:${bound.port}`
  const config = {
    directory: t.testdir(),
    architecture: 'amd64',
    registryMirrors: { 'skedia.local': [`https://${host}`] },
  }
  const store = openImageStore(platform, config)
  const { signal } = new AbortController()
  t.same((await store.pull(`${host}/app`, { signal })).names, [`${host}/app:latest`])
  await t.rejects(store.pull('skedia.local/app', { signal }), /certificate/)
})
