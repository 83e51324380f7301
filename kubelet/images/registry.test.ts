import t from 'tap'
import { assert } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { HttpRequest, HttpResponse } from '../../lib/platform/network.ts'
import { SimWorld } from '../../lib/platform/sim/index.ts'
import { ImageError, type RegistryCredentials } from './image-service.ts'
import { blobDigestOf } from './blob.ts'
import { imageMediaTypes } from './manifest.ts'
import { parseReference } from './reference.ts'
import { createRegistry, type FetchedImage, endpointsOf, type ImageRegistry } from './registry.ts'

const { crypto } = createNodePlatform({ component: 'test', logLevel: 'error' })
const bytes = (text: string) => new TextEncoder().encode(text)
const layer = bytes('a layer')
const config = bytes('{"rootfs":{"diff_ids":[]}}')
const descriptor = (mediaType: string, content: Uint8Array) => ({
  mediaType,
  digest: blobDigestOf(crypto, content),
  size: content.length,
})
const manifest = bytes(
  JSON.stringify({
    schemaVersion: 2,
    config: descriptor(imageMediaTypes.ociConfig, config),
    layers: [descriptor(imageMediaTypes.ociLayer, layer)],
  }),
)
const index = bytes(
  JSON.stringify({
    schemaVersion: 2,
    manifests: [
      {
        ...descriptor(imageMediaTypes.ociManifest, bytes('other')),
        platform: { os: 'linux', architecture: 's390x' },
      },
      {
        ...descriptor(imageMediaTypes.ociManifest, manifest),
        platform: { os: 'linux', architecture: 'amd64' },
      },
    ],
  }),
)

type Responder = (path: string, request: HttpRequest) => HttpResponse | undefined

/** A registry at 127.0.0.1:5000 and a client for it, in a simulated network. */
async function registryWith(respond: Responder, mirrors: Readonly<Record<string, readonly string[]>> = {}) {
  const world = new SimWorld(1n)
  const { platform } = world.startProcess({ name: 'one', machine: world.machine('127.0.0.1') })
  const requests: string[] = []
  const content: Readonly<Record<string, Uint8Array>> = {
    '/v2/web/manifests/1': index,
    [`/v2/web/manifests/${blobDigestOf(crypto, manifest)}`]: manifest,
    [`/v2/web/blobs/${blobDigestOf(crypto, config)}`]: config,
    [`/v2/web/blobs/${blobDigestOf(crypto, layer)}`]: layer,
  }
  const listening = platform.network.listenHttp({
    address: { host: '127.0.0.1', port: 5000 },
    tls: undefined,
    handler: {
      request: async (request) => {
        requests.push(request.url)
        const found = content[request.url.replace(/\?ns=.*/, '')]
        return (
          respond(request.url, request) ??
          (found
            ? { status: 200, headers: {}, body: found }
            : { status: 404, headers: {}, body: '{"errors":[{"message":"manifest unknown"}]}' })
        )
      },
    },
  })
  await world.run(10)
  await listening
  platform.files.makeDirectory('/tmp')
  const warnings: unknown[] = []
  const registry = createRegistry({
    ...platform,
    log: {
      warn: (_, fields) => {
        warnings.push(fields)
      },
    },
    crypto,
    architecture: 'amd64',
    mirrors,
    certificateAuthority: undefined,
  })
  const fetch = async (name: string, credentials?: RegistryCredentials): Promise<FetchedImage> => {
    const options: Parameters<ImageRegistry['fetch']>[1] = {
      credentials,
      signal: new AbortController().signal,
      storeLayer: (_, download) => download('/tmp/layer'),
    }
    const image = await world.settle(registry.fetch(parseReference(name), options))
    assert(image !== undefined, 'there is no local copy')
    return image
  }
  const now = () => platform.clock.wallMs()
  return { fetch, requests, warnings, now, saved: () => platform.files.readBytes('/tmp/layer') }
}

const asUsual: Responder = () => undefined

