/** `skedia scheduler`, with kube-scheduler's flags. Flags override `--config`. */
import { type Command, Option } from 'commander'
import { CliError } from '../lib/component/cli-error.ts'
import { schedulerConfigurationAt } from './startup/configuration-file.ts'
import {
  defaultSchedulerSettings,
  type SchedulerConfig,
  type SchedulerConfiguration,
  startScheduler,
} from './index.ts'
import {
  type ApiAccessFlags,
  addApiAccessFlags,
  clientFromSettings,
  readApiAccess,
} from '../lib/component/api-access.ts'
import { addComponentFlags, type ComponentFlags } from '../lib/component/component-flags.ts'
import { addFeatureFlags, type FeatureFlags, featuresOfFlags } from '../lib/component/feature-flags.ts'
import {
  addLeaderElectionFlags,
  type LeaderElectionFlags,
  leaderElectionTimingsOf,
} from '../lib/component/leader-election-flags.ts'
import { defaultLeaderIdentity } from '../lib/component/replica-names.ts'
import { runComponent } from '../lib/component/run-component.ts'
import {
  addSecureServingFlags,
  openSecurePort,
  type SecureServingFlags,
} from '../lib/component/secure-serving.ts'
import { type ComponentPlatform, parseFlags } from '../lib/component/entry-point.ts'

interface SchedulerFlags
  extends ComponentFlags,
    FeatureFlags,
    Partial<ApiAccessFlags>,
    LeaderElectionFlags,
    SecureServingFlags {
  readonly config?: string
  readonly schedulerName?: string
  readonly leaderElectResourceName: string
  readonly leaderElectResourceNamespace: string
}

const securePort = 10_259

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const command = parseFlags(defineFlags, argv)
  const flags = command.opts<SchedulerFlags>()
  const file =
    flags.config === undefined ? undefined : await schedulerConfigurationAt(platform.files, flags.config)
  const kubeconfig = flags.kubeconfig ?? file?.kubeconfig
  if (kubeconfig === undefined) {
    throw new CliError({
      code: 'E_USAGE',
      message: 'skedia scheduler: --kubeconfig is required unless --config sets clientConnection.kubeconfig',
      fixes: [{ command: 'skedia scheduler --help', why: 'list all flags' }],
    })
  }
  return runComponent(platform, {
    name: flags.identity ?? 'scheduler',
    flags,
    start: async (platform) => {
      for (const field of file?.ignoredFields ?? [])
        platform.log.warn(`${flags.config}: ${field} has no effect`)
      const access = await readApiAccess(platform.files, { ...flags, kubeconfig })
      const client = clientFromSettings(
        platform,
        { ...access, rateLimit: file?.rateLimit },
        'skedia-scheduler',
      )
      const server = await openSecurePort(platform, flags, {
        defaultPort: securePort,
        component: 'kube-scheduler',
        features: featuresOfFlags(flags),
        args: argv,
      })
      const running = await startScheduler(platform, {
        identity: flags.identity ?? defaultLeaderIdentity(platform.random),
        features: featuresOfFlags(flags),
        client,
        settings: file?.settings ?? defaultSchedulerSettings(flags.schedulerName),
        leaderElection: leaderElectionOf(command, file?.leaderElection),
      })
      return {
        isLeading: () => running.isLeading(),
        stall: () => client.pool.outage ?? running.stall(),
        close: async () => {
          await running.close()
          await server?.close()
          client.close()
        },
      }
    },
  })
}

export function defineFlags(command: Command): Command {
  addApiAccessFlags(command, { isRequired: false })
    .option('--config <file>', 'a KubeSchedulerConfiguration: profiles, plugins, extenders')
    .addOption(
      new Option(
        '--scheduler-name <name>',
        'schedule only pods with this schedulerName (default: default-scheduler)',
      ).conflicts('config'),
    )
  addLeaderElectionFlags(command)

    .option(
      '--leader-elect-resource-name <name>',
      'name of the Lease; an additional scheduler needs its own',
      'kube-scheduler',
    )
    .option('--leader-elect-resource-namespace <name>', "the Lease's namespace", 'kube-system')
  return addComponentFlags(addFeatureFlags(addSecureServingFlags(command, securePort)))
}

function leaderElectionOf(
  command: Command,
  file: SchedulerConfiguration['leaderElection'] | undefined,
): NonNullable<SchedulerConfig['leaderElection']> {
  const flags = command.opts<SchedulerFlags>()
  const resolve = <K extends keyof SchedulerFlags>(
    flag: K,
    fromFile: SchedulerFlags[K] | undefined,
  ): SchedulerFlags[K] =>
    command.getOptionValueSource(flag) === 'cli' ? flags[flag] : (fromFile ?? flags[flag])
  return {
    isEnabled: resolve('leaderElect', file?.isEnabled),
    leaseName: resolve('leaderElectResourceName', file?.leaseName),
    leaseNamespace: resolve('leaderElectResourceNamespace', file?.leaseNamespace),
    ...leaderElectionTimingsOf(command, file),
  }
}
