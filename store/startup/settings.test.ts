import { Command, CommanderError } from 'commander'
import t from 'tap'
import { CliError } from '../../lib/component/cli-error.ts'
import { defineFlags, type StoreFlags } from './flags.ts'
import { ignoredFlagWarnings } from './ignored-flags.ts'
import { type StoreSettings, storeSettingsOf } from './settings.ts'

/** The settings for a command line. */
function settings(...args: string[]): StoreSettings {
  const command = defineFlags(new Command().exitOverride().configureOutput({ writeErr: () => {} }))
  command.parse(args, { from: 'user' })
  return storeSettingsOf(command.opts<StoreFlags>(), '/work')
}

/** The error message for a command line. */
function refusal(...args: string[]): string {
  try {
    settings(...args)
  } catch (error) {
    if (error instanceof CliError) return error.found ?? ''
    if (error instanceof CommanderError) return error.message
    throw error
  }
  throw new Error('it was accepted')
}

const listen = (port: number) => ({ isSecure: false, address: { host: '127.0.0.1', port } })
const tls = ['--cert-file=/c.crt', '--key-file=/c.key']
const peerTls = ['--peer-cert-file=/p.crt', '--peer-key-file=/p.key', '--peer-trusted-ca-file=/ca.crt']

void t.test('the default is one member on localhost without TLS, as in etcd', (t) => {
  const { config, ...rest } = settings()
  t.same(rest, {
    listenClients: [listen(2379)],
    listenPeers: [listen(2380)],
    listenMetrics: [],
    clientTls: { kind: 'none' },
    requiresClientCertificate: false,
    peerTls: { kind: 'none' },
    warnings: [],
  })
  t.equal(config.name, 'default')
  t.equal(config.dataDir, '/work/default.skedia')
  t.same(config.initialCluster, [{ name: 'default', address: { host: 'localhost', port: 2380 } }])
  t.equal(config.initialClusterToken, 'etcd-cluster')
  t.same(config.advertiseClientUrls, ['http://localhost:2379'])
  t.same(config.raftTuning, { heartbeatMs: 50, electionTimeoutMs: 260 })
  t.equal(config.strictReconfigCheck, true)
  t.equal(config.autoCompaction, undefined)
  t.end()
})

void t.test("kubeadm's flags for a three-member cluster are accepted", (t) => {
  const { config, ...rest } = settings(
    '--name=m1',
    '--data-dir=/var/lib/etcd',
    '--advertise-client-urls=https://10.0.0.1:2379',
    '--initial-advertise-peer-urls=https://10.0.0.1:2380',
    '--initial-cluster=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380',
    '--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379',
    '--listen-metrics-urls=http://127.0.0.1:2381',
    '--listen-peer-urls=https://10.0.0.1:2380',
    '--snapshot-count=10000',
    '--client-cert-auth=true',
    '--peer-client-cert-auth=true',
    '--trusted-ca-file=/ca.crt',
    '--experimental-initial-corrupt-check=true',
    '--experimental-watch-progress-notify-interval=5s',
    ...tls,
    ...peerTls,
  )
  t.equal(rest.listenClients.length, 2)
  t.same(rest.listenMetrics, [listen(2381)])
  t.same(rest.clientTls, {
    kind: 'files',
    certificate: '/c.crt',
    key: '/c.key',
    ca: '/ca.crt',
    revocations: undefined,
    rules: {},
  })
  t.equal(rest.requiresClientCertificate, true)
  t.equal(rest.peerTls.kind, 'files')
  t.equal(config.initialCluster.length, 3)
  t.same(config.advertiseClient, { host: '10.0.0.1', port: 2379 })
  t.equal(config.progressEveryMs, 5000)
  t.end()
})

void t.test('the two flags that kubeadm renames for etcd 3.6 are accepted', (t) => {
  const { config } = settings(
    '--feature-gates=InitialCorruptCheck=true',
    '--watch-progress-notify-interval=7s',
  )
  t.equal(config.progressEveryMs, 7000)
  t.end()
})

void t.test('a quota of 0 selects the default, and a negative one is unlimited', (t) => {
  const of = (bytes: string) => settings(`--quota-backend-bytes=${bytes}`).config.quotaBackendBytes
  t.same([of('0'), of('-1'), of('5000')], [0, -1, 5000])
  t.end()
})