t.test("a multi-platform image resolves to the node's platform", async (t) => {
  const { fetch, saved } = await registryWith(asUsual)
  const image = await fetch('127.0.0.1:5000/web:1')
  t.same(image.config, config)
  t.same(
    image.layers.map((one) => one.digest),
    [blobDigestOf(crypto, layer)],
  )
  t.equal(image.manifestDigest, blobDigestOf(crypto, index))
  t.same(saved(), layer)
})

t.test('a missing tag is reported with the endpoint and a remedy', async (t) => {
  const { fetch } = await registryWith(asUsual)
  await t.rejects(fetch('127.0.0.1:5000/web:9'), {
    name: 'ImageError',
    message: /127\.0\.0\.1:5000: manifests\/9: not found \(HTTP 404, manifest unknown\); check the name/,
  })
})

t.test('a challenge is answered with a token, once', async (t) => {
  const { fetch, requests } = await registryWith((path, request): HttpResponse | undefined => {
    if (path.startsWith('/token')) return { status: 200, headers: {}, body: '{"token":"abc"}' }
    if (request.headers.authorization === 'Bearer abc') return undefined
    const challenge = 'Bearer realm="http://127.0.0.1:5000/token",service="reg",scope="repository:web:pull"'
    return { status: 401, headers: { 'www-authenticate': challenge }, body: '' }
  })
  await fetch('127.0.0.1:5000/web:1')
  t.equal(requests.filter((path) => path.startsWith('/token')).length, 1)
  t.match(
    requests.find((path) => path.startsWith('/token')),
    /scope=repository%3Aweb%3Apull/,
  )
})

/** Challenges with unquoted values and no service. Its token service is busy for `busyCount` requests. */
function busyTokenService(busyCount: number): Responder {
  let asked = 0
  return (path, { headers }): HttpResponse | undefined => {
    if (path.startsWith('/token')) {
      asked += 1
      return { status: asked > busyCount ? 200 : 429, headers: {}, body: '{"token":"abc"}' }
    }
    if (headers.authorization === 'Bearer abc') return undefined
    const challenge = 'Bearer realm="http://127.0.0.1:5000/token",scope=repository:other:pull'
    return { status: 401, headers: { 'www-authenticate': challenge }, body: '' }
  }
}

t.test(
  'a busy token service is asked again, with the parameters of the challenge and no others',
  async (t) => {
    const { fetch, requests } = await registryWith(busyTokenService(2))
    await fetch('127.0.0.1:5000/web:1')
    t.same(
      requests.filter((path) => path.startsWith('/token')),
      Array.from({ length: 3 }, () => '/token?scope=repository%3Aother%3Apull'),
    )
  },
)

t.test('a token service that stays busy is not reported as a refusal', async (t) => {
  const { fetch } = await registryWith(busyTokenService(Number.POSITIVE_INFINITY))
  await t.rejects(fetch('127.0.0.1:5000/web:1'), /the token service .*: too many requests \(HTTP 429\)/)
})

/** Requires a token that expires after `uses` requests. */
function shortLived(uses: number): Responder {
  const left = new Map<string, number>()
  const challenge = 'Bearer realm="http://127.0.0.1:5000/token",service="reg"'
  return (path, { headers }): HttpResponse | undefined => {
    if (path.startsWith('/token')) {
      left.set(`Bearer ${left.size}`, uses)
      return { status: 200, headers: {}, body: `{"token":"${left.size - 1}"}` }
    }
    const known = left.get(headers.authorization ?? '') ?? 0
    if (known === 0) return { status: 401, headers: { 'www-authenticate': challenge }, body: '' }
    left.set(headers.authorization ?? '', known - 1)
    return undefined
  }
}

t.test('a token that expires during the pull is renewed', async (t) => {
  const { fetch, requests } = await registryWith(shortLived(1))
  t.equal((await fetch('127.0.0.1:5000/web:1')).layers.length, 1)
  t.equal(requests.filter((path) => path.startsWith('/token')).length, 4)
})

