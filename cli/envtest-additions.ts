/** The controllers and simulated nodes that `skedia envtest` can add to the apiserver's process. */
import { nodes } from '../lib/api/core/node.ts'
import { serviceAccounts } from '../lib/api/core/service-account.ts'
import { type Apiserver, type ApiserverConfig, startApiserver } from '../apiserver/index.ts'
import { type ComponentClient, createApiClient } from '../lib/client/index.ts'
import { startControllerManager } from '../controllers/index.ts'
import { createFakeNodeHost, startKubelet } from '../kubelet/index.ts'
import { type Clock, sleep, withDeadline } from '../lib/platform/clock.ts'
import { formatAddress, type TlsIdentity } from '../lib/platform/network.ts'
import { createCa, issueCertificate } from '../lib/platform/node/certificates.ts'
import type { Component, Platform } from '../lib/platform/platform.ts'
import { startScheduler } from '../scheduler/index.ts'

/**
 * These controllers must not run without kubelets. They would delete the pods on the Nodes that a test
 * creates by hand.
 */
const nodeControllers = ['node-lifecycle', 'taint-eviction', 'pod-garbage-collector']
const loopback = '127.0.0.1'
const pollMs = 10
const startTimeoutMs = 300_000

/**
 * Starts the apiserver with the additional components. envtest does not reveal the key of its CA, so these
 * components get their certificates from a second CA.
 */
export async function startWithAdditions(
  platform: Platform,
  config: ApiserverConfig,
  nodeCount: number,
): Promise<Apiserver> {
  const ca = await createCa({ commonName: 'skedia-envtest' })
  const own = await issueCertificate(ca, {
    commonName: 'skedia-envtest',
    organizations: ['system:masters'],
    ipAddresses: [loopback],
    usages: ['client', 'server'],
  })
  const identity = { ...own, certificateAuthority: ca.certificate }
  const { certificate, privateKey, certificateAuthority } = config.tls
  let areReady = false
  const apiserver = await startApiserver(platform, {
    ...config,
    tls: {
      ...config.tls,
      certificate,
      privateKey,
      certificateAuthority: `${certificateAuthority}\n${ca.certificate}`,
    },
    kubeletClientTls: identity,
    areAdditionsReady: () => areReady,
  })
  const client = createApiClient(platform, {
    servers: apiserver.addresses.slice(0, 1).map((address) => `https://${formatAddress(address)}`),
    // The server is this process, and its certificate need not name the address that it listens on.
    tls: { ...identity, isUnverified: true },
    userAgent: 'skedia-envtest',
  })
  await waitUntil(platform.clock, 'the apiserver', () => apiserver.isReady())
  const additions = await startAdditions(platform, config, { client, identity, nodeCount })
  await waitUntil(platform.clock, 'the controllers and nodes', () => isUsable(client, nodeCount))
  areReady = true
  return {
    ...apiserver,
    close: async () => {
      await Promise.all(additions.map((addition) => addition.close()))
      client.close()
      await apiserver.close()
    },
  }
}

async function startAdditions(
  platform: Platform,
  { features, tls, serviceAccountKey, clusterDomain }: ApiserverConfig,
  { client, identity, nodeCount }: { client: ComponentClient; identity: TlsIdentity; nodeCount: number },
): Promise<readonly Component[]> {
  const common = { identity: 'envtest', client, features }
  const controllers = startControllerManager(platform, {
    ...common,
    controllers: ['*', ...(nodeCount > 0 ? [] : nodeControllers.map((name) => `-${name}-controller`))],
    rootCa: tls.certificate,
    ...('privateKey' in serviceAccountKey && { serviceAccountPrivateKey: serviceAccountKey.privateKey }),
    isOnlyReplica: true,
  })
  const kubelets = Array.from({ length: nodeCount }, (_, index) => {
    const nodeName = `n${index + 1}`
    const podCidr = `10.244.${index + 1}.0/24`
    const rootDir = `/simulated/${nodeName}`
    return startKubelet(
      { ...platform, random: platform.random.fork(nodeName) },
      {
        nodeName,
        client,
        features,
        rootDir,
        address: loopback,
        port: 0,
        podCidr,
        clusterDomain,
        serverTls: identity,
        skipsTokens: true,
      },
      createFakeNodeHost(platform, { podCidr }),
    )
  })
  const schedulers =
    nodeCount > 0 ? [startScheduler(platform, { ...common, leaderElection: { isEnabled: false } })] : []
  return Promise.all([controllers, ...kubelets, ...schedulers])
}

function waitUntil(clock: Clock, what: string, isReady: () => Promise<boolean> | boolean): Promise<void> {
  return withDeadline(
    { clock, timeoutMs: startTimeoutMs, attempted: `waiting for ${what}` },
    async (signal) => {
      while (!(await isReady())) await sleep(clock, pollMs, signal)
    },
  )
}

async function isUsable(client: ComponentClient, nodeCount: number): Promise<boolean> {
  const accounts = await client.resource(serviceAccounts, 'default').list()
  const { items } = await client.resource(nodes).list()
  return accounts.items.length > 0 && items.filter(({ spec }) => !spec.taints?.length).length >= nodeCount
}
