/**
 * `skedia upgrade`: starts a supervisor of this release, which takes a backup and then takes over the
 * cluster.
 */
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import type { SettingOptions } from '../../cluster/options/settings.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { systemctlOf, unitNameOf } from '../../cluster/lifecycle/systemd-unit.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { requireControl } from '../../cluster/supervisor/control-client.ts'
import { checkUpgrade } from '../../cluster/lifecycle/take-over.ts'
import { parseFeatureGates, parseKubernetesVersion } from '../../lib/component/feature-flags.ts'
import { outputForm } from '../output/steps.ts'
import type { Subcommand } from '../subcommand.ts'
import { openSelectedCluster } from './cluster-flags.ts'
import { addWaitingFlags, type OperationFlags } from './operation.ts'
import { spawnSupervisor } from './up-detach.ts'

type UpgradeFlags = OperationFlags & Pick<SettingOptions, 'kubernetesVersion' | 'featureGates'>

export const upgrade: Subcommand = {
  define: (command, choose) => {
    addWaitingFlags(command)
      .option('--kubernetes-version <version>', 'also raise the Kubernetes version', parseKubernetesVersion)
      .option('--feature-gates <name=bool,…>', 'also replace the feature gates', parseFeatureGates)
      .action(() => choose((shell) => runUpgrade(shell, command.opts<UpgradeFlags>())))
  },
}

async function runUpgrade(shell: Shell, flags: UpgradeFlags): Promise<number> {
  const { platform, found } = openSelectedCluster(shell, flags)
  const { cluster, dir } = found
  const { kubernetesVersion, featureGates, timeout } = flags
  requireControl(platform, found).close()
  checkUpgrade(cluster, flags)
  // The new supervisor must start inside the service, or systemd would treat the old one's exit as a crash.
  if (platform.files.exists(clusterPaths(dir).pidFile) && !shell.env['SKEDIA_SERVICE'])
    throw new CliError({
      code: 'E_UPGRADE',
      message: 'systemd runs this cluster',
      fixes: [
        {
          command: `${systemctlOf(shell)} reload ${unitNameOf(cluster)}`,
          why: 'runs the upgrade inside the service',
        },
        ...(kubernetesVersion
          ? [
              {
                command: `${systemctlOf(shell)} stop ${unitNameOf(cluster)} && skedia up --detach`,
                why: 'to raise the Kubernetes version, run the cluster outside the service once',
              },
            ]
          : []),
      ],
    })
  const gates = featureGates && Object.entries(featureGates).map((pair) => pair.join('='))
  return spawnSupervisor(
    shell,
    platform,
    { dir, form: outputForm(shell, flags), name: cluster.name, isQuiet: false },
    [
      ...['up', '--take-over', '--dir', dir],
      ...(kubernetesVersion ? [`--kubernetes-version=${kubernetesVersion}`] : []),
      ...(gates ? [`--feature-gates=${gates.join(',')}`] : []),
      ...(timeout ? [`--timeout=${Math.min(timeout, 3600)}`, `--step-timeout=${timeout}`] : []),
    ],
  )
}
