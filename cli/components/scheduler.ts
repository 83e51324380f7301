/**
 * `skedia scheduler`: one scheduler, with kube-scheduler's flags. A flag that is given wins over `--config`.
 */
import { type Command, Option } from 'commander'
import { CliError } from '../../cluster/cli-error.ts'
import { schedulerConfigurationAt } from '../../cluster/scheduler-configuration.ts'
import type { Shell } from '../../cluster/shell.ts'
import {
  defaultSettings,
  type SchedulerConfig,
  type SchedulerConfiguration,
  startScheduler,
} from '../../scheduler/index.ts'
import type { Subcommand } from '../subcommand.ts'
import { type ApiAccessFlags, addApiAccessFlags, clientOf, readApiAccess } from './api-access.ts'
import { addComponentFlags, type ComponentFlags, parseBoolean } from './component-flags.ts'
import { addLeaderElectionFlags, type LeaderElectionFlags } from './leader-election-flags.ts'
import { defaultLeaderIdentity } from './replica-names.ts'
import { runComponent } from './run-component.ts'

interface SchedulerFlags extends ComponentFlags, Partial<ApiAccessFlags>, LeaderElectionFlags {
  readonly config?: string
  readonly schedulerName?: string
  readonly leaderElect: boolean
  readonly leaderElectResourceName: string
  readonly leaderElectResourceNamespace: string
}

/** The verb. */
export const scheduler: Subcommand = {
  define: (command, choose) => {
    addApiAccessFlags(command, { isRequired: false })
      .option('--config <file>', 'a KubeSchedulerConfiguration: profiles, plugins, extenders')
      .addOption(
        new Option(
          '--scheduler-name <name>',
          'pods that name another are left alone (default: default-scheduler)',
        ).conflicts('config'),
      )
    addLeaderElectionFlags(command)
      .option(
        '--leader-elect [bool]',
        'false: schedule without a Lease, as the only replica',
        parseBoolean,
        true,
      )
      .option(
        '--leader-elect-resource-name <name>',
        'the Lease; a second scheduler needs its own',
        'kube-scheduler',
      )
      .option('--leader-elect-resource-namespace <name>', "the Lease's namespace", 'kube-system')
    addComponentFlags(command).action(() => choose((shell) => runScheduler(shell, command)))
  },
}

async function runScheduler(shell: Shell, command: Command): Promise<number> {
  const flags = command.opts<SchedulerFlags>()
  const file = flags.config === undefined ? undefined : await schedulerConfigurationAt(flags.config)
  const kubeconfig = flags.kubeconfig ?? file?.kubeconfig
  if (kubeconfig === undefined) {
    throw new CliError({
      code: 'E_USAGE',
      message:
        'skedia scheduler: --kubeconfig is required, or clientConnection.kubeconfig in the file of --config',
      fixes: [{ command: 'skedia scheduler --help', why: 'every flag' }],
    })
  }
  return runComponent({
    shell,
    name: flags.identity ?? 'scheduler',
    flags,
    start: async (platform) => {
      for (const field of file?.ignoredFields ?? [])
        platform.log.warn(`${flags.config}: ${field} has no effect`)
      const access = await readApiAccess({ ...flags, kubeconfig })
      const client = clientOf(platform, { ...access, rateLimit: file?.rateLimit }, 'skedia-scheduler')
      const running = await startScheduler(platform, {
        identity: flags.identity ?? defaultLeaderIdentity(platform.random),
        client,
        settings: file?.settings ?? defaultSettings(flags.schedulerName),
        leaderElection: leaderElectionOf(command, file?.leaderElection),
      })
      return {
        isLeading: () => running.isLeading(),
        close: async () => {
          await running.close()
          client.close()
        },
      }
    },
  })
}

function leaderElectionOf(
  command: Command,
  file: SchedulerConfiguration['leaderElection'] | undefined,
): NonNullable<SchedulerConfig['leaderElection']> {
  const flags = command.opts<SchedulerFlags>()
  const settled = <K extends keyof SchedulerFlags>(
    flag: K,
    ofFile: SchedulerFlags[K] | undefined,
  ): SchedulerFlags[K] =>
    command.getOptionValueSource(flag) === 'cli' ? flags[flag] : (ofFile ?? flags[flag])
  return {
    isEnabled: settled('leaderElect', file?.isEnabled),
    leaseName: settled('leaderElectResourceName', file?.leaseName),
    leaseNamespace: settled('leaderElectResourceNamespace', file?.leaseNamespace),
    leaseDurationMs: settled('leaderElectLeaseDuration', file?.leaseDurationMs),
    renewDeadlineMs: settled('leaderElectRenewDeadline', file?.renewDeadlineMs),
    retryPeriodMs: settled('leaderElectRetryPeriod', file?.retryPeriodMs),
  }
}