void t.test("invalid combinations are rejected, with etcd's message if it has one", (t) => {
  const cluster = '--initial-cluster=m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380'
  const cases: readonly (readonly [args: readonly string[], message: string | RegExp])[] = [
    [['--name=m9', cluster], `couldn't find local name "m9" in the initial cluster configuration`],
    [
      ['--name=m1', cluster, '--initial-advertise-peer-urls=http://10.0.0.9:2380'],
      /^--initial-advertise-peer-urls has http:\/\/10\.0\.0\.9:2380 but missing from --initial-cluster=/,
    ],
    [
      ['--election-timeout=400', '--heartbeat-interval=100'],
      '--election-timeout[400ms] should be at least as 5 times as --heartbeat-interval[100ms]',
    ],
    [
      ['--election-timeout=60000'],
      '--election-timeout[60000ms] is too long, and should be set less than 50000ms',
    ],
    [
      ['--listen-client-urls=https://127.0.0.1:1'],
      'TLS key/cert (--cert-file, --key-file) must be provided for client url https://127.0.0.1:1 with HTTPS scheme',
    ],
    [
      ['--listen-client-urls=http://0.0.0.0:1'],
      '--advertise-client-urls is required when --listen-client-urls is set explicitly',
    ],
    [['--listen-client-urls=http://example.org:1'], 'expected IP in URL for binding (http://example.org:1)'],
    [['--listen-client-urls=unix://localhost:1'], /unix sockets are not supported/],
    [['--listen-client-urls=ftp://127.0.0.1:1'], /URL scheme must be http or https/],
    [['--listen-client-urls=http://127.0.0.1'], /does not have the form "host:port"/],
    [['--listen-client-urls=http://127.0.0.1:1/x'], /URL must not contain a path/],
    [
      ['--name=m1', '--initial-cluster=m1=https://10.0.0.1:2380,m2=http://10.0.0.2:2380'],
      /mixes http and https/,
    ],
    [
      ['--name=m1', '--initial-cluster=m1=http://10.0.0.1:2380,m2=http://10.0.0.1:2380'],
      /names http:\/\/10\.0\.0\.1:2380 twice/,
    ],
    [['--enable-v2=true'], /version 2 API is not served/],
    [['--max-request-bytes=15728641'], '--max-request-bytes 15728641: must be at most 15728640'],
    [['--initial-cluster-state=old'], /Allowed choices are new, existing/],
    [['--auto-compaction-retention=soon'], /expected a duration such as 1h30m/],
    [['--quorum=2'], /unknown option/],
  ]
  for (const [args, message] of cases) t.match(refusal(...args), message, args.join(' '))
  t.end()
})

void t.test('retention is hours, a duration or a number of revisions; 0 keeps all', (t) => {
  const of = (...args: string[]) => settings(...args).config.autoCompaction
  t.same(of('--auto-compaction-retention=1'), { mode: 'periodic', retentionMs: 3_600_000 })
  t.same(of('--auto-compaction-retention=1h30m'), { mode: 'periodic', retentionMs: 5_400_000 })
  t.same(of('--auto-compaction-mode=revision', '--auto-compaction-retention=1000'), {
    mode: 'revision',
    retention: 1000,
  })
  t.equal(of('--auto-compaction-retention=0'), undefined)
  t.end()
})

void t.test('setting only the heartbeat interval or the election timeout adjusts the other', (t) => {
  const of = (...args: string[]) => settings(...args).config.raftTuning
  t.same(of('--heartbeat-interval=100'), { heartbeatMs: 100, electionTimeoutMs: 500 })
  t.same(of('--election-timeout=100'), { heartbeatMs: 20, electionTimeoutMs: 100 })
  t.end()
})

void t.test('unused certificates cause a warning, and auto TLS needs no files', (t) => {
  t.match(settings(...tls).warnings, [/the client URLs are http/])
  const auto = settings('--listen-client-urls=https://127.0.0.1:1', '--auto-tls')
  t.same(auto.clientTls, { kind: 'auto', rules: {} })
  t.end()
})

const secure = ['--listen-client-urls=https://127.0.0.1:1', '--trusted-ca-file=/ca.crt', ...tls]
const securePeers = ['--listen-peer-urls=https://127.0.0.1:2', ...peerTls]

void t.test('TLS versions and cipher suites apply to clients and peers', (t) => {
  const rulesOf = (...args: string[]) => {
    const { clientTls, peerTls } = settings(...secure, ...securePeers, ...args)
    t.same('rules' in clientTls && clientTls.rules, 'rules' in peerTls && peerTls.rules)
    return 'rules' in clientTls ? clientTls.rules : undefined
  }
  t.same(rulesOf('--cipher-suites=', '--tls-max-version='), {})
  t.same(rulesOf('--tls-min-version=TLS1.2', '--tls-max-version=TLS1.3'), {
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.3',
  })
  const old = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305'
  const oldNames = 'ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305'
  const all = 'TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256'
  t.same(rulesOf(`--cipher-suites=${old}`), { ciphers: `${oldNames}:${all}` })
  t.same(rulesOf(`--cipher-suites=${old},TLS_AES_128_GCM_SHA256`), {
    ciphers: `${oldNames}:TLS_AES_128_GCM_SHA256`,
  })
  t.end()
})

