/**
 * Flags of etcd 3.4 to 3.6 that change nothing here: taken, because what they tune does not exist or is
 * always so; or refused with the reason, because who sets them counts on something that would not happen.
 * `docs/decisions/etcd-flags.md` says the same. A flag that stands nowhere is unknown to etcd, too.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'

type Why = readonly [flags: readonly string[], why: string]

/** With a value or without. */
const idle: readonly Why[] = [
  [['metrics'], 'everything is always exported'],
  [
    ['logger', 'log-outputs', 'log-format', 'log-package-levels', 'debug'],
    'the log is JSON on standard output; --log-level sets what is worth a line',
  ],
  [['enable-log-rotation', 'log-rotation-config-json', 'disable-log-sampling'], 'the log is in no file'],
  [['max-snapshots'], 'one snapshot is kept'],
  [
    ['max-wals', 'snapshot-catchup-entries', 'experimental-snapshot-catchup-entries'],
    'the log keeps what it needs',
  ],
  [['pre-vote'], 'always on'],
  [['unsafe-no-fsync'], 'what was acknowledged is on the disk, always: safer than asked for'],
  [['initial-election-tick-advance'], 'a first election waits for nothing'],
  [
    [
      'backend-batch-interval',
      'backend-batch-limit',
      'backend-bbolt-freelist-type',
      'experimental-backend-bbolt-freelist-type',
    ],
    'the backend is written once per apply, and is no bbolt',
  ],
  [
    ['experimental-txn-mode-write-with-shared-buffer', 'memory-mlock', 'experimental-memory-mlock'],
    'there is no bbolt to tune',
  ],
  [
    [
      'compaction-batch-limit',
      'compaction-sleep-interval',
      'experimental-compaction-batch-limit',
      'experimental-compaction-sleep-interval',
    ],
    'compaction goes in small steps that give way to requests',
  ],
  [
    [
      'bootstrap-defrag-threshold-megabytes',
      'experimental-bootstrap-defrag-threshold-megabytes',
      'experimental-stop-grpc-service-on-defrag',
    ],
    'the backend gives space back by itself, while it serves',
  ],
  [['enable-grpc-gateway'], 'always on'],
  [['feature-gates'], 'what they switch is always on, or not needed'],
  [
    [
      'experimental-initial-corrupt-check',
      'experimental-corrupt-check-time',
      'experimental-compact-hash-check-enabled',
      'experimental-compact-hash-check-time',
      'corrupt-check-time',
      'compact-hash-check-time',
    ],
    'members compare hashes by themselves',
  ],
  [
    ['experimental-enable-lease-checkpoint', 'experimental-enable-lease-checkpoint-persist'],
    'the time that leases have left is always in the log',
  ],
  [['grpc-keepalive-min-time'], 'clients may ask for a sign of life as often as they like'],
  [['grpc-keepalive-interval', 'grpc-keepalive-timeout'], 'TCP finds out which clients are gone, after 30 s'],
  [['max-concurrent-streams'], 'always 16384 a connection'],
  [
    [
      'warning-apply-duration',
      'warning-unary-request-duration',
      'experimental-warning-apply-duration',
      'experimental-warning-unary-request-duration',
    ],
    'one slow request is no line in the log',
  ],
  [['socket-reuse-port', 'socket-reuse-address'], 'an address in TIME_WAIT is always taken'],
  [['raft-read-timeout', 'raft-write-timeout'], 'heartbeats tell which links are dead'],
  [
    ['peer-skip-client-san-verification', 'experimental-peer-skip-client-san-verification'],
    'addresses of members are never compared with their certificates',
  ],
  [['self-signed-cert-validity'], 'certificates of --auto-tls are made anew before they run out'],
  [
    ['client-cert-file', 'client-key-file'],
    'the gateway is part of the process and shows itself no certificate',
  ],
  [
    [
      'downgrade-check-time',
      'experimental-downgrade-check-time',
      'wait-cluster-ready-timeout',
      'experimental-wait-cluster-ready-timeout',
    ],
    'nothing waits for such a time',
  ],
  [['v2-deprecation'], 'there is nothing of version 2'],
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
    'nothing is traced',
  ],
  [
    [
      'proxy-failure-wait',
      'proxy-refresh-interval',
      'proxy-dial-timeout',
      'proxy-write-timeout',
      'proxy-read-timeout',
    ],
    'there is no proxy',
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
    'nothing is discovered',
  ],
]

/** With the one value, besides none, that asks for nothing. */
const refused: readonly (readonly [flags: readonly string[], harmless: string, why: string])[] = [
  [['enable-v2'], 'false', "etcd's version 2 API is not served"],
  [['experimental-enable-v2v3'], '', "etcd's version 2 API is not served"],
  [['discovery', 'discovery-srv', 'discovery-endpoints'], '', 'give the members in --initial-cluster'],
  [['proxy'], 'off', 'there is no proxy; clients are given the URLs of all members'],
  [['wal-dir'], '', 'the log lies in --data-dir; put that on the faster disk'],
  [['cors', 'host-whitelist'], '*', 'HTTP requests are not told apart by origin or host'],
  [['enable-pprof'], 'false', 'there is no profile of Go; use node --cpu-prof'],
  [
    ['enable-distributed-tracing', 'experimental-enable-distributed-tracing'],
    'false',
    'nothing is traced; see --listen-metrics-urls',
  ],
  [
    ['peer-client-cert-file', 'peer-client-key-file'],
    '',
    'a member shows --peer-cert-file both where it is asked and where it asks',
  ],
  [
    ['experimental-set-member-localaddr'],
    'false',
    'the system chooses the address that members connect from',
  ],
  [['config-file'], '', 'give flags'],
]

/** Takes them all, unseen in `--help`. */
export function addIdleFlags(command: Command): void {
  for (const [flags, why] of idle)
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