t.test('retries honor Retry-After', async (t) => {
  const times: number[] = []
  const { fetch, now } = await registryWith((path) => {
    if (!path.endsWith('manifests/1') || times.push(now()) > 2) return undefined
    return { status: 429, headers: { 'retry-after': '7' }, body: '' }
  })
  await fetch('127.0.0.1:5000/web:1')
  t.same(
    times.map((time) => Math.round((time - (times[0] ?? 0)) / 1000)),
    [0, 7, 14],
  )
})

t.test('an interrupted layer download resumes with a range request', async (t) => {
  const ranges: (string | undefined)[] = []
  const { fetch, saved } = await registryWith((path, { headers }): HttpResponse | undefined => {
    if (!path.endsWith(blobDigestOf(crypto, layer))) return undefined
    ranges.push(headers.range)
    const from = Number(/^bytes=(\d+)-$/.exec(headers.range ?? '')?.[1] ?? 0)
    return { status: from > 0 ? 206 : 200, headers: {}, body: layer.subarray(from, from + 3) }
  })
  await fetch('127.0.0.1:5000/web:1')
  t.same(ranges, [undefined, 'bytes=3-', 'bytes=6-'])
  t.same(saved(), layer)
})

t.test('a persistent rate limit is reported as one, not as a timeout', async (t) => {
  const { fetch } = await registryWith(() => ({ status: 429, headers: {}, body: '' }))
  await t.rejects(fetch('127.0.0.1:5000/web:1'), /too many requests \(HTTP 429/)
})

t.test('a document with the wrong digest is rejected', async (t) => {
  const { fetch } = await registryWith((path) =>
    path.endsWith(blobDigestOf(crypto, config)) ? { status: 200, headers: {}, body: bytes('{}') } : undefined,
  )
  await t.rejects(fetch('127.0.0.1:5000/web:1'), /has the digest .* damaged/)
})

t.test('a mirror is tried before the registry', async (t) => {
  const { fetch } = await registryWith(asUsual, { 'example.com': ['http://127.0.0.1:5000/'] })
  t.equal((await fetch('example.com/web:1')).layers.length, 1)
})

t.test('only local registries use plain HTTP, and skedia.local has no endpoint', async (t) => {
  t.same(endpointsOf(parseReference('localhost:5000/a'), { mirrors: {} }), ['http://localhost:5000'])
  t.same(endpointsOf(parseReference('nginx'), { mirrors: { '*': ['https://m/'] } }), [
    'https://m',
    'https://registry-1.docker.io',
  ])
  const gateway = '10.64.0.1'
  t.same(endpointsOf(parseReference('10.64.0.1:5000/a'), { mirrors: {}, hostGateway: gateway }), [
    'https://10.64.0.1:5000',
    'http://10.64.0.1:5000',
  ])
  t.same(endpointsOf(parseReference('127.example/a'), { mirrors: {}, hostGateway: gateway }), [
    'https://127.example',
  ])
  t.same(endpointsOf(parseReference('skedia.local/web'), { mirrors: {} }), [])
  const node = { mirrors: { 'docker.io': ['http://127.0.0.1:5001'] }, hostLoopback: '10.64.127.2' }
  t.same(endpointsOf(parseReference('localhost:5000/a'), node), [
    'http://localhost:5000',
    'http://10.64.127.2:5000',
  ])
  t.same(endpointsOf(parseReference('host.skedia.internal:5000/a'), node), ['http://10.64.127.2:5000'])
  t.equal(endpointsOf(parseReference('nginx'), node)[1], 'http://10.64.127.2:5001')
  const { fetch } = await registryWith(asUsual)
  await t.rejects(
    fetch('skedia.local/other:1'),
    new ImageError(
      'ErrImagePull',
      'the image is not on this node, and skedia.local images cannot be pulled: add it with "skedia image load <archive>"',
    ),
  )
})

t.test(
  'a token request follows a redirect, has a User-Agent and a UTF-8 password, and reads JSON',
  async (t) => {
    const { fetch } = await registryWith((path, { headers }): HttpResponse | undefined => {
      if (path.startsWith('/token')) return { status: 302, headers: { location: '/moved' } }
      if (path === '/moved') {
        t.has(headers, {
          'user-agent': 'skedia',
          authorization: `Basic ${Buffer.from('u:ß€').toString('base64')}`,
        })
        return { status: 200, headers: {}, body: String.raw`{"token":"abc\u003d"}` }
      }
      if (headers.authorization === 'Bearer abc=') return undefined
      return { status: 401, headers: { 'www-authenticate': 'Bearer realm="http://127.0.0.1:5000/token"' } }
    })
    await t.resolves(fetch('127.0.0.1:5000/web:1', { username: 'u', password: 'ß€' }))
  },
)

t.test('a mirror is told which registry is meant', async (t) => {
  const { fetch, requests } = await registryWith(asUsual, { '*': ['http://127.0.0.1:5000'] })
  await fetch('registry.test/web:1')
  t.same(new Set(requests.splice(0).map((url) => url.split('?')[1])), new Set(['ns=registry.test']))
  await fetch('127.0.0.1:5000/web:1')
  t.notMatch(requests.join(), '?')
})

const bearer = 'Bearer realm="http://127.0.0.1:5000/token",service="a, Basic realm=b"'

t.test('of several challenges, Bearer is preferred to Basic, and others are skipped', async (t) => {
  for (const [challenge, expected] of [
    [`${bearer}, Basic realm="Gitea Container Registry"`, 'Bearer abc'],
    [`Basic realm="a \\"b\\", c", ${bearer}`, 'Bearer abc'],
    ['Negotiate, NTLM abc==, basic realm="corp"', `Basic ${btoa('u:p')}`],
  ] as const) {
    const { fetch } = await registryWith((path, { headers }): HttpResponse | undefined => {
      if (path.startsWith('/token?service=a%2C+Basic'))
        return { status: 200, headers: {}, body: '{"token":"abc"}' }
      if (headers.authorization === expected) return undefined
      return { status: 401, headers: { 'www-authenticate': challenge } }
    })
    await t.resolves(fetch('127.0.0.1:5000/web:1', { username: 'u', password: 'p' }), challenge)
  }
  const { fetch } = await registryWith(() => ({ status: 401, headers: { 'www-authenticate': 'Negotiate' } }))
  await t.rejects(fetch('127.0.0.1:5000/web:1'), /offers neither Bearer nor Basic authentication: Negotiate/)
})

t.test('a mirror whose path contains /v2/ is the root of the API', async (t) => {
  const { fetch, requests } = await registryWith(asUsual, { '*': ['http://127.0.0.1:5000/v2/proxy'] })
  await t.rejects(fetch('skedia.local/web:1'))
  t.same(requests, ['/v2/proxy/web/manifests/1?ns=skedia.local'])
})

t.test('a mirror that fails is logged, although the pull succeeds', async (t) => {
  const { fetch, warnings } = await registryWith(asUsual, { '*': ['http://127.0.0.1:5000/wrong'] })
  await fetch('127.0.0.1:5000/web:1')
  t.match(warnings, [{ error: /5000\/wrong: manifests\/1: not found/ }])
})

t.test('a server error is retried, however large its page', async (t) => {
  const statuses = [500, 503]
  const { fetch } = await registryWith(() => {
    const status = statuses.shift()
    return status === undefined ? undefined : { status, headers: {}, body: 'x'.repeat(100_000) }
  })
  await t.resolves(fetch('127.0.0.1:5000/web:1'))
})

t.test('a local registry is tried with TLS after status 400, whatever other errors say', async (t) => {
  const body = '{"errors":[{"message":"the backend returned HTTP 400"}]}'
  for (const status of [400, 403]) {
    const { fetch, requests } = await registryWith(() => ({ status, headers: {}, body }))
    await t.rejects(fetch('127.0.0.1:5000/web:1'), { name: 'ImageError' })
    // The simulated listener also receives the request for https.
    t.equal(requests.length, status === 400 ? 2 : 1)
  }
})
