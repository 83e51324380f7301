/**
 * Validates the flags of `skedia store` and applies defaults, without I/O. It rejects what etcd rejects, with
 * the same messages, and also cases in which etcd would advertise an unreachable address.
 */
import { type Address, formatAddress, type TlsRules } from '../../lib/platform/network.ts'
import { requestBytesLargest, type StoreMemberConfig } from '../index.ts'
import type { StoreFlags, StoreUrl } from './flags.ts'
import { refuse } from './refusal.ts'
import { clientChecksOf, peerChecksOf, protocolFlagsOf, protocolRulesOf } from './tls-rules.ts'
import { parseDuration } from '../../lib/platform/encoding/duration.ts'

/** The source of the client-facing or peer certificates. */
export type TlsSource =
  | { readonly kind: 'none' }
  | { readonly kind: 'auto'; readonly rules: TlsRules }
  | {
      readonly kind: 'files'
      readonly certificate: string
      readonly key: string
      /** Defaults to the system's CAs. */
      readonly ca: string | undefined
      /** Path of the CRL. */
      readonly revocations: string | undefined
      readonly rules: TlsRules
    }

export interface StoreSettings {
  readonly config: Omit<StoreMemberConfig, 'tls' | 'peerTls' | 'listenClient' | 'backend'>
  /** At least one. */
  readonly listenClients: readonly StoreUrl[]
  readonly listenMetrics: readonly StoreUrl[]
  /** At least one; the first is `config.listenPeer`. */
  readonly listenPeers: readonly StoreUrl[]
  readonly clientTls: TlsSource
  readonly requiresClientCertificate: boolean
  readonly peerTls: TlsSource
  /** Warnings about ignored flags. */
  readonly warnings: readonly string[]
}

const electionTimeoutMaxMs = 50_000
/** etcd's `minWatchProgressInterval`. */
const progressMinMs = 100
const defaultHeartbeatMs = 50
const defaultElectionMs = 260

function localUrl(port: number): StoreUrl {
  return { isSecure: false, address: { host: 'localhost', port } }
}

function formatUrl({ isSecure, address }: StoreUrl): string {
  return `${isSecure ? 'https' : 'http'}://${formatAddress(address)}`
}

const isIp = (host: string): boolean => host.includes(':') || /^\d+(\.\d+){3}$/.test(host)
const isUnspecified = ({ address }: StoreUrl): boolean => ['0.0.0.0', '::', ''].includes(address.host)

/** Maps `localhost` to 127.0.0.1 and rejects other hostnames (etcd `checkBindURLs`). */
function bindUrlOf(url: StoreUrl): StoreUrl {
  const { host, port } = url.address
  if (host === 'localhost') return { ...url, address: { host: '127.0.0.1', port } }
  if (!isIp(host)) throw refuse(`expected IP in URL for binding (${formatUrl(url)})`)
  return url
}