void t.test('allowed names and CRLs restrict who may connect', (t) => {
  const { clientTls } = settings(
    ...secure,
    '--client-cert-allowed-hostname=a.b,c.d',
    '--client-crl-file=/c.crl',
  )
  t.match(clientTls, { revocations: '/c.crl', rules: { hostnames: ['a.b', 'c.d'] } })
  const peers = settings(...securePeers, '--peer-cert-allowed-cn=member', '--peer-crl-file=/p.crl').peerTls
  t.match(peers, { revocations: '/p.crl', rules: { commonNames: ['member'] } })
  t.match(settings(...securePeers, '--peer-cert-allowed-hostname=m.example.com').peerTls, {
    rules: { hostnames: ['m.example.com'] },
  })
  t.end()
})

void t.test('a TLS flag that cannot be enforced is rejected, or causes a warning without TLS', (t) => {
  const cases: readonly (readonly [args: readonly string[], message: RegExp])[] = [
    [[...secure, '--cipher-suites=TLS_RSA_WITH_RC4_128_SHA'], /is insecure/],
    [[...secure, '--cipher-suites=AES'], /unexpected TLS cipher suite "AES"/],
    [
      [...secure, '--tls-min-version=TLS1.3', '--cipher-suites=TLS_AES_128_GCM_SHA256'],
      /cipher suites cannot be configured when only TLS1\.3 is enabled/,
    ],
    [[...secure, '--tls-max-version=TLS1.2', '--cipher-suites=TLS_AES_128_GCM_SHA256'], /no TLS 1\.2 suite/],
    [
      [...secure, '--tls-min-version=TLS1.3', '--tls-max-version=TLS1.2'],
      /min version \(TLS1\.3\) is greater than max version/,
    ],
    [[...secure, '--tls-min-version=TLS1.1'], /Allowed choices are/],
    [
      ['--listen-client-urls=https://127.0.0.1:1', ...tls, '--client-cert-allowed-hostname=a'],
      /clients are asked for certificates only with/,
    ],
    [
      ['--listen-client-urls=https://127.0.0.1:1', '--auto-tls', '--client-crl-file=/a'],
      /clients are asked for certificates only with/,
    ],
    [
      [...securePeers, '--peer-cert-allowed-cn=a', '--peer-cert-allowed-hostname=b'],
      /AllowedCN and AllowedHostname are mutually exclusive/,
    ],
    [
      ['--listen-peer-urls=https://127.0.0.1:2', '--peer-auto-tls', '--peer-cert-allowed-cn=a'],
      /peers are not authenticated/,
    ],
  ]
  for (const [args, message] of cases) t.match(refusal(...args), message, args.join(' '))
  const { warnings } = settings(
    '--cipher-suites=TLS_AES_128_GCM_SHA256',
    '--client-crl-file=/a',
    '--peer-cert-allowed-cn=a',
  )
  t.same(warnings, [
    'the client URLs are http: --client-crl-file ignored',
    'the peer URLs are http: --peer-cert-allowed-cn ignored',
    'no URL is https: --cipher-suites ignored',
  ])
  t.end()
})

void t.test('limit flags are passed on', (t) => {
  const { config, listenClients } = settings(
    '--max-learners=2',
    '--bcrypt-cost=12',
    '--auth-token-ttl=60',
    '--listen-client-http-urls=http://127.0.0.1:9',
  )
  t.match(config, { maxLearners: 2, bcryptCost: 12, authTokenTtlMs: 60_000 })
  t.same(listenClients, [listen(2379), listen(9)])
  t.equal(settings('--experimental-max-learners=3').config.maxLearners, 3)
  t.match(refusal('--bcrypt-cost=32'), /from 4 to 31/)
  t.end()
})

