/**
 * An external etcd as the store. Skedia uses and monitors it, but never starts, stops or injects faults into
 * it.
 */
import type { Files } from '../../../lib/platform/files.ts'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { Address, TlsIdentity } from '../../../lib/platform/network.ts'
import type { Platform } from '../../../lib/platform/platform.ts'
import type { MemberStatus, StoreClient } from '../../../store/client/index.ts'
import type { EtcdEngine } from '../../definition/cluster-file.ts'
import {
  openStore,
  readStoreTls,
  type StoreConnectionFlags,
  type StoreServers,
} from '../../../apiserver/startup/store-connection.ts'

/** The status that one endpoint reports. */
export interface EtcdEndpointView {
  /** `127.0.0.1:2379` */
  readonly endpoint: string
  readonly status?: MemberStatus
  readonly error?: string
}

/** The `--etcd-*` flags for an apiserver. */
export function etcdFlags(engine: EtcdEngine): readonly string[] {
  return [
    `--etcd-servers=${engine.servers.join(',')}`,
    ...(engine.caFile === undefined ? [] : [`--etcd-cafile=${engine.caFile}`]),
    ...(engine.certificateFile === undefined ? [] : [`--etcd-certfile=${engine.certificateFile}`]),
    ...(engine.keyFile === undefined ? [] : [`--etcd-keyfile=${engine.keyFile}`]),
  ]
}

/** @throws CliError if a file cannot be read */
export function openEtcdEngine(platform: Platform, engine: EtcdEngine): StoreClient {
  const flags = storeFlagsOf(engine)
  return openStore(platform, flags, readStoreTls(platform.files, flags))
}

/** Returns the options for a gRPC channel to etcd. @throws CliError if a file cannot be read */
export function etcdEndpoints(
  files: Files,
  engine: EtcdEngine,
): { readonly addresses: readonly Address[]; readonly tls: Partial<TlsIdentity> | undefined } {
  const { scheme, addresses } = serversOf(engine)
  const tls = readStoreTls(files, storeFlagsOf(engine))
  return { addresses, tls: { http: undefined, https: tls ?? {}, skedia: tls }[scheme] }
}

function storeFlagsOf(engine: EtcdEngine): StoreConnectionFlags {
  return {
    etcdServers: serversOf(engine),
    ...(engine.caFile === undefined ? {} : { etcdCafile: engine.caFile }),
    ...(engine.certificateFile === undefined ? {} : { etcdCertfile: engine.certificateFile }),
    ...(engine.keyFile === undefined ? {} : { etcdKeyfile: engine.keyFile }),
    etcdPrefix: '/registry',
  }
}

/** `up` validated the URLs: they share one scheme, and each has a port. */
function serversOf({ servers }: EtcdEngine): StoreServers {
  const addresses = servers.map((url) => ({
    host: new URL(url).hostname.replace(/[[\]]/g, ''),
    port: Number(url.slice(url.lastIndexOf(':') + 1)),
  }))
  const scheme = (['skedia', 'https'] as const).find((name) => servers[0]?.startsWith(name)) ?? 'http'
  return { scheme, addresses }
}

/** A summary for `up`. Undefined until a majority responds and has a leader. */
export function etcdReadyText(views: readonly EtcdEndpointView[]): string | undefined {
  const answering = views.map(({ status }) => status).filter(isDefined)
  const leader = answering.find(({ role }) => role === 'leader')
  const known = leader ?? answering.find(({ leaderId }) => leaderId !== undefined)
  if (known === undefined || answering.length * 2 <= views.length) return undefined
  return `etcd ${known.version}, ${answering.length} of ${views.length} members up`
}
