/**
 * The real components on a simulated machine, configured by the command lines that the real supervisor gives
 * them. Only the proxy and the front are stand-ins.
 */
import { startApiserver } from '../../../apiserver/index.ts'
import { createAccountClients, createApiClient, type PooledApiClient } from '../../../client/index.ts'
import { readIdentity } from '../../../cluster/pki/identities.ts'
import { entriesOf } from '../../../cluster/pki/rotation-file.ts'
import type { ChangeObserver } from '../../../cluster/simulated/changes.ts'
import { startControllerManager } from '../../../controllers/index.ts'
import { createLinuxNodeHost, startKubelet } from '../../../kubelet/index.ts'
import type { TlsIdentity } from '../../../platform/network.ts'
import { startScheduler } from '../../../scheduler/index.ts'
import { createStoreClient } from '../../../store/client/index.ts'
import {
  addressOf,
  type Flag,
  type Running,
  runMember,
  type Starters,
} from '../../sim/operations/components.ts'
import type { HostProcess } from '../../sim/operations/host.ts'
import type { SimKernel } from './kernel.ts'

/** A short log, which reaches its full size within a run. */
const raftTuning = { walSegmentBytes: 64 * 1024, snapshotEntries: 400, catchUpEntries: 200 }

export function realComponents(
  kernel: SimKernel,
  quotaBackendBytes: number,
  changes: ChangeObserver,
): Starters {
  return {
    store: (process, flag) => runMember(process, flag, { quotaBackendBytes, raftTuning }),
    apiserver: (process, flag) => runApiserver(process, flag, changes),
    'controller-manager': runControllerManager,
    scheduler: runScheduler,
    kubelet: (process, flag) => runKubelet(process, flag, kernel),
  }
}

function identityOf(
  { platform }: HostProcess,
  flag: Flag,
  names: readonly [string, string, string],
): TlsIdentity {
  return readIdentity(platform.files, {
    ca: flag(names[0]),
    certificate: flag(names[1]),
    key: flag(names[2]),
  })
}

/** The certificate of a kubeconfig in `pki/` has the same name. */
function clientOf({ platform, name }: HostProcess, flag: Flag): PooledApiClient {
  const stem = flag('kubeconfig').replace(/\.kubeconfig$/, '')
  const paths = { ca: stem.replace(/[^/]*$/, 'ca.crt'), certificate: `${stem}.crt`, key: `${stem}.key` }
  const tls = readIdentity(platform.files, paths)
  return createApiClient(platform, {
    servers: flag('master').split(','),
    tls,
    userAgent: name,
    isEager: true,
  })
}

async function runApiserver(process: HostProcess, flag: Flag, changes: ChangeObserver): Promise<Running> {
  const { platform, name } = process
  const { files } = platform
  const port = Number(flag('secure-port'))
  const tls = identityOf(process, flag, ['client-ca-file', 'tls-cert-file', 'tls-private-key-file'])
  const store = createStoreClient(platform, {
    endpoints: flag('etcd-servers').split(',').map(addressOf),
    tls: identityOf(process, flag, ['etcd-cafile', 'etcd-certfile', 'etcd-keyfile']),
  })
  changes.observe(store)
  const apiserver = await startApiserver(platform, {
    ...{ name, store, tls, clusterDomain: 'cluster.local' },
    bindAddresses: flag('bind-address')
      .split(',')
      .map((host) => ({ host, port })),
    advertiseAddress: { host: flag('advertise-address'), port },
    serviceAccountKey: {
      privateKey: files.readText(flag('service-account-signing-key-file')),
      publicKeys: entriesOf(files.readText(flag('service-account-key-file'))),
    },
    serviceAccountIssuer: flag('service-account-issuer'),
    kubeletClientTls: identityOf(process, flag, [
      'kubelet-certificate-authority',
      'kubelet-client-certificate',
      'kubelet-client-key',
    ]),
    serviceCidr: flag('service-cluster-ip-range'),
  })
  return {
    isReady: () => apiserver.isReady() && apiserver.stall() === undefined,
    close: () => apiserver.close().then(() => store.close()),
  }
}

async function runControllerManager(process: HostProcess, flag: Flag): Promise<Running> {
  const { platform, name: identity } = process
  const client = clientOf(process, flag)
  const rootCa = platform.files.readText(flag('root-ca-file'))
  const accounts = createAccountClients(platform, {
    ...{ root: client, pool: client.pool, namespace: 'kube-system', userAgent: identity },
    servers: flag('master').split(','),
    certificateAuthority: rootCa,
  })
  const manager = await startControllerManager(platform, {
    identity,
    client,
    rootCa,
    clientOf: (account) => accounts.for(account),
  })
  return leaderOf(client, manager)
}

async function runScheduler(process: HostProcess, flag: Flag): Promise<Running> {
  const client = clientOf(process, flag)
  return leaderOf(client, await startScheduler(process.platform, { identity: process.name, client }))
}

function leaderOf(
  client: PooledApiClient,
  leader: { isLeading(): boolean; stall(): string | undefined; close(): Promise<void> },
): Running {
  return {
    isReady: () => (client.pool.outage ?? leader.stall()) === undefined,
    isLeading: () => leader.isLeading(),
    close: () => leader.close(),
  }
}

async function runKubelet(process: HostProcess, flag: Flag, kernel: SimKernel): Promise<Running> {
  const { platform } = process
  const [rootDir, podCidr, client] = [flag('root-dir'), flag('pod-cidr'), clientOf(process, flag)]
  const options = { rootDir, podCidr, imagesDir: flag('image-dir'), cgroupRoot: flag('cgroup-root') }
  const host = await createLinuxNodeHost(platform, options, kernel.linuxFor(process))
  const config = {
    ...{ client, rootDir, podCidr, nodeName: flag('hostname-override'), address: flag('node-ip') },
    port: Number(flag('port')),
    clusterDns: [flag('cluster-dns')],
    evictionHard: flag('eviction-hard'),
    serverTls: identityOf(process, flag, ['client-ca-file', 'tls-cert-file', 'tls-private-key-file']),
  }
  const kubelet = await startKubelet(platform, config, host)
  return {
    isReady: () => client.pool.outage === undefined,
    problems: () => kubelet.problems(),
    detail: () => ({ hasStaleVolumes: kubelet.hasStaleVolumes() }),
    close: () => kubelet.close().then(() => host.runtime.close()),
  }
}
