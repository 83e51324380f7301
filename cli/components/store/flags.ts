/**
 * The flags of `skedia store`: etcd's own, with etcd's defaults, plus those that every component of ours has.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { Address } from '../../../platform/network.ts'
import { addComponentFlags, type ComponentFlags, parseAddress, parseBoolean } from '../component-flags.ts'
import { addIdleFlags } from './ignored-flags.ts'

/** An URL of a listener or of a member: nothing but scheme, host and port. */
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
  /** By the names that Go has for them. */
  readonly cipherSuites?: readonly string[]
  readonly tlsMinVersion?: string
  readonly tlsMaxVersion?: string
  readonly authToken: string
  readonly authTokenTtl?: number
  readonly bcryptCost?: number
  readonly maxLearners?: number
  /** The same, as etcd called it before 3.6. */
  readonly experimentalMaxLearners?: number
  readonly strictReconfigCheck?: boolean
  readonly forceNewCluster?: boolean
  readonly maxTxnOps?: number
  readonly maxRequestBytes?: number
  readonly heartbeatInterval?: number
  readonly electionTimeout?: number
  readonly watchProgressNotifyInterval?: string
  /** The same, as etcd called it before 3.6. */
  readonly experimentalWatchProgressNotifyInterval?: string
  readonly faultTokenFile?: string
}

export function defineStoreFlags(command: Command): Command {
  command
    .option('--name <name>', "this member's name", 'default')
    .option('--data-dir <path>', 'where its log and its data lie (default: ./<name>.skedia)')
  addUrlFlags(command)
  addTlsFlags(command)
  command
    .option('--heartbeat-interval <ms>', 'between heartbeats of the leader (default: 50)', positive)
    .option('--election-timeout <ms>', 'silence after which a member asks for votes (default: 260)', positive)
    .option('--snapshot-count <entries>', 'log entries between two snapshots (default: 10000)', positive)
    .option('--quota-backend-bytes <bytes>', 'size at which writes are refused; 0: 8 GiB, -1: none', whole)
    .addOption(
      new Option('--auto-compaction-mode <mode>', 'what the retention means')
        .choices(['periodic', 'revision'])
        .default('periodic'),
    )
    .option(
      '--auto-compaction-retention <length>',
      'history to keep: a time (hours, or 5m), or a number of revisions; 0: all',
      '0',
    )
    .option('--max-txn-ops <count>', 'operations in a transaction (default: 128)', positive)
    .option('--max-request-bytes <bytes>', 'size of a request (default: 1572864)', positive)
    .option('--auth-token <options>', 'simple, or jwt,pub-key=…,priv-key=…,sign-method=RS256', 'simple')
    .option(
      '--auth-token-ttl <seconds>',
      'life of a simple token after its last use (default: 300)',
      positive,
    )
    .option('--bcrypt-cost <cost>', 'of hashing a password, 4 to 31 (default: 10)', bcryptCost)
    .option('--max-learners <count>', 'members that learn, at most (default: 1)', positive)
    .addOption(new Option('--experimental-max-learners <count>', 'the same').argParser(positive).hideHelp())
    .option('--strict-reconfig-check [bool]', 'refuse member changes that cost the quorum', parseBoolean)
    .option('--force-new-cluster [bool]', 'start over with the data of this member alone', parseBoolean)
    .option('--watch-progress-notify-interval <time>', 'between progress events (default: 5s)')
    .addOption(new Option('--experimental-watch-progress-notify-interval <time>', 'the same').hideHelp())
    .option(
      '--fault-token-file <file>',
      'lets whoever knows the token impair its links, disk and clock (health endpoint)',
    )
  addIdleFlags(command)
  return addComponentFlags(command)
}

function addUrlFlags(command: Command): void {
  command
    .option(
      '--listen-client-urls <urls>',
      'where clients connect (default: http://localhost:2379)',
      parseUrls,
    )
    .option('--advertise-client-urls <urls>', 'where clients are told to connect', parseUrls)
    .option('--listen-client-http-urls <urls>', 'where clients connect besides', parseUrls)
    .option('--listen-peer-urls <urls>', 'where members connect (default: http://localhost:2380)', parseUrls)
    .option('--initial-advertise-peer-urls <urls>', 'where the other members find this one', parseUrls)
    .option('--listen-metrics-urls <urls>', 'where /metrics and /health are served besides', parseUrls)
    .option('--initial-cluster <name=url,…>', 'every member, this one too (default: it alone)', parseMembers)
    .addOption(
      new Option('--initial-cluster-state <state>', 'existing: joins a cluster that runs')
        .choices(['new', 'existing'])
        .default('new'),
    )
    .option('--initial-cluster-token <token>', 'tells one cluster from another', 'etcd-cluster')
}

