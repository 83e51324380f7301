/** The leader election flags of kube-controller-manager and kube-scheduler. */
import type { Command } from 'commander'
import type { LeaderElectionTimings } from '../client/index.ts'
import { parseBoolean, parseDurationFlag } from './component-flags.ts'

export interface LeaderElectionFlags {
  readonly identity?: string
  readonly leaderElect: boolean
  readonly leaderElectLeaseDuration: number
  readonly leaderElectRenewDeadline: number
  readonly leaderElectRetryPeriod: number
}

export function addLeaderElectionFlags(command: Command): Command {
  return command
    .option('--leader-elect [bool]', 'elect a leader; disable only for a single replica', parseBoolean, true)
    .option('--identity <name>', 'unique holder identity in the Lease (default: hostname and a random UUID)')
    .option(
      '--leader-elect-lease-duration <duration>',
      'how long a Lease is valid without renewal',
      parseDurationFlag,
      15_000,
    )
    .option(
      '--leader-elect-renew-deadline <duration>',
      'how long the leader tries to renew before it steps down',
      parseDurationFlag,
      10_000,
    )
    .option(
      '--leader-elect-retry-period <duration>',
      'interval between attempts to acquire or renew the Lease',
      parseDurationFlag,
      2_000,
    )
}

/**
 * Returns only the timings that a flag or the file sets. If any is set, a standby waits for the Lease to
 * expire instead of taking over early.
 */
export function leaderElectionTimingsOf(
  command: Command,
  file: Partial<LeaderElectionTimings> = {},
): Partial<LeaderElectionTimings> {
  const flags = command.opts<LeaderElectionFlags>()
  const given = <K extends keyof LeaderElectionFlags>(flag: K): LeaderElectionFlags[K] | undefined =>
    command.getOptionValueSource(flag) === 'default' ? undefined : flags[flag]
  return {
    leaseDurationMs: given('leaderElectLeaseDuration') ?? file.leaseDurationMs,
    renewDeadlineMs: given('leaderElectRenewDeadline') ?? file.renewDeadlineMs,
    retryPeriodMs: given('leaderElectRetryPeriod') ?? file.retryPeriodMs,
  }
}
