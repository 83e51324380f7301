/** Pulls from Debian's docker-registry on loopback: directly, with TLS and tokens, and through a mirror. */
import { sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import { type ImageStoreConfig, openImageStore } from '../../kubelet/images/index.ts'
import { imageMediaTypes } from '../../kubelet/images/manifest.ts'
import { assert } from '../../lib/platform/assert.ts'
import { createCa, issueCertificate } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { archiveOf, writeImage } from './layer-archive.ts'

const platform = createNodePlatform({ component: 'test', logLevel: 'error' })
const { clock, files, processes } = platform
const ca = await createCa({ commonName: 'registry CA' })
const leaf = await issueCertificate(ca, {
  commonName: 'registry',
  ipAddresses: ['127.0.0.1'],
  usages: ['server'],
})
const dir = t.testdir({ 'ca.pem': ca.certificate, 'tls.crt': leaf.certificate, 'tls.key': leaf.privateKey })

/** Returns the registry's host and port. */
async function startRegistry(
  name: string,
  { tls, ...more }: Readonly<Record<string, object>> = {},
): Promise<string> {
  const storage = { filesystem: { rootdirectory: `${dir}/${'proxy' in more ? name : 'storage'}` } }
  const config = { version: '0.1', storage, http: { addr: '127.0.0.1:0', tls }, ...more }
  files.write(`${dir}/${name}.yml`, JSON.stringify(config))
  const child = await processes.spawn({ command: 'docker-registry', args: ['serve', `${dir}/${name}.yml`] })
  t.teardown(() => {
    child.kill('SIGKILL')
  })
  return new Promise((resolve, reject) => {
    let last = ''
    child.onLine = (line) => {
      last = line
      const address = /listening on ([\d.:]+)/.exec(line)?.[1]
      if (address !== undefined) resolve(address)
    }
    void child.exited.then(() => reject(new Error(`docker-registry exited: ${last}`)))
  })
}

async function push(host: string): Promise<void> {
  const archives = [archiveOf([{ type: 'file', name: 'file', sizeBytes: 3 }])]
  writeImage(`${dir}/layout`, { name: 'app', architecture: 'amd64', archives }, gzipSync)
  const blob = (digest: string) =>
    Buffer.from(files.readBytes(`${dir}/layout/blobs/${digest.replace(':', '/')}`))
  for (const hex of files.list(`${dir}/layout/blobs/sha256`)) {
    const upload = await fetch(`http://${host}/v2/app/blobs/uploads/`, { method: 'POST' })
    const url = `${upload.headers.get('location')}&digest=sha256:${hex}`
    await fetch(url, { method: 'PUT', body: blob(`sha256:${hex}`) })
  }
  const body = blob(JSON.parse(files.readText(`${dir}/layout/index.json`)).manifests[0].digest)
  const headers = { 'content-type': imageMediaTypes.ociManifest }
  const response = await fetch(`http://${host}/v2/app/manifests/1`, { method: 'PUT', headers, body })
  assert(response.ok, `failed to push: ${await response.text()}`)
}

/** Like Docker Hub's, it gives an anonymous client a token that allows nothing. */
const tokenService = createServer(({ headers: { authorization } }, response) => {
  if (authorization !== undefined && authorization !== `Basic ${btoa('u:p')}`) {
    response.writeHead(401).end()
    return
  }
  const access = authorization ? [{ type: 'repository', name: 'app', actions: ['pull'] }] : []
  const signed = [
    { typ: 'JWT', alg: 'ES256', x5c: [leaf.certificate.replace(/-----[^-]+-----|\s/g, '')] },
    { iss: 'test', aud: 'test', exp: Math.floor(clock.wallMs() / 1000) + 600, access },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const signature = sign('sha256', Buffer.from(signed), { key: leaf.privateKey, dsaEncoding: 'ieee-p1363' })
  response.end(JSON.stringify({ token: `${signed}.${signature.toString('base64url')}` }))
})
await once(tokenService.listen(0, '127.0.0.1'), 'listening')
t.teardown(() => tokenService.close().closeAllConnections())
const address = tokenService.address()
assert(typeof address === 'object' && address !== null, 'the token service has no address')

const plain = await startRegistry('plain')
await push(plain)
const realm = `http://127.0.0.1:${address.port}/token`
const secure = await startRegistry('secure', {
  tls: { certificate: `${dir}/tls.crt`, key: `${dir}/tls.key` },
  auth: { token: { realm, service: 'test', issuer: 'test', rootcertbundle: `${dir}/ca.pem` } },
})

/** Pulls into an empty store, and returns the content of the image's file. */
async function pull(
  name: string,
  password?: string,
  config: Partial<ImageStoreConfig> = {},
): Promise<string> {
  files.removeTree(`${dir}/store`)
  const store = openImageStore(platform, { directory: `${dir}/store`, architecture: 'amd64', ...config })
  const credentials = password === undefined ? undefined : { username: 'u', password }
  const image = await store.pull(name, { credentials, signal: new AbortController().signal })
  return files.readText(`${image.layers[0]}/file`)
}

await t.test(
  'a registry with TLS and a token service gives an image only for the right password',
  async (t) => {
    t.equal(await pull(`${secure}/app:1`, 'p'), 'xxx')
    await t.rejects(pull(`${secure}/app:1`, 'wrong'), /pull access denied/)
    await t.rejects(pull(`${secure}/app:1`), /authorization failed/)
    await t.rejects(pull(`${secure}/app:2`, 'p'), /not found/)
  },
)

await t.test('an HTTPS mirror needs a trusted certificate', async (t) => {
  const registryMirrors = { 'skedia.local': [`https://${secure}`] }
  await t.rejects(pull('skedia.local/app:1', 'p', { registryMirrors }), /certificate/)
  t.equal(
    await pull('skedia.local/app:1', 'p', { registryMirrors, certificateAuthority: ca.certificate }),
    'xxx',
  )
})

await t.test('a pull-through cache serves as a mirror, after one that refuses', async (t) => {
  const cache = await startRegistry('cache', { proxy: { remoteurl: `http://${plain}` } })
  const registryMirrors = { 'skedia.local': [`http://${secure}`, `http://${cache}`] }
  t.equal(await pull('skedia.local/app:1', undefined, { registryMirrors }), 'xxx')
})