/** A relative `--data-dir` is resolved against `cwd`. @throws CliError E_USAGE */
export function storeSettingsOf(flags: StoreFlags, cwd: string): StoreSettings {
  const listenClients = [
    ...(flags.listenClientUrls ?? [localUrl(2379)]),
    ...(flags.listenClientHttpUrls ?? []),
  ].map(bindUrlOf)
  const listenPeers = (flags.listenPeerUrls ?? [localUrl(2380)]).map(bindUrlOf)
  const listenMetrics = (flags.listenMetricsUrls ?? []).map(bindUrlOf)
  if (listenClients.length === 0) throw refuse('--listen-client-urls is empty')
  const [listenPeer] = listenPeers
  if (listenPeer === undefined) throw refuse('--listen-peer-urls is empty')
  const peerUrls = advertisedPeers(flags)
  const cluster = clusterOf(flags, peerUrls)
  const clientUrls = advertisedClients(flags)
  const warnings: string[] = []
  const dataDir = flags.dataDir ?? `${flags.name}.skedia`
  const clients = clientTlsOf(flags, [...listenClients, ...listenMetrics], warnings)
  const peerTls = peerTlsOf(flags, [...cluster.map(({ url }) => url), ...listenPeers], warnings)
  const ofProtocol = protocolFlagsOf(flags)
  if (ofProtocol.length > 0 && clients.clientTls.kind === 'none' && peerTls.kind === 'none')
    warnings.push(`no URL is https: ${ofProtocol.join()} ignored`)
  return {
    listenClients,
    listenPeers,
    listenMetrics,
    ...clients,
    peerTls,
    warnings,
    config: {
      name: flags.name,
      dataDir: dataDir.startsWith('/') ? dataDir : `${cwd}/${dataDir}`,
      initialCluster: firstOfEach(cluster),
      initialClusterToken: flags.initialClusterToken,
      initialClusterState: flags.initialClusterState,
      listenPeer: listenPeer.address,
      ...(clientUrls[0] ? { advertiseClient: clientUrls[0].address } : {}),
      advertiseClientUrls: clientUrls.map(formatUrl),
      advertisePeerUrls: peerUrls.map(formatUrl),
      ...limitsOf(flags),
      raftTuning: tuningOf(flags),
    },
  }
}

function limitsOf(flags: StoreFlags): Partial<StoreMemberConfig> {
  const { quotaBackendBytes, maxTxnOps, maxRequestBytes } = flags
  const { authTokenTtl, bcryptCost, maxLearners = flags.experimentalMaxLearners } = flags
  const autoCompaction = autoCompactionOf(flags)
  const progress = flags.watchProgressNotifyInterval ?? flags.experimentalWatchProgressNotifyInterval
  const progressMs = durationMs('--watch-progress-notify-interval', progress ?? '0s')
  if (maxRequestBytes !== undefined && maxRequestBytes > requestBytesLargest)
    throw refuse(`--max-request-bytes ${maxRequestBytes}: must be at most ${requestBytesLargest}`)
  return {
    authToken: flags.authToken,
    ...(authTokenTtl === undefined ? {} : { authTokenTtlMs: authTokenTtl * 1000 }),
    ...(bcryptCost === undefined ? {} : { bcryptCost }),
    ...(maxLearners === undefined ? {} : { maxLearners }),
    strictReconfigCheck: flags.strictReconfigCheck ?? true,
    forceNewCluster: flags.forceNewCluster ?? false,
    ...(quotaBackendBytes === undefined ? {} : { quotaBackendBytes }),
    ...(maxTxnOps === undefined ? {} : { maxTxnOps }),
    ...(maxRequestBytes === undefined ? {} : { maxRequestBytes }),
    ...(autoCompaction === undefined ? {} : { autoCompaction }),
    ...(progressMs === 0 ? {} : { progressEveryMs: Math.max(progressMs, progressMinMs) }),
  }
}

function advertisedPeers(flags: StoreFlags): readonly StoreUrl[] {
  if (flags.initialAdvertisePeerUrls !== undefined) return flags.initialAdvertisePeerUrls
  const own = flags.initialCluster?.filter(({ name }) => name === flags.name) ?? []
  if (own.length > 0) return own.map(({ url }) => url)
  const listened = flags.listenPeerUrls ?? [localUrl(2380)]
  const reachable = listened.filter((url) => !isUnspecified(url))
  if (reachable.length > 0) return reachable
  throw refuse('--initial-advertise-peer-urls is required when --listen-peer-urls is a wildcard address')
}

function advertisedClients(flags: StoreFlags): readonly StoreUrl[] {
  const urls = flags.advertiseClientUrls ?? flags.listenClientUrls ?? [localUrl(2379)]
  if (flags.advertiseClientUrls === undefined && urls.some(isUnspecified))
    throw refuse('--advertise-client-urls is required when --listen-client-urls is set explicitly')
  return urls
}

type Cluster = NonNullable<StoreFlags['initialCluster']>

