/**
 * The processes that a simulated supervisor starts, configured by their real command lines. Store members are
 * real. An apiserver is only a store client that writes continuously, and other components only report
 * health.
 */
import { listenHealth } from '../../../component/health-server.ts'
import type { Problem } from '../../../component/problem.ts'
import { readIdentity } from '../../../cluster/pki/identities.ts'
import { liveIdentity } from '../../../component/live-identity.ts'
import { detailOf } from '../../../cluster/supervisor/observation.ts'
import { defined } from '../../../platform/assert.ts'
import { sleep } from '../../../platform/clock.ts'
import {
  type Address,
  asServerTls,
  type HttpRequest,
  type HttpResponse,
  type TlsIdentity,
} from '../../../platform/network.ts'
import { createStoreClient } from '../../../store/client/index.ts'
import { type StoreMemberConfig, startStoreMember } from '../../../store/index.ts'
import type { HostProcess } from './host.ts'
import type { Ledger } from './ledger.ts'

export interface Running {
  isReady(): boolean
  isLeading?(): boolean
  detail?(): unknown
  problems?(): readonly Problem[]
  close?(): Promise<void>
}

export type Flag = (name: string) => string
/** By the kind of process. One that is not listed only reports that it is ready. */
export type Starters = Readonly<Record<string, (process: HostProcess, flag: Flag) => Promise<Running>>>

const writeEveryMs = 400

export function standIns(ledger: Ledger): Starters {
  const leader = async (): Promise<Running> => ({ isReady: () => true, isLeading: () => true })
  return {
    store: (process, flag) => runMember(process, flag),
    apiserver: (process, flag) => runApiserver(process, flag, ledger),
    'controller-manager': leader,
    scheduler: leader,
  }
}

export async function runComponent(
  process: HostProcess,
  [kind = '', ...args]: readonly string[],
  starters: Starters,
): Promise<void> {
  const flag: Flag = (name) => args.find((arg) => arg.startsWith(`--${name}=`))?.slice(name.length + 3) ?? ''
  let running: Running = { isReady: () => false }
  await listenHealth(
    process.platform,
    addressOf(flag('healthz-bind-address').replace('0.0.0.0', nodeAddressOf(process))),
    {
      name: process.name,
      isReady: () => running.isReady(),
      isLeading: () => running.isLeading?.(),
      problems: () => running.problems?.(),
      detail: () => running.detail?.(),
      actions: new Map(),
      actionToken: undefined,
    },
  )
  running = (await starters[kind]?.(process, flag)) ?? { isReady: () => true }
  process.onTerminate = () => void Promise.allSettled([running.close?.()]).then(() => process.end(0))
}

export async function runMember(
  { name, platform, end }: HostProcess,
  flag: Flag,
  config: Partial<StoreMemberConfig> = {},
): Promise<Running> {
  const identity = (prefix: string): TlsIdentity =>
    liveIdentity(platform, {
      ca: flag(`${prefix}trusted-ca-file`),
      certificate: flag(`${prefix}cert-file`),
      key: flag(`${prefix}key-file`),
    })
  const member = await startStoreMember(platform, {
    name,
    dataDir: flag('data-dir'),
    backend: platform.backendAt(flag('data-dir')),
    initialCluster: flag('initial-cluster')
      .split(',')
      .map((pair) => ({ name: pair.split('=')[0] ?? '', address: addressOf(pair) })),
    initialClusterToken: flag('initial-cluster-token'),
    initialClusterState: flag('initial-cluster-state') === 'existing' ? 'existing' : 'new',
    listenPeer: addressOf(flag('listen-peer-urls')),
    listenClient: addressOf(flag('listen-client-urls')),
    tls: asServerTls(identity(''), 'required'),
    peerTls: identity('peer-'),
    raftTuning: { walSegmentBytes: 64 * 1024 },
    ...config,
  })
  void member.removed.then(() => end(1))
  return { isReady: () => true, detail: () => detailOf(member), close: () => member.close() }
}

async function runApiserver({ platform }: HostProcess, flag: Flag, ledger: Ledger): Promise<Running> {
  const { files, clock, network } = platform
  const store = createStoreClient(platform, {
    endpoints: flag('etcd-servers').split(',').map(addressOf),
    tls: readIdentity(files, {
      ca: flag('etcd-cafile'),
      certificate: flag('etcd-certfile'),
      key: flag('etcd-keyfile'),
    }),
  })
  let isReady = false
  const tls = readIdentity(files, {
    ca: flag('client-ca-file'),
    certificate: flag('tls-cert-file'),
    key: flag('tls-private-key-file'),
  })
  const handler = { request: async (request: HttpRequest) => respond(request, isReady) }
  for (const host of flag('bind-address').split(','))
    await network.listenHttp({ address: { host, port: Number(flag('secure-port')) }, tls, handler })
  void (async () => {
    for (;;) {
      isReady = await ledger.write(store)
      await sleep(clock, writeEveryMs)
    }
  })()
  return { isReady: () => isReady }
}

/** Every node is Ready, has no pods, and can be changed or deleted. */
function respond({ url }: HttpRequest, isReady: boolean): HttpResponse {
  const conditions = [{ type: 'Ready', status: 'True' }]
  const nodes = Array.from({ length: 12 }, (_, at) => ({
    metadata: { name: `n${at + 1}` },
    status: { conditions },
  }))
  const body = { metadata: {}, items: url.split('?')[0] === '/api/v1/nodes' ? nodes : [] }
  return {
    status: isReady ? 200 : 503,
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
}

/** What "all addresses" means in the network namespace of a node. */
function nodeAddressOf({ name }: HostProcess): string {
  return `10.64.0.${10 + Number(name.slice(1))}`
}

export function addressOf(text: string): Address {
  const [, host, port] = defined(/([\d.]+):(\d+)$/.exec(text), `an address in ${text}`)
  return { host: host ?? '', port: Number(port) }
}
