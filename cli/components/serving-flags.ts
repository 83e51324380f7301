/**
 * kube-apiserver's flags about how many requests it serves, for how long, and what it writes down of them.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { type ApiserverConfig, type AuditOptions, parseAuditPolicy } from '../../apiserver/index.ts'
import { readFlagFile } from '../../cluster/flag-file.ts'
import type { Files } from '../../platform/files.ts'
import { parsed, readWebhook } from './access-flags.ts'
import { wrong, parseDurationFlag } from './component-flags.ts'

export interface ServingFlags {
  readonly maxRequestsInflight: number
  readonly maxMutatingRequestsInflight: number
  readonly requestTimeout: number
  readonly auditPolicyFile?: string
  readonly auditLogPath?: string
  readonly auditLogMaxage: number
  readonly auditLogMaxbackup: number
  readonly auditLogMaxsize: number
  readonly auditWebhookConfigFile?: string
  readonly auditWebhookBatchBufferSize: number
  readonly auditWebhookBatchMaxSize: number
  readonly auditWebhookBatchMaxWait: number
  readonly auditWebhookInitialBackoff: number
}

/** Adds all of them. */
export function addServingFlags(command: Command): Command {
  return command
    .option(
      '--max-requests-inflight <n>',
      'requests under way at once; the priority levels share this and the next',
      count,
      400,
    )
    .option('--max-mutating-requests-inflight <n>', 'see --max-requests-inflight', count, 200)
    .option('--request-timeout <duration>', 'how long a request may take', parseDurationFlag, 60_000)
    .option('--audit-policy-file <file>', 'which requests are written down, and how much of them')
    .option('--audit-log-path <file>', 'where to, as lines of JSON; -: standard output')
    .option('--audit-log-maxsize <MB>', 'of one file', count, 100)
    .option('--audit-log-maxbackup <n>', 'older files that stay; 0: all', count, 0)
    .option('--audit-log-maxage <days>', 'that they stay; 0: for ever', count, 0)
    .option('--audit-webhook-config-file <file>', 'a kubeconfig that says who is sent the events')
    .option('--audit-webhook-batch-buffer-size <n>', 'events that wait; further ones are lost', count, 10_000)
    .option('--audit-webhook-batch-max-size <n>', 'events that are sent together', count, 400)
    .option(
      '--audit-webhook-batch-max-wait <duration>',
      'for others to be sent with',
      parseDurationFlag,
      30_000,
    )
    .option(
      '--audit-webhook-initial-backoff <duration>',
      'before events are sent again',
      parseDurationFlag,
      10_000,
    )
}

function count(text: string): number {
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError('expected a whole number.')
  return Number(text)
}

/**
 * The part of the API server's configuration that these flags say.
 * @throws CliError naming the flag that is wrong
 */
export async function readServing(
  files: Files,
  flags: ServingFlags,
): Promise<Pick<ApiserverConfig, 'flowLimits' | 'requestTimeoutMs' | 'audit'>> {
  return {
    flowLimits: { readsMax: flags.maxRequestsInflight, writesMax: flags.maxMutatingRequestsInflight },
    requestTimeoutMs: flags.requestTimeout,
    audit: await readAudit(files, flags),
  }
}

async function readAudit(files: Files, flags: ServingFlags): Promise<AuditOptions | undefined> {
  const { auditPolicyFile, auditLogPath: path, auditWebhookConfigFile } = flags
  const hasSink = path !== undefined || auditWebhookConfigFile !== undefined
  if (auditPolicyFile === undefined) {
    if (hasSink) throw wrong('--audit-policy-file', 'is missing: without it no event would be written down')
    return undefined
  }
  if (!hasSink)
    throw wrong('--audit-policy-file', 'needs --audit-log-path or --audit-webhook-config-file to write to')
  const text = readFlagFile(files, '--audit-policy-file', auditPolicyFile)
  const webhook =
    auditWebhookConfigFile === undefined
      ? undefined
      : await readWebhook(files, '--audit-webhook-config-file', auditWebhookConfigFile, 'v1')
  return {
    policy: parsed('--audit-policy-file', () => parseAuditPolicy(text)),
    log:
      path === undefined
        ? undefined
        : {
            path: path === '-' ? '/dev/stdout' : path,
            sizeMbMax: flags.auditLogMaxsize,
            backupsMax: flags.auditLogMaxbackup,
            ageDaysMax: flags.auditLogMaxage,
          },
    webhook: webhook && {
      webhook,
      bufferMax: flags.auditWebhookBatchBufferSize,
      batchMax: flags.auditWebhookBatchMaxSize,
      waitMsMax: flags.auditWebhookBatchMaxWait,
      backoffMs: flags.auditWebhookInitialBackoff,
    },
  }
}