/**
 * Returns the initial cluster, after checking it against this member's own name and peer URLs (etcd
 * `advertiseMatchesCluster`).
 */
function clusterOf(flags: StoreFlags, peerUrls: readonly StoreUrl[]): Cluster {
  const cluster = flags.initialCluster ?? peerUrls.map((url) => ({ name: flags.name, url }))
  const own = cluster.filter(({ name }) => name === flags.name).map(({ url }) => formatUrl(url))
  if (own.length === 0)
    throw refuse(`couldn't find local name "${flags.name}" in the initial cluster configuration`)
  const advertised = peerUrls.map(formatUrl)
  const list = `${flags.name}=${advertised.join(`,${flags.name}=`)}`
  const unlisted = advertised.find((url) => !own.includes(url))
  if (unlisted !== undefined)
    throw refuse(
      `--initial-advertise-peer-urls has ${unlisted} but missing from --initial-cluster=${own.join()}`,
    )
  const unadvertised = own.find((url) => !advertised.includes(url))
  if (unadvertised !== undefined)
    throw refuse(
      `--initial-cluster has ${unadvertised} but missing from --initial-advertise-peer-urls=${list}`,
    )
  const urls = cluster.map(({ url }) => formatUrl(url))
  const twice = urls.find((url, index) => urls.indexOf(url) !== index)
  if (twice !== undefined) throw refuse(`--initial-cluster names ${twice} twice`)
  if (new Set(cluster.map(({ url }) => url.isSecure)).size > 1)
    throw refuse('--initial-cluster mixes http and https: all peers must use the same scheme')
  return cluster
}

/** Only the first peer URL of a member is dialled. */
function firstOfEach(cluster: Cluster): readonly { readonly name: string; readonly address: Address }[] {
  const members = new Map<string, Address>()
  for (const { name, url } of cluster) if (!members.has(name)) members.set(name, url.address)
  return [...members].map(([name, address]) => ({ name, address }))
}

function clientTlsOf(
  flags: StoreFlags,
  urls: readonly StoreUrl[],
  warnings: string[],
): Pick<StoreSettings, 'clientTls' | 'requiresClientCertificate'> {
  const { certFile, keyFile, trustedCaFile } = flags
  const secure = urls.find(({ isSecure }) => isSecure)
  const requiresClientCertificate = trustedCaFile !== undefined || flags.clientCertAuth === true
  const checks = clientChecksOf(flags)
  if (secure === undefined) {
    if (certFile !== undefined || keyFile !== undefined)
      warnings.push('the client URLs are http: --cert-file and --key-file are ignored')
    if (requiresClientCertificate)
      warnings.push('the client URLs are http: clients are not asked for certificates')
    if (checks.given.length > 0) warnings.push(`the client URLs are http: ${checks.given.join()} ignored`)
    return { clientTls: { kind: 'none' }, requiresClientCertificate: false }
  }
  const hasFiles = certFile !== undefined && keyFile !== undefined
  if (checks.given.length > 0 && !(hasFiles && requiresClientCertificate))
    throw refuse(
      `${checks.given.join()}: clients are asked for certificates only with --cert-file, --key-file and --trusted-ca-file`,
    )
  const protocol = protocolRulesOf(flags)
  if (hasFiles) {
    const clientTls = {
      kind: 'files' as const,
      certificate: certFile,
      key: keyFile,
      ca: trustedCaFile,
      revocations: checks.revocations,
      rules: { ...protocol, ...checks.names },
    }
    return { clientTls, requiresClientCertificate }
  }
  if (flags.autoTls === true)
    return { clientTls: { kind: 'auto', rules: protocol }, requiresClientCertificate: false }
  if (flags.listenMetricsUrls?.some(({ isSecure }) => isSecure))
    throw refuse('client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url')
  throw refuse(
    `TLS key/cert (--cert-file, --key-file) must be provided for client url ${formatUrl(secure)} with HTTPS scheme`,
  )
}

