/** Starts the components above the store in a simulation. Each runs on a host with the same name. */
import type { Features } from '../../../lib/api/features.ts'
import { type Apiserver, type ApiserverConfig, startApiserver } from '../../../apiserver/index.ts'
import {
  type ComponentClient,
  createAccountClients,
  createApiClient,
  type PooledApiClient,
} from '../../../lib/client/index.ts'
import { type ControllerManagerConfig, startControllerManager } from '../../../controllers/index.ts'
import { createFakeNodeHost, type NodeHost, startKubelet } from '../../../kubelet/index.ts'
import type { Address, TlsIdentity } from '../../../lib/platform/network.ts'
import type { Component, Platform } from '../../../lib/platform/platform.ts'
import { simIdentity, simTokenKey } from '../../../lib/platform/sim/index.ts'
import { startScheduler } from '../../../scheduler/index.ts'

/** A process, and the names of the apiservers that it may use. */
export interface Placement {
  readonly platform: Platform
  readonly name: string
  readonly apiservers: readonly string[]
  /** The apiserver on the process's own machine, which the process prefers. */
  readonly localApiserver?: string | undefined
  readonly features?: Features
  /** See `ApiClientConfig`. By default, controller-managers, schedulers and kubelets are eager. */
  readonly isEager?: boolean
  /** Default: short Leases. */
  readonly leaderElection?: ControllerManagerConfig['leaderElection']
  /**
   * The address at which a kubelet asks its node's proxy whether a pod's NetworkPolicies are in force.
   * Without the address, pods start without waiting.
   */
  readonly networkPolicyAddress?: Address | undefined
  /** Wraps or replaces each API client. `account` is set for the client of a controller. */
  readonly wrap?: (client: ComponentClient, account?: string) => ComponentClient
}

/** Short Leases, so that leadership changes within a run of a few seconds. */
const shortLeases = { leaseDurationMs: 3000, renewDeadlineMs: 2000, retryPeriodMs: 500, takesOverEarly: true }
const clusterCa = 'cluster-ca'
const apiPort = 6443

export const adminIdentity: TlsIdentity = simIdentity(clusterCa, 'kubernetes-admin', ['system:masters'])

export function userIdentity(name: string): TlsIdentity {
  return simIdentity(clusterCa, name)
}

export function apiserverUrl(name: string): string {
  return `https://${name}:${apiPort}`
}

export function simApiClient(
  placement: Omit<Placement, 'name'>,
  tls: TlsIdentity,
  userAgent: string,
): ComponentClient {
  const client = connect(placement, tls, userAgent)
  return placement.wrap?.(client) ?? client
}

function connect(
  { platform, apiservers, localApiserver, isEager }: Omit<Placement, 'name'>,
  tls: TlsIdentity,
  userAgent: string,
): PooledApiClient {
  const servers = apiservers.map(apiserverUrl)
  const localServer = localApiserver && apiserverUrl(localApiserver)
  return createApiClient(platform, { servers, localServer, tls, userAgent, isEager })
}

/** `keyName` is the secret that signs ServiceAccount tokens. */
export function startSimApiserver(
  platform: Platform,
  config: Pick<ApiserverConfig, 'name' | 'store'> & Partial<ApiserverConfig>,
  keyName = 'service accounts',
): Promise<Apiserver> {
  const { name } = config
  const key = simTokenKey(keyName)
  return startApiserver(platform, {
    bindAddresses: [{ host: name, port: apiPort }],
    // Endpoints must be IP addresses. No simulated client uses the `kubernetes` Service.
    advertiseAddress: { host: `10.0.0.${name.slice(1)}`, port: apiPort },
    tls: simIdentity(clusterCa, `apiserver ${name}`),
    serviceAccountKey: { privateKey: key.privateKey, publicKeys: [key.publicKey] },
    serviceAccountIssuer: 'https://kubernetes.default.svc.cluster.local',
    kubeletClientTls: simIdentity(clusterCa, 'kube-apiserver-kubelet-client', ['system:masters']),
    serviceCidr: '10.96.0.0/16',
    clusterDomain: 'cluster.local',
    ...config,
  })
}

export function startSimControllers(
  placement: Placement,
  config: Partial<ControllerManagerConfig>,
): ReturnType<typeof startControllerManager> {
  const { platform, name: identity, apiservers, wrap = (each) => each } = placement
  const userAgent = 'kube-controller-manager'
  const root = connect(
    { isEager: true, ...placement },
    simIdentity(clusterCa, `system:${userAgent}`),
    userAgent,
  )
  const client = wrap(root)
  const accounts = createAccountClients(platform, {
    root: client,
    pool: root.pool,
    namespace: 'kube-system',
    servers: apiservers.map(apiserverUrl),
    certificateAuthority: clusterCa,
    userAgent,
  })
  const clientOf = (account: string): ComponentClient => wrap(accounts.for(account), account)
  return startControllerManager(platform, {
    identity,
    features: placement.features,
    client,
    clientOf,
    rootCa: clusterCa,
    leaderElection: placement.leaderElection ?? shortLeases,
    ...config,
  })
}

export function startSimScheduler(placement: Placement): ReturnType<typeof startScheduler> {
  const client = simApiClient(
    { isEager: true, ...placement },
    simIdentity(clusterCa, 'system:kube-scheduler'),
    'kube-scheduler',
  )
  return startScheduler(placement.platform, {
    identity: placement.name,
    features: placement.features,
    client,
    leaderElection: placement.leaderElection ?? shortLeases,
  })
}

/** Containers survive a kubelet restart, so pass a platform that outlives the kubelet's. */
export function createSimNodeHost(hardware: Platform, nodeName: string): NodeHost {
  return createFakeNodeHost(hardware, { podCidr: simulatedPodCidrOf(nodeName) })
}

/** Without a `port` the kubelet serves nothing: no logs, no stats and no volume provisioning. */
export function startSimKubelet(placement: Placement, host: NodeHost, port?: number): Promise<Component> {
  const { platform, name: nodeName } = placement
  const identity = simIdentity(clusterCa, `system:node:${nodeName}`, ['system:nodes'])
  const config = {
    nodeName,
    features: placement.features,
    client: simApiClient({ isEager: true, ...placement }, identity, 'kubelet'),
    rootDir: '/var/lib/kubelet',
    address: `10.0.1.${nodeName.slice(1)}`,
    port,
    podCidr: simulatedPodCidrOf(nodeName),
    clusterDomain: 'cluster.local',
    serverTls: identity,
    nodeLabels: {},
    networkPolicyAddress: placement.networkPolicyAddress,
  }
  return startKubelet(platform, config, host)
}

export function simulatedPodCidrOf(nodeName: string): string {
  return `10.244.${nodeName.slice(1)}.0/24`
}
