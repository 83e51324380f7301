/** `skedia why POD`: explains for each node why it was chosen or rejected. Read-only. */
import { Option } from 'commander'
import { pods } from '../../lib/api/core/pod.ts'
import { findCondition } from '../../lib/api/meta/conditions.ts'
import { ApiError, isNotFound } from '../../lib/api/meta/status.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import { CliError, exitCodes } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../../cluster/definition/cluster-file.ts'
import { nameFlag } from '../../cluster/host/messages/hints.ts'
import { findCluster } from '../../cluster/state/directory/location.ts'
import { schedulerConfigurationAt } from '../../scheduler/startup/configuration-file.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { DeadlineExceeded, withDeadline } from '../../lib/platform/clock.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import {
  decideAgain,
  defaultSchedulerSettings,
  type SchedulingExplanation,
  findRecordedDecision,
} from '../../scheduler/index.ts'
import { clientFromSettings, readApiAccess } from '../../lib/component/api-access.ts'
import { renderWhy, type WhyReport } from '../output/why-text.ts'
import type { Subcommand } from '../subcommand.ts'
import { addClusterFlags, type ClusterFlags } from './cluster-flags.ts'

interface WhyFlags extends ClusterFlags {
  readonly namespace?: string
  readonly now?: boolean
  readonly kubeconfig?: string
  readonly config?: string
  readonly json?: boolean
}

interface Inquiry {
  readonly platform: Platform
  readonly client: ComponentClient
  readonly pod: Pod
  /** The scheduler's configuration file. */
  readonly config: string | undefined
}

const listTimeoutMs = 30_000

export const why: Subcommand = {
  define: (command, choose) => {
    addClusterFlags(command)
      .argument('<pod>', "the pod's name")
      .option('-n, --namespace <name>', "the pod's namespace (default: from the kubeconfig)")
      .option('--now', 'evaluate every node now, instead of showing the recorded decision')
      .addOption(
        new Option('--kubeconfig <file>', 'kubeconfig of a cluster that skedia up does not manage').conflicts(
          ['name', 'dir'],
        ),
      )
      .option('--config <file>', 'try this KubeSchedulerConfiguration; implies --now')
      .option('--json', 'print the result as JSON')
      .action((pod: string) =>
        choose((shell) => runWhy(shell, pod.replace(/^(pods?|po)\//, ''), command.opts<WhyFlags>())),
      )
  },
}

async function runWhy(shell: Shell, name: string, flags: WhyFlags): Promise<number> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const found = flags.kubeconfig === undefined ? findCluster(shell, platform.files, flags) : undefined
  const kubeconfig = found ? clusterPaths(found.dir).kubeconfig : (flags.kubeconfig ?? '')
  const access = await readApiAccess(platform.files, { kubeconfig })
  const namespace = flags.namespace ?? access.context.namespace ?? 'default'
  const client = clientFromSettings(platform, access, 'skedia-why')
  try {
    const pod = await client.resource(pods, namespace).get(name)
    const recorded = flags.now || flags.config ? undefined : await findRecordedDecision(client, pod)
    const config = flags.config ?? found?.cluster.schedulerConfig
    const report: WhyReport = {
      pod: `${namespace}/${name}`,
      node: pod.spec.nodeName || undefined,
      nominatedNode: pod.status.nominatedNodeName || undefined,
      gates: (pod.spec.schedulingGates ?? []).map((gate) => gate.name),
      message: findCondition(pod.status.conditions, 'PodScheduled')?.message,
      schedulerName: pod.spec.schedulerName,
      recordedAt: recorded?.time,
      explanation: recorded?.explanation ?? (await dryRun({ platform, client, pod, config })),
    }
    shell.stdout.write(flags.json ? `${JSON.stringify({ v: 1, ...report })}\n` : renderWhy(report))
    return exitCodes.ok
  } catch (error) {
    if (!(error instanceof ApiError || error instanceof NetworkError || error instanceof DeadlineExceeded))
      throw error
    const command =
      found && !isNotFound(error)
        ? `skedia status${nameFlag(found)}`
        : `kubectl --kubeconfig ${kubeconfig} get pods -A`
    throw new CliError({
      code: 'E_POD',
      message: `cannot explain pod ${namespace}/${name}`,
      found: error.message,
      fixes: [{ command }],
      cause: error,
    })
  } finally {
    client.close()
  }
}

async function dryRun({
  platform,
  client,
  pod,
  config,
}: Inquiry): Promise<SchedulingExplanation | undefined> {
  const settings =
    config === undefined
      ? defaultSchedulerSettings()
      : (await schedulerConfigurationAt(platform.files, config)).settings
  const attempted = "list nodes, pods and volumes, which requires a scheduler's read permissions"
  return withDeadline({ clock: platform.clock, timeoutMs: listTimeoutMs, attempted }, (signal) =>
    decideAgain(platform, { client, settings, pod }, signal),
  )
}
