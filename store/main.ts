/** `skedia store`: one store member, with etcd's flags. By default it serves on localhost:2379. */

import { CliError } from '../lib/component/cli-error.ts'
import {
  asServerTls,
  type FrameConnection,
  type Listener,
  type Network,
  type TlsIdentity,
  type TlsRules,
} from '../lib/platform/network.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { MemberRemoved, type StoreMember, type StoreMemberConfig, startStoreMember } from './index.ts'
import { liveIdentity } from '../lib/component/live-identity.ts'
import { runComponent, type RunningComponent } from '../lib/component/run-component.ts'
import { ensureSelfSigned } from './startup/auto-tls.ts'
import { defineFlags, type StoreFlags, type StoreUrl } from './startup/flags.ts'
import { ignoredFlagWarnings } from './startup/ignored-flags.ts'
import { type StoreSettings, storeSettingsOf, type TlsSource } from './startup/settings.ts'
import { type ComponentPlatform, parseFlags } from '../lib/component/entry-point.ts'
import { detailOf } from './startup/member-detail.ts'
import { PeerProbes } from './startup/peer-probes.ts'

/** Anyone who can connect can cause a rejection, and must not be able to fill the disk with them. */
const rejectionLogEveryMs = 1_000

export { defineFlags }

/** With `adapt`, a simulation replaces LevelDB, which does its own I/O. */
export async function run(
  platform: ComponentPlatform,
  argv: readonly string[],
  adapt = (config: StoreMemberConfig): StoreMemberConfig => config,
): Promise<void> {
  const command = parseFlags(defineFlags, argv)
  const flags = command.opts<StoreFlags>()
  const { name } = flags
  const settings = storeSettingsOf(flags, platform.cwd)
  const network = everyPeerUrl(platform.network, settings.listenPeers)
  const start = async (platform: ComponentPlatform): Promise<RunningComponent> => {
    for (const warning of [...settings.warnings, ...ignoredFlagWarnings(command, platform.env)])
      platform.log.warn(warning)
    try {
      const member = await startStoreMember(platform, adapt(await configOf(platform, settings)))
      return describe(name, member, new PeerProbes(platform.clock, member.inspect.raft))
    } catch (error) {
      throw error instanceof MemberRemoved ? removedError(name, error) : error
    }
  }
  return runComponent(
    { ...platform, network, trace: traceOf(platform) },
    { name, flags, isMember: true, start },
  )
}

function traceOf({ env, files }: ComponentPlatform): Platform['trace'] {
  const path = env['SKEDIA_RAFT_TRACE']
  return path ? (event) => files.write(path, `${JSON.stringify(event)}\n`, { append: true }) : undefined
}

/** Extends Raft's single listener to every peer URL. */
function everyPeerUrl(network: Network, urls: readonly StoreUrl[]): Network {
  if (urls.length < 2) return network
  return {
    ...network,
    listenFrames: async (options) => {
      const listeners: Listener[] = []
      const close = async () => {
        await Promise.all(listeners.map((listener) => listener.close()))
      }
      const onConnection = (connection: FrameConnection) => options.onConnection(connection)
      try {
        for (const { address } of urls)
          listeners.push(await network.listenFrames({ ...options, address, onConnection }))
      } catch (error) {
        await close()
        throw error
      }
      return { address: options.address, close }
    },
  }
}

async function configOf(platform: Platform, settings: StoreSettings): Promise<StoreMemberConfig> {
  const { config, listenClients, listenMetrics, listenPeers } = settings
  const client = await identityOf(platform, settings, settings.clientTls, {
    side: 'client',
    urls: listenClients,
  })
  const peer = await identityOf(platform, settings, settings.peerTls, { side: 'peer', urls: listenPeers })
  const tls =
    client === undefined
      ? undefined
      : asServerTls(client, settings.requiresClientCertificate ? 'required' : 'ignored')
  const endpoint = ({ isSecure, address }: StoreUrl) => ({ address, tls: isSecure ? tls : undefined })
  const [first, ...others] = listenClients.map(endpoint)
  if (first === undefined) throw new Error('no client URL')
  return {
    ...config,
    listenClient: first.address,
    tls: first.tls,
    alsoListen: others,
    listenMetrics: listenMetrics.map(endpoint),
    peerTls: peer,
    backend: 'level',
  }
}

/** The client-facing or peer TLS identity. @throws FilesError */
async function identityOf(
  platform: Platform,
  settings: StoreSettings,
  source: TlsSource,
  of: { readonly side: 'client' | 'peer'; readonly urls: readonly StoreUrl[] },
): Promise<TlsIdentity | undefined> {
  if (source.kind === 'none') return undefined
  const rules = { ...source.rules, onRejected: rejectionLogger(platform, of.side) }
  if (source.kind === 'files') return liveIdentity(platform, source, rules)
  const { files, clock } = platform
  const hosts = [...new Set(['localhost', ...of.urls.map(({ address }) => address.host)])]
  const directory = `${settings.config.dataDir}/.auto-tls`
  const paths = await ensureSelfSigned(files, { directory, side: of.side, hosts, nowMs: clock.wallMs() })
  platform.log.warn(
    `the ${of.side} certificate is self-signed: connections are encrypted but not authenticated`,
    { ...paths },
  )
  return {
    certificateAuthority: files.readText(paths.certificate),
    certificate: files.readText(paths.certificate),
    privateKey: files.readText(paths.key),
    isUnverified: true,
    rules,
  }
}

function rejectionLogger({ clock, log }: Platform, side: string): NonNullable<TlsRules['onRejected']> {
  let loggedMs = Number.NEGATIVE_INFINITY
  return (error, remoteHost) => {
    if (clock.monotonicMs() - loggedMs < rejectionLogEveryMs) return
    loggedMs = clock.monotonicMs()
    log.warn(`rejected connection on ${side} endpoint`, { error, remoteHost })
  }
}

function removedError(name: string, error: MemberRemoved): CliError {
  const { message: found } = error
  return new CliError({
    code: 'E_MEMBER_REMOVED',
    message: `${name} has stopped`,
    found,
    fixes: [],
    cause: error,
  })
}

function describe(name: string, member: StoreMember, probes: PeerProbes) {
  return {
    close: () => member.close(),
    ended: member.removed.then((error) => removedError(name, error)),
    isLeading: () => member.status().role === 'leader',
    stall: () => member.stall(),
    detail: () => detailOf(member, probes),
  }
}
