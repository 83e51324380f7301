/** The flags of Lease leader election, as kube-controller-manager and kube-scheduler have them. */
import type { Command } from 'commander'
import { parseDurationFlag } from './component-flags.ts'

export interface LeaderElectionFlags {
  readonly identity?: string
  readonly leaderElectLeaseDuration: number
  readonly leaderElectRenewDeadline: number
  readonly leaderElectRetryPeriod: number
}

/** Adds `--identity` and the three `--leader-elect-…` durations. */
export function addLeaderElectionFlags(command: Command): Command {
  return command
    .option('--identity <name>', 'unique holder identity in the Lease (default: hostname and a random UUID)')
    .option(
      '--leader-elect-lease-duration <duration>',
      'how long a Lease holds without renewal',
      parseDurationFlag,
      15_000,
    )
    .option(
      '--leader-elect-renew-deadline <duration>',
      'a leader that could not renew for so long steps down',
      parseDurationFlag,
      10_000,
    )
    .option('--leader-elect-retry-period <duration>', 'between two attempts', parseDurationFlag, 2_000)
}

/** The timings in milliseconds, by the names that the components know them by. */
export function leaderElectionTimingsOf(flags: LeaderElectionFlags) {
  return {
    leaseDurationMs: flags.leaderElectLeaseDuration,
    renewDeadlineMs: flags.leaderElectRenewDeadline,
    retryPeriodMs: flags.leaderElectRetryPeriod,
  }
}
