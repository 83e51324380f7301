/**
 * Flags of etcd 3.4 to 3.6 that Skedia does not implement. A flag is ignored with a warning if that is
 * harmless, and rejected with a reason if the user would rely on its effect.
 * See "Flags" in `docs/guides/etcd.md`.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'

type FlagGroup = readonly [flags: readonly string[], why: string]

/** Accepted with or without a value. */
const ignored: readonly FlagGroup[] = [
  [['metrics'], 'all metrics are always exported'],
  [
    ['logger', 'log-outputs', 'log-format', 'log-package-levels', 'debug'],
    'logs are JSON on standard output; use --log-level',
  ],
  [
    ['enable-log-rotation', 'log-rotation-config-json', 'disable-log-sampling'],
    'logs are not written to files',
  ],
  [['max-snapshots'], 'one snapshot is kept'],
  [['max-wals'], 'WAL segments are deleted when no longer needed'],
  [['pre-vote'], 'always on'],
  [['unsafe-no-fsync'], 'acknowledged writes are always synced to disk'],
  [['initial-election-tick-advance'], 'the first election always starts immediately'],
  [
    [
      'backend-batch-interval',
      'backend-batch-limit',
      'backend-bbolt-freelist-type',
      'experimental-backend-bbolt-freelist-type',
    ],
    'the backend writes one batch per apply',
  ],
  [
    ['experimental-txn-mode-write-with-shared-buffer', 'memory-mlock', 'experimental-memory-mlock'],
    'the backend is not bbolt',
  ],
  [
    [
      'compaction-batch-limit',
      'compaction-sleep-interval',
      'experimental-compaction-batch-limit',
      'experimental-compaction-sleep-interval',
    ],
    'compaction runs in small steps and yields to requests',
  ],
  [
    [
      'bootstrap-defrag-threshold-megabytes',
      'experimental-bootstrap-defrag-threshold-megabytes',
      'experimental-stop-grpc-service-on-defrag',
    ],
    'the backend reclaims space automatically',
  ],
  [['enable-grpc-gateway'], 'always on'],
  [['feature-gates'], 'these features are always enabled or not needed'],
  [
    [
      'experimental-initial-corrupt-check',
      'experimental-corrupt-check-time',
      'experimental-compact-hash-check-enabled',
      'experimental-compact-hash-check-time',
      'corrupt-check-time',
      'compact-hash-check-time',
    ],
    'members compare hashes automatically',
  ],
  [
    ['experimental-enable-lease-checkpoint', 'experimental-enable-lease-checkpoint-persist'],
    'remaining lease TTLs are always checkpointed',
  ],
  [['grpc-keepalive-min-time'], 'client keepalive pings are not rate-limited'],
  [['grpc-keepalive-interval', 'grpc-keepalive-timeout'], 'TCP keepalive detects dead clients after 30 s'],
  [['max-concurrent-streams'], 'always 16384 a connection'],
  [
    [
      'warning-apply-duration',
      'warning-unary-request-duration',
      'experimental-warning-apply-duration',
      'experimental-warning-unary-request-duration',
    ],
    'individual slow requests are not logged',
  ],
  [['socket-reuse-port', 'socket-reuse-address'], 'SO_REUSEADDR is always set'],
  [['raft-read-timeout', 'raft-write-timeout'], 'heartbeats detect dead connections'],
  [
    ['peer-skip-client-san-verification', 'experimental-peer-skip-client-san-verification'],
    'peer addresses are not checked against their certificates',
  ],
  [['self-signed-cert-validity'], '--auto-tls certificates are renewed before they expire'],
  [['client-cert-file', 'client-key-file'], 'the gateway runs in-process and needs no client certificate'],
  [
    [
      'downgrade-check-time',
      'experimental-downgrade-check-time',
      'wait-cluster-ready-timeout',
      'experimental-wait-cluster-ready-timeout',
    ],
    'this timeout does not exist',
  ],
  [['v2-deprecation'], "etcd's v2 API is not supported"],
  [
    [
      'distributed-tracing-address',
      'distributed-tracing-service-name',
      'distributed-tracing-instance-id',
      'distributed-tracing-sampling-rate',
      'experimental-distributed-tracing-address',
      'experimental-distributed-tracing-service-name',
      'experimental-distributed-tracing-instance-id',
      'experimental-distributed-tracing-sampling-rate',
    ],
    'tracing is not supported',
  ],
  [
    [
      'proxy-failure-wait',
      'proxy-refresh-interval',
      'proxy-dial-timeout',
      'proxy-write-timeout',
      'proxy-read-timeout',
    ],
    'proxy mode is not supported',
  ],
  [
    [
      'discovery-fallback',
      'discovery-proxy',
      'discovery-srv-name',
      'discovery-token',
      'discovery-dial-timeout',
      'discovery-request-timeout',
      'discovery-keepalive-time',
      'discovery-keepalive-timeout',
      'discovery-insecure-transport',
      'discovery-insecure-skip-tls-verify',
      'discovery-cert',
      'discovery-key',
      'discovery-cacert',
      'discovery-user',
      'discovery-password',
    ],
    'discovery is not supported',
  ],
]

