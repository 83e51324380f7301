/** The two servers that are compared: Skedia's apiserver in virtual time, and a real kube-apiserver. */
import { tmpdir } from 'node:os'
import {
  type Features,
  type SupportedVersion,
  latestVersion,
  resolveFeatures,
} from '../../lib/api/features.ts'
import { ServerWorld } from '../../apiserver/server.fixture.ts'
import { sleep } from '../../lib/platform/clock.ts'
import type { HttpHandler, Listener } from '../../lib/platform/network.ts'
import { createSelfSigned } from '../../lib/platform/node/certificates.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { findKubeApiserver } from '../e2e/kube-apiserver.ts'
import { hasEtcd } from '../processes/store-tools.ts'
import { UpstreamPlane } from '../processes/upstream-plane.ts'
import type { SendRequest } from './trials.ts'

export interface ServerUnderTest extends AsyncDisposable {
  /** For a watch, the response body is the entire stream as a string. */
  readonly send: SendRequest
  readonly wait: (ms: number) => Promise<void>
  /** Starts an HTTPS server that this server can call, and returns its `clientConfig`. */
  readonly serve: (request: HttpHandler['request']) => Promise<{ url: string; caBundle: string }>
}

/** Both servers also serve the alpha version of the mutating policies, which is the only one in 1.33. */
export function comparedFeaturesOf(version: SupportedVersion, isLenient = false): Features {
  return resolveFeatures({ version, isLenient, gates: { MutatingAdmissionPolicy: true } })
}

/** This admission plugin is off by default. Enabling it changes nothing for an administrator. */
const ownerPlugin = 'OwnerReferencesPermissionEnforcement'

export const runtimeConfig = { 'admissionregistration.k8s.io/v1alpha1': true }

export async function startSkedia(
  features: Features,
  ...disabledPlugins: string[]
): Promise<ServerUnderTest> {
  const world = new ServerWorld(1n)
  await world.start('a1', {
    features,
    runtimeConfig,
    admission: { enabled: [ownerPlugin], disabled: ['ServiceAccount', ...disabledPlugins] },
  })
  return {
    async send(method, path, body, sent = {}) {
      const { status, json, text, headers } = await world.call(method, path, body, { headers: sent })
      const quoted = headers['warning']?.match(/"(?:\\.|[^"\\])*"/g) ?? []
      return {
        status,
        body: path.includes('watch=') ? text : json,
        warnings: quoted.map((one) => String(JSON.parse(one))),
      }
    },
    wait: (ms) => world.world.run(ms),
    serve: async (request) => {
      const address = { host: 'webhook', port: 443 }
      const tls = world.identity('webhook')
      await world.settle(
        world.platformOn('webhook').network.listenHttp({ address, tls, handler: { request } }),
      )
      return { url: 'https://webhook:443', caBundle: btoa(tls.certificateAuthority) }
    },
    [Symbol.asyncDispose]: () => world.close(),
  }
}

const etcdPort = 11_010
export const upstreamEtcdUrl = `http://127.0.0.1:${etcdPort}`

/** @throws if etcd or kube-apiserver is missing */
export async function startUpstreamServer(version: SupportedVersion): Promise<ServerUnderTest> {
  const binary = findKubeApiserver()
  if (!binary || !hasEtcd())
    throw new Error('this needs etcd, and a kube-apiserver on the PATH or in SKEDIA_KUBE_APISERVER')
  const platform = createNodePlatform({ component: 'upstream', logLevel: 'silent' })
  const dir = `${tmpdir()}/skedia-upstream`
  const flags = [
    '--allow-privileged',
    `--enable-admission-plugins=${ownerPlugin}`,
    `--emulated-version=${version}`,
    '--feature-gates=MutatingAdmissionPolicy=true',
    // When 1.36 emulates an earlier release, this plugin waits for a version that is not served.
    ...(version === latestVersion ? [] : ['--disable-admission-plugins=MutatingAdmissionPolicy']),
    '--runtime-config=admissionregistration.k8s.io/v1alpha1=true',
  ]
  const plane = new UpstreamPlane(platform, {
    binary,
    dir,
    ports: [11_020],
    etcdPort,
    members: 1,
    flags,
  })
  const listeners: Listener[] = []
  const close = async () => {
    await plane.close()
    for (const listener of listeners) await listener.close()
  }
  try {
    await plane.start()
  } catch (error) {
    await close()
    throw error
  }
  return {
    // On a few invalid objects kube-apiserver drops the connection, which is reported as status 0.
    send: (...request) =>
      plane.server.request(...request).catch(() => ({ status: 0, body: undefined, warnings: [] })),
    wait: (ms) => sleep(platform.clock, ms),
    serve: async (request) => {
      const host = '127.0.0.1'
      const own = await createSelfSigned({
        commonName: 'webhook',
        dnsNames: [],
        ipAddresses: [host],
        days: 1,
      })
      const tls = { ...own, certificateAuthority: own.certificate }
      const listener = await platform.network.listenHttp({
        address: { host, port: 0 },
        tls,
        handler: { request },
      })
      listeners.push(listener)
      return { url: `https://${host}:${listener.address.port}`, caBundle: btoa(own.certificate) }
    },
    [Symbol.asyncDispose]: close,
  }
}