function addTlsFlags(command: Command): void {
  command
    .option('--cert-file <file>', 'certificate for clients')
    .option('--key-file <file>', 'its key')
    .option('--trusted-ca-file <file>', 'who issues the certificates of clients, which must show one')
    .option('--client-cert-auth [bool]', 'clients must show a certificate', parseBoolean)
    .option('--auto-tls [bool]', 'a self-signed certificate for clients', parseBoolean)
    .option('--peer-cert-file <file>', 'certificate among members')
    .option('--peer-key-file <file>', 'its key')
    .option('--peer-trusted-ca-file <file>', 'who issues the certificates of members')
    .option('--peer-client-cert-auth [bool]', 'members must show a certificate (always so)', parseBoolean)
    .option(
      '--peer-auto-tls [bool]',
      'self-signed certificates among members: encryption alone',
      parseBoolean,
    )
    .option(
      '--client-cert-allowed-hostname <names>',
      'one of them must be in the certificate of a client',
      texts,
    )
    .option('--client-crl-file <file>', 'certificates of clients that were taken back')
    .option('--peer-cert-allowed-cn <names>', 'one of them must be the common name of a member', texts)
    .option(
      '--peer-cert-allowed-hostname <names>',
      'one of them must be in the certificate of a member',
      texts,
    )
    .option('--peer-crl-file <file>', 'certificates of members that were taken back')
    .option('--cipher-suites <names>', 'those of TLS 1.2 that are spoken, by the names of IANA', texts)
    .addOption(versionOption('--tls-min-version <version>', 'the oldest that is spoken (default: TLS1.2)'))
    .addOption(versionOption('--tls-max-version <version>', 'the newest that is spoken (default: TLS1.3)'))
}

function versionOption(flag: string, description: string): Option {
  return new Option(flag, description).choices(['', 'TLS1.2', 'TLS1.3'])
}

/** Between commas. */
function texts(value: string): readonly string[] {
  return value.split(',').filter((part) => part !== '')
}

function bcryptCost(value: string): number {
  const cost = Number(value)
  if (Number.isSafeInteger(cost) && cost >= 4 && cost <= 31) return cost
  throw new InvalidArgumentError('expected a whole number from 4 to 31.')
}

/** A whole number above 0. */
export function positive(text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number > 0) return number
  throw new InvalidArgumentError('expected a whole number above 0.')
}

function whole(text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number)) return number
  throw new InvalidArgumentError('expected a whole number.')
}

/** `http://127.0.0.1:2379`. What is wrong is said as etcd says it. */
export function parseStoreUrl(text: string): StoreUrl {
  const match = /^([a-z]+):\/\/([^/]*)(\/.*)?$/.exec(text.trim())
  const [, scheme, address = '', path = '/'] = match ?? []
  if (scheme === 'unix' || scheme === 'unixs')
    throw new InvalidArgumentError(`unix sockets are not served; give http:// or https://: ${text}.`)
  if (scheme !== 'http' && scheme !== 'https')
    throw new InvalidArgumentError(`URL scheme must be http or https: ${text}.`)
  if (path !== '/') throw new InvalidArgumentError(`URL must not contain a path: ${text}.`)
  try {
    return { isSecure: scheme === 'https', address: parseAddress(address) }
  } catch {
    throw new InvalidArgumentError(`URL address does not have the form "host:port": ${text}.`)
  }
}

/** URLs, between commas. */
export function parseUrls(text: string): readonly StoreUrl[] {
  return text
    .split(',')
    .filter((part) => part !== '')
    .map(parseStoreUrl)
}

/** `m1=http://127.0.0.1:2380,…`. */
export function parseMembers(text: string): StoreFlags['initialCluster'] {
  return text.split(',').map((entry) => {
    const at = entry.indexOf('=')
    if (at < 1) throw new InvalidArgumentError(`expected <name>=https://<ip>:<port>, found ${entry}.`)
    return { name: entry.slice(0, at), url: parseStoreUrl(entry.slice(at + 1)) }
  })
}