/** Rejected unless the value is empty or the listed one, which disables the feature. */
const refused: readonly (readonly [flags: readonly string[], harmless: string, why: string])[] = [
  [['enable-v2'], 'false', "etcd's version 2 API is not served"],
  [['experimental-enable-v2v3'], '', "etcd's version 2 API is not served"],
  [['discovery', 'discovery-srv', 'discovery-endpoints'], '', 'list the members in --initial-cluster'],
  [['proxy'], 'off', 'proxy mode is not supported; give clients the URLs of all members'],
  [['wal-dir'], '', 'the WAL is stored in --data-dir; put that on the faster disk'],
  [['cors', 'host-whitelist'], '*', 'HTTP requests cannot be filtered by origin or host'],
  [['enable-pprof'], 'false', 'pprof is not available; see docs/tutorials/profiling.md'],
  [
    ['enable-distributed-tracing', 'experimental-enable-distributed-tracing'],
    'false',
    'tracing is not supported; see --listen-metrics-urls',
  ],
  [
    ['peer-client-cert-file', 'peer-client-key-file'],
    '',
    '--peer-cert-file is used for both incoming and outgoing connections',
  ],
  [
    ['experimental-set-member-localaddr'],
    'false',
    'the operating system chooses the source address of peer connections',
  ],
  [['config-file'], '', 'give flags'],
]

/** Adds the flags, hidden from `--help`. */
export function addIgnoredFlags(command: Command): void {
  for (const [flags, why] of ignored)
    for (const flag of flags)
      command.addOption(new Option(`--${flag} [value]`, `accepted without effect: ${why}`).hideHelp())
  for (const [flags, harmless, why] of refused) {
    const parse = (value: string) => {
      if (value !== '' && value !== harmless) throw new InvalidArgumentError(`${why}.`)
      return value
    }
    for (const flag of flags)
      command.addOption(new Option(`--${flag} [value]`, why).preset('true').argParser(parse).hideHelp())
  }
}

/** One warning for each ignored flag that was given, and for each variable that etcd would read as a flag. */
export function ignoredFlagWarnings(
  command: Command,
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  const warnings: string[] = []
  for (const option of command.options) {
    const flag = option.name()
    const isGiven = command.getOptionValueSource(option.attributeName()) === 'cli'
    const why = isGiven && ignored.find(([flags]) => flags.includes(flag))?.[1]
    if (why) warnings.push(`--${flag} has no effect: ${why}`)
    const variable = `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`
    if (env[variable] && !isGiven && flag !== 'version')
      warnings.push(`${variable} has no effect: use --${flag}`)
  }
  return warnings
}
