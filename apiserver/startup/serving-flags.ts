/** kube-apiserver's flags for concurrency limits, timeouts and auditing. */
import type { Command } from 'commander'
import { type ApiserverConfig, type AuditOptions, parseAuditPolicy } from '../index.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import type { Files } from '../../lib/platform/files.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { readWebhook } from './access-flags.ts'
import { invalidFlag, parseDurationFlag, parseFlagValue } from '../../lib/component/component-flags.ts'

const count = integer(0, 999_999_999)

export interface ServingFlags {
  readonly maxRequestsInflight: number
  readonly maxMutatingRequestsInflight: number
  readonly requestTimeout: number
  readonly auditPolicyFile?: string
  readonly auditLogPath?: string
  readonly auditLogMaxage?: number
  readonly auditLogMaxbackup?: number
  readonly auditLogMaxsize: number
  readonly auditWebhookConfigFile?: string
  readonly auditWebhookBatchBufferSize: number
  readonly auditWebhookBatchMaxSize: number
  readonly auditWebhookBatchMaxWait: number
  readonly auditWebhookInitialBackoff: number
}

export function addServingFlags(command: Command): Command {
  return command
    .option(
      '--max-requests-inflight <n>',
      'added to --max-mutating-requests-inflight to give the concurrency limit that priority levels share',
      count,
      400,
    )
    .option('--max-mutating-requests-inflight <n>', 'see --max-requests-inflight', count, 200)
    .option(
      '--request-timeout <duration>',
      'timeout for requests that are not long-running',
      parseDurationFlag,
      60_000,
    )
    .option('--audit-policy-file <file>', 'audit policy file')
    .option('--audit-log-path <file>', 'file for audit events as JSON lines, or - for standard output')
    .option(
      '--audit-log-maxsize <MB>',
      'size at which the audit log is rotated; since 1.36, 0 means never',
      count,
      100,
    )
    .option(
      '--audit-log-maxbackup <n>',
      'number of rotated files to keep; 0 keeps all (default: 100; before 1.36, 0)',
      count,
    )
    .option(
      '--audit-log-maxage <days>',
      'days to keep rotated files; 0 keeps them forever (default: 366; before 1.36, 0)',
      count,
    )
    .option('--audit-webhook-config-file <file>', 'kubeconfig of the audit webhook')
    .option(
      '--audit-webhook-batch-buffer-size <n>',
      'number of events to buffer before dropping new ones',
      count,
      10_000,
    )
    .option('--audit-webhook-batch-max-size <n>', 'maximum number of events in a batch', count, 400)
    .option(
      '--audit-webhook-batch-max-wait <duration>',
      'how long to wait before sending a partial batch',
      parseDurationFlag,
      30_000,
    )
    .option(
      '--audit-webhook-initial-backoff <duration>',
      'delay before the first retry of a batch',
      parseDurationFlag,
      10_000,
    )
}

/** @throws CliError naming the invalid flag */
export async function readServing(
  files: Files,
  flags: ServingFlags,
  minor: number,
): Promise<Pick<ApiserverConfig, 'flowLimits' | 'requestTimeoutMs' | 'audit'>> {
  return {
    flowLimits: { readsMax: flags.maxRequestsInflight, writesMax: flags.maxMutatingRequestsInflight },
    requestTimeoutMs: flags.requestTimeout,
    audit: await readAudit(files, flags, minor),
  }
}

async function readAudit(
  files: Files,
  flags: ServingFlags,
  minor: number,
): Promise<AuditOptions | undefined> {
  const { auditPolicyFile, auditLogPath: path, auditWebhookConfigFile } = flags
  const hasSink = path !== undefined || auditWebhookConfigFile !== undefined
  if (auditPolicyFile === undefined) {
    if (hasSink)
      throw invalidFlag('--audit-policy-file', 'is missing: without a policy, no event is recorded')
    return undefined
  }
  if (!hasSink)
    throw invalidFlag('--audit-policy-file', 'needs --audit-log-path or --audit-webhook-config-file')
  const text = readFlagFile(files, '--audit-policy-file', auditPolicyFile)
  const webhook =
    auditWebhookConfigFile === undefined
      ? undefined
      : await readWebhook(files, '--audit-webhook-config-file', auditWebhookConfigFile, 'v1')
  return {
    policy: parseFlagValue('--audit-policy-file', () => parseAuditPolicy(text)),
    log:
      path === undefined
        ? undefined
        : { path: path === '-' ? '/dev/stdout' : path, ...retentionOf(flags, minor) },
    webhook: webhook && {
      webhook,
      bufferMax: flags.auditWebhookBatchBufferSize,
      batchMax: flags.auditWebhookBatchMaxSize,
      waitMsMax: flags.auditWebhookBatchMaxWait,
      backoffMs: flags.auditWebhookInitialBackoff,
    },
  }
}

/**
 * Returns the limits of the audit log. From Kubernetes 1.36, rotated files are deleted by default, and a size
 * of 0 means unlimited.
 */
function retentionOf(flags: ServingFlags, minor: number) {
  const [sizeOfZero, backups, days] = minor >= 36 ? [Number.POSITIVE_INFINITY, 100, 366] : [100, 0, 0]
  return {
    sizeMbMax: flags.auditLogMaxsize || sizeOfZero,
    backupsMax: flags.auditLogMaxbackup ?? backups,
    ageDaysMax: flags.auditLogMaxage ?? days,
  }
}
