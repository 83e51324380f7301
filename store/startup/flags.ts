/** The flags of `skedia store`: etcd's, plus those shared by all components. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Address } from '../../lib/platform/network.ts'
import { etcdVersion } from '../index.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseAddress,
  parseBoolean,
} from '../../lib/component/component-flags.ts'
import { addIgnoredFlags } from './ignored-flags.ts'

const positive = integer(1)
const bcryptCost = integer(4, 31)

/** A listener or member URL, which has only a scheme, host and port. */
export interface StoreUrl {
  readonly isSecure: boolean
  readonly address: Address
}

export interface StoreFlags extends ComponentFlags {
  readonly name: string
  readonly dataDir?: string
  readonly listenClientUrls?: readonly StoreUrl[]
  readonly advertiseClientUrls?: readonly StoreUrl[]
  readonly listenClientHttpUrls?: readonly StoreUrl[]
  readonly listenPeerUrls?: readonly StoreUrl[]
  readonly initialAdvertisePeerUrls?: readonly StoreUrl[]
  readonly listenMetricsUrls?: readonly StoreUrl[]
  readonly initialCluster?: readonly { readonly name: string; readonly url: StoreUrl }[]
  readonly initialClusterState: 'new' | 'existing'
  readonly initialClusterToken: string
  readonly snapshotCount?: number
  readonly snapshotCatchupEntries?: number
  /** The flag's name before etcd 3.6. */
  readonly experimentalSnapshotCatchupEntries?: number
  readonly quotaBackendBytes?: number
  readonly autoCompactionMode: 'periodic' | 'revision'
  readonly autoCompactionRetention: string
  readonly certFile?: string
  readonly keyFile?: string
  readonly trustedCaFile?: string
  readonly clientCertAuth?: boolean
  readonly autoTls?: boolean
  readonly peerCertFile?: string
  readonly peerKeyFile?: string
  readonly peerTrustedCaFile?: string
  readonly peerClientCertAuth?: boolean
  readonly peerAutoTls?: boolean
  readonly clientCertAllowedHostname?: readonly string[]
  readonly clientCrlFile?: string
  readonly peerCertAllowedCn?: readonly string[]
  readonly peerCertAllowedHostname?: readonly string[]
  readonly peerCrlFile?: string
  /** Go's names for the suites. */
  readonly cipherSuites?: readonly string[]
  readonly tlsMinVersion?: string
  readonly tlsMaxVersion?: string
  readonly authToken: string
  readonly authTokenTtl?: number
  readonly bcryptCost?: number
  readonly maxLearners?: number
  /** The flag's name before etcd 3.6. */
  readonly experimentalMaxLearners?: number
  readonly strictReconfigCheck?: boolean
  readonly forceNewCluster?: boolean
  readonly maxTxnOps?: number
  readonly maxRequestBytes?: number
  readonly heartbeatInterval?: number
  readonly electionTimeout?: number
  readonly watchProgressNotifyInterval?: string
  /** The flag's name before etcd 3.6. */
  readonly experimentalWatchProgressNotifyInterval?: string
}

export function defineFlags(command: Command): Command {
  command
    .version(`etcd Version: ${etcdVersion}`, '--version', 'print the version of etcd that the store reports')
    .option('--name <name>', "this member's name", 'default')
    .option('--data-dir <path>', 'directory for the WAL and the database (default: ./<name>.skedia)')
  addUrlFlags(command)
  addTlsFlags(command)
  addRaftFlags(command)
  command
    .option(
      '--quota-backend-bytes <bytes>',
      'database size at which writes are rejected; 0 means 8 GiB, -1 unlimited',
      integer(),
    )
    .addOption(
      new Option('--auto-compaction-mode <mode>', 'how to interpret --auto-compaction-retention')
        .choices(['periodic', 'revision'])
        .default('periodic'),
    )
    .option(
      '--auto-compaction-retention <length>',
      'history to keep: hours, a duration such as 5m, or a number of revisions; 0 keeps all',
      '0',
    )
    .option('--max-txn-ops <count>', 'maximum number of operations in a transaction (default: 128)', positive)
    .option('--max-request-bytes <bytes>', 'maximum request size (default: 1572864)', positive)
    .option(
      '--auth-token <options>',
      'token type: simple, or jwt,pub-key=…,priv-key=…,sign-method=RS256',
      'simple',
    )
    .option(
      '--auth-token-ttl <seconds>',
      'lifetime of a simple token after its last use (default: 300)',
      positive,
    )
    .option('--bcrypt-cost <cost>', 'bcrypt cost for password hashes, 4 to 31 (default: 10)', bcryptCost)
    .option('--max-learners <count>', 'maximum number of learners (default: 1)', positive)
    .addOption(new Option('--experimental-max-learners <count>', 'the same').argParser(positive).hideHelp())
    .option(
      '--strict-reconfig-check [bool]',
      'reject membership changes that would lose quorum',
      parseBoolean,
    )
    .option(
      '--force-new-cluster [bool]',
      "start a new single-member cluster from this member's data",
      parseBoolean,
    )
    .option(
      '--watch-progress-notify-interval <time>',
      'interval between watch progress notifications (default: 5s)',
    )
    .addOption(new Option('--experimental-watch-progress-notify-interval <time>', 'the same').hideHelp())
  addIgnoredFlags(command)
  return addComponentFlags(command)
}