function peerTlsOf(flags: StoreFlags, urls: readonly StoreUrl[], warnings: string[]): TlsSource {
  const { peerCertFile, peerKeyFile, peerTrustedCaFile } = flags
  const secure = urls.find(({ isSecure }) => isSecure)
  const checks = peerChecksOf(flags)
  if (secure === undefined) {
    if (checks.given.length > 0) warnings.push(`the peer URLs are http: ${checks.given.join()} ignored`)
    if (peerCertFile !== undefined || peerKeyFile !== undefined)
      warnings.push('the peer URLs are http: --peer-cert-file and --peer-key-file are ignored')
    return { kind: 'none' }
  }
  const plain = urls.find(({ isSecure }) => !isSecure)
  if (plain !== undefined)
    throw refuse(`the peer URLs ${formatUrl(secure)} and ${formatUrl(plain)} are not both https`)
  if (peerCertFile !== undefined && peerKeyFile !== undefined) {
    if (peerTrustedCaFile === undefined)
      throw refuse(
        '--peer-trusted-ca-file is required with --peer-cert-file: peers always authenticate each other',
      )
    return {
      kind: 'files',
      certificate: peerCertFile,
      key: peerKeyFile,
      ca: peerTrustedCaFile,
      revocations: checks.revocations,
      rules: { ...protocolRulesOf(flags), ...checks.names },
    }
  }
  if (flags.peerAutoTls === true) {
    if (checks.given.length === 0) return { kind: 'auto', rules: protocolRulesOf(flags) }
    throw refuse(`${checks.given.join()}: with --peer-auto-tls peers are not authenticated`)
  }
  throw refuse(
    `TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url ${formatUrl(secure)} with HTTPS scheme`,
  )
}

function tuningOf(flags: StoreFlags): NonNullable<StoreMemberConfig['raftTuning']> {
  const { heartbeatInterval, electionTimeout, snapshotCount } = flags
  const heartbeatMs =
    heartbeatInterval ?? Math.min(defaultHeartbeatMs, Math.floor((electionTimeout ?? 260) / 5))
  const electionTimeoutMs = electionTimeout ?? Math.max(defaultElectionMs, 5 * heartbeatMs)
  if (5 * heartbeatMs > electionTimeoutMs)
    throw refuse(
      `--election-timeout[${electionTimeoutMs}ms] should be at least as 5 times as --heartbeat-interval[${heartbeatMs}ms]`,
    )
  if (electionTimeoutMs > electionTimeoutMaxMs)
    throw refuse(
      `--election-timeout[${electionTimeoutMs}ms] is too long, and should be set less than ${electionTimeoutMaxMs}ms`,
    )
  const entries = snapshotCount === undefined ? {} : { snapshotEntries: snapshotCount }
  const catchUpEntries = flags.snapshotCatchupEntries ?? flags.experimentalSnapshotCatchupEntries
  return { heartbeatMs, electionTimeoutMs, ...entries, ...(catchUpEntries ? { catchUpEntries } : {}) }
}

function autoCompactionOf(flags: StoreFlags): StoreMemberConfig['autoCompaction'] {
  const text = flags.autoCompactionRetention
  const isNumber = /^\d+$/.test(text)
  if (flags.autoCompactionMode === 'revision') {
    if (!isNumber)
      throw refuse(
        `--auto-compaction-retention ${text}: with --auto-compaction-mode revision it must be a number`,
      )
    return Number(text) === 0 ? undefined : { mode: 'revision', retention: Number(text) }
  }
  const retentionMs = isNumber ? Number(text) * 3_600_000 : durationMs('--auto-compaction-retention', text)
  return retentionMs === 0 ? undefined : { mode: 'periodic', retentionMs }
}

function durationMs(flag: string, text: string): number {
  const ms = parseDuration(text)
  if (ms === undefined || ms < 0) throw refuse(`${flag} ${text}: expected a duration such as 1h30m or 5s`)
  return ms
}