/** The flags in `etcd --help` of 3.4.23, plus those in `embed.Config.AddFlags` of 3.5 and 3.6. */
const flagsOfEtcd = `
  name data-dir wal-dir snapshot-count heartbeat-interval election-timeout initial-election-tick-advance listen-peer-urls
  listen-client-urls max-snapshots max-wals quota-backend-bytes backend-batch-interval backend-batch-limit max-txn-ops
  max-request-bytes max-concurrent-streams grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout
  initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token advertise-client-urls discovery
  discovery-fallback discovery-proxy discovery-srv discovery-srv-name strict-reconfig-check pre-vote
  auto-compaction-retention auto-compaction-mode enable-v2 cert-file key-file client-cert-auth client-crl-file
  client-cert-allowed-hostname trusted-ca-file auto-tls peer-cert-file peer-key-file peer-client-cert-auth
  peer-trusted-ca-file peer-cert-allowed-cn peer-cert-allowed-hostname peer-auto-tls peer-crl-file cipher-suites cors
  host-whitelist auth-token bcrypt-cost auth-token-ttl enable-pprof metrics listen-metrics-urls logger log-outputs log-level
  proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout
  experimental-initial-corrupt-check experimental-corrupt-check-time experimental-enable-v2v3
  experimental-backend-bbolt-freelist-type experimental-enable-lease-checkpoint experimental-compaction-batch-limit
  experimental-peer-skip-client-san-verification experimental-watch-progress-notify-interval
  experimental-warning-apply-duration force-new-cluster debug log-package-levels enable-grpc-gateway config-file

  backend-bbolt-freelist-type socket-reuse-port socket-reuse-address raft-read-timeout raft-write-timeout v2-deprecation
  client-cert-file client-key-file peer-client-cert-file peer-client-key-file self-signed-cert-validity enable-log-rotation
  log-rotation-config-json unsafe-no-fsync listen-client-http-urls tls-min-version tls-max-version
  experimental-enable-distributed-tracing experimental-distributed-tracing-address
  experimental-distributed-tracing-service-name experimental-distributed-tracing-instance-id
  experimental-distributed-tracing-sampling-rate experimental-compact-hash-check-enabled
  experimental-compact-hash-check-time experimental-downgrade-check-time experimental-memory-mlock
  experimental-txn-mode-write-with-shared-buffer experimental-bootstrap-defrag-threshold-megabytes
  experimental-stop-grpc-service-on-defrag experimental-warning-unary-request-duration
  experimental-enable-lease-checkpoint-persist experimental-max-learners experimental-compaction-sleep-interval
  experimental-wait-cluster-ready-timeout experimental-snapshot-catchup-entries experimental-set-member-localaddr

  log-format disable-log-sampling feature-gates discovery-endpoints discovery-token discovery-dial-timeout
  discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout discovery-insecure-transport
  discovery-insecure-skip-tls-verify discovery-cert discovery-key discovery-cacert discovery-user discovery-password
  enable-distributed-tracing distributed-tracing-address distributed-tracing-service-name distributed-tracing-instance-id
  distributed-tracing-sampling-rate corrupt-check-time compact-hash-check-time compaction-batch-limit
  compaction-sleep-interval watch-progress-notify-interval downgrade-check-time warning-apply-duration
  warning-unary-request-duration memory-mlock bootstrap-defrag-threshold-megabytes max-learners snapshot-catchup-entries
  wait-cluster-ready-timeout peer-skip-client-san-verification`

void t.test('every flag of etcd 3.4 to 3.6 is accepted or rejected with a reason', (t) => {
  const known = defineFlags(new Command()).options.map(({ long }) => long)
  const unknown = flagsOfEtcd
    .trim()
    .split(/\s+/)
    .filter((name) => !known.includes(`--${name}`))
  t.same(unknown, [])
  t.end()
})

void t.test('a flag for an unsupported feature is rejected unless it disables the feature', (t) => {
  settings(
    '--proxy=off',
    '--enable-pprof=false',
    '--wal-dir=',
    '--cors=*',
    '--grpc-keepalive-interval=2h',
    '--debug',
  )
  const cases = [
    ['--proxy=on', /proxy mode is not supported/],
    ['--enable-pprof', /pprof is not available/],
    ['--wal-dir=/wal', /the WAL is stored in --data-dir/],
    ['--discovery-srv=example.com', /--initial-cluster/],
  ] as const
  for (const [flag, message] of cases) t.match(refusal(flag), message, flag)
  t.end()
})

void t.test("an ignored flag or one of etcd's variables causes a warning", (t) => {
  const command = defineFlags(new Command()).parse(['--max-snapshots=10', '--name=m1'], { from: 'user' })
  t.same(ignoredFlagWarnings(command, { ETCD_DATA_DIR: '/data', ETCD_NAME: 'm1', ETCD_VERSION: '3' }), [
    'ETCD_DATA_DIR has no effect: use --data-dir',
    '--max-snapshots has no effect: one snapshot is kept',
  ])
  t.end()
})

void t.test("the flags that etcd's tests rely on have etcd's meaning", (t) => {
  t.match(refusal('--version'), /^etcd Version: 3\.6\.\d+$/)
  for (const flag of ['--snapshot-catchup-entries=7', '--experimental-snapshot-catchup-entries=7'])
    t.equal(settings(flag).config.raftTuning?.catchUpEntries, 7)
  t.equal(settings('--watch-progress-notify-interval=1ms').config.progressEveryMs, 100)
  t.equal(settings('--watch-progress-notify-interval=0s').config.progressEveryMs, undefined)
  t.equal(
    refusal('--listen-metrics-urls=https://127.0.0.1:2381'),
    'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url',
  )
  t.end()
})