function addRaftFlags(command: Command): void {
  command
    .option('--heartbeat-interval <ms>', "interval between the leader's heartbeats (default: 50)", positive)
    .option(
      '--election-timeout <ms>',
      'time without a heartbeat before a member starts an election (default: 260)',
      positive,
    )
    .option(
      '--snapshot-count <entries>',
      'number of log entries between snapshots (default: 10000)',
      positive,
    )
    .option(
      '--snapshot-catchup-entries <entries>',
      'number of log entries kept for slow followers after a snapshot (default: 5000)',
      integer(0),
    )
    .addOption(
      new Option('--experimental-snapshot-catchup-entries <entries>', 'the same')
        .argParser(integer(0))
        .hideHelp(),
    )
}

function addUrlFlags(command: Command): void {
  command
    .option(
      '--listen-client-urls <urls>',
      'URLs to listen on for clients (default: http://localhost:2379)',
      parseUrlsFlag,
    )
    .option('--advertise-client-urls <urls>', 'client URLs to advertise', parseUrlsFlag)
    .option('--listen-client-http-urls <urls>', 'additional URLs to listen on for clients', parseUrlsFlag)
    .option(
      '--listen-peer-urls <urls>',
      'URLs to listen on for peers (default: http://localhost:2380)',
      parseUrlsFlag,
    )
    .option('--initial-advertise-peer-urls <urls>', 'peer URLs to advertise', parseUrlsFlag)
    .option('--listen-metrics-urls <urls>', 'additional URLs for /metrics and /health', parseUrlsFlag)
    .option(
      '--initial-cluster <name=url,…>',
      'all initial members, including this one (default: only this one)',
      parseInitialCluster,
    )
    .addOption(
      new Option('--initial-cluster-state <state>', 'start a new cluster or join an existing one')
        .choices(['new', 'existing'])
        .default('new'),
    )
    .option(
      '--initial-cluster-token <token>',
      'token that distinguishes this cluster during bootstrap',
      'etcd-cluster',
    )
}

function addTlsFlags(command: Command): void {
  command
    .option('--cert-file <file>', 'serving certificate for client connections')
    .option('--key-file <file>', 'private key for --cert-file')
    .option('--trusted-ca-file <file>', 'CA that verifies client certificates, which are then required')
    .option('--client-cert-auth [bool]', 'require client certificates', parseBoolean)
    .option('--auto-tls [bool]', 'use a self-signed certificate for client connections', parseBoolean)
    .option('--peer-cert-file <file>', 'certificate for peer connections')
    .option('--peer-key-file <file>', 'private key for --peer-cert-file')
    .option('--peer-trusted-ca-file <file>', 'CA that verifies peer certificates')
    .option('--peer-client-cert-auth [bool]', 'require peer certificates (always enabled)', parseBoolean)
    .option(
      '--peer-auto-tls [bool]',
      'use self-signed peer certificates, which encrypt but do not authenticate',
      parseBoolean,
    )
    .option('--client-cert-allowed-hostname <names>', 'hostnames allowed in client certificates', texts)
    .option('--client-crl-file <file>', 'revocation list for client certificates')
    .option('--peer-cert-allowed-cn <names>', 'common names allowed in peer certificates', texts)
    .option('--peer-cert-allowed-hostname <names>', 'hostnames allowed in peer certificates', texts)
    .option('--peer-crl-file <file>', 'revocation list for peer certificates')
    .option('--cipher-suites <names>', 'allowed TLS 1.2 cipher suites, by IANA name', texts)
    .addOption(versionOption('--tls-min-version <version>', 'minimum TLS version (default: TLS1.2)'))
    .addOption(versionOption('--tls-max-version <version>', 'maximum TLS version (default: TLS1.3)'))
}

function versionOption(flag: string, description: string): Option {
  return new Option(flag, description).choices(['', 'TLS1.2', 'TLS1.3'])
}

/** Parses a comma-separated list. */
function texts(value: string): readonly string[] {
  return value.split(',').filter((part) => part !== '')
}

/** Parses a URL such as `http://127.0.0.1:2379`, with etcd's error messages. */
export function parseStoreUrl(text: string): StoreUrl {
  const match = /^([a-z]+):\/\/([^/]*)(\/.*)?$/.exec(text.trim())
  const [, scheme, address = '', path = '/'] = match ?? []
  if (scheme === 'unix' || scheme === 'unixs')
    throw new InvalidArgumentError(`unix sockets are not supported; use http:// or https://: ${text}.`)
  if (scheme !== 'http' && scheme !== 'https')
    throw new InvalidArgumentError(`URL scheme must be http or https: ${text}.`)
  if (path !== '/') throw new InvalidArgumentError(`URL must not contain a path: ${text}.`)
  try {
    return { isSecure: scheme === 'https', address: parseAddress(address) }
  } catch {
    throw new InvalidArgumentError(`URL address does not have the form "host:port": ${text}.`)
  }
}

/** Parses comma-separated URLs. */
export function parseUrlsFlag(text: string): readonly StoreUrl[] {
  return text
    .split(',')
    .filter((part) => part !== '')
    .map(parseStoreUrl)
}

/** `m1=http://127.0.0.1:2380,…`. */
export function parseInitialCluster(text: string): StoreFlags['initialCluster'] {
  return text.split(',').map((entry) => {
    const at = entry.indexOf('=')
    if (at < 1) throw new InvalidArgumentError(`expected <name>=https://<ip>:<port>, found ${entry}.`)
    return { name: entry.slice(0, at), url: parseStoreUrl(entry.slice(at + 1)) }
  })
}
