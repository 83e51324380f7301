/** `skedia controller-manager`: one controller manager, with kube-controller-manager's flags. */
import type { Command } from 'commander'
import { parseIpBlock, sizeOfBlock } from '../lib/api/meta/ip-address.ts'
import { createAccountClients } from '../lib/client/index.ts'
import { readFlagFile } from '../lib/component/flag-file.ts'
import { isDefined } from '../lib/platform/narrowing.ts'
import { startControllerManager } from './index.ts'
import type { Platform } from '../lib/platform/platform.ts'
import {
  type ApiAccessFlags,
  addApiAccessFlags,
  clientFromSettings,
  readApiAccess,
} from '../lib/component/api-access.ts'
import { addCloudFlags, type CloudFlags, cloudControllersFrom } from './startup/cloud-flags.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseBoolean,
  parseDurationFlag,
} from '../lib/component/component-flags.ts'
import { addFeatureFlags, type FeatureFlags, featuresOfFlags } from '../lib/component/feature-flags.ts'
import {
  addLeaderElectionFlags,
  type LeaderElectionFlags,
  leaderElectionTimingsOf,
} from '../lib/component/leader-election-flags.ts'
import { defaultLeaderIdentity } from '../lib/component/replica-names.ts'
import type { ReportedProblem } from '../lib/component/problem.ts'
import { type RunningComponent, runComponent } from '../lib/component/run-component.ts'
import { addSigningFlags, type SigningFlags, signingFrom } from './startup/signing-flags.ts'
import {
  addSecureServingFlags,
  openSecurePort,
  type SecureServingFlags,
} from '../lib/component/secure-serving.ts'
import { type ComponentPlatform, parseFlags } from '../lib/component/entry-point.ts'

interface ControllerManagerFlags
  extends ComponentFlags,
    FeatureFlags,
    ApiAccessFlags,
    LeaderElectionFlags,
    CloudFlags,
    SecureServingFlags,
    SigningFlags {
  readonly allocateNodeCidrs?: boolean
  readonly serviceClusterIpRange?: string
  readonly controllers: string
  readonly rootCaFile: string
  readonly serviceAccountPrivateKeyFile?: string
  readonly clusterCidr?: string
  readonly nodeCidrMaskSizeIpv4?: number
  readonly nodeCidrMaskSizeIpv6?: number
  readonly nodeMonitorPeriod?: number
  readonly nodeMonitorGracePeriod?: number
  readonly useServiceAccountCredentials: boolean
}

const securePort = 10_257
const userAgent = 'skedia-controller-manager'

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const command = parseFlags(defineFlags, argv)
  const flags = command.opts<ControllerManagerFlags>()
  const name = flags.identity ?? 'controller-manager'
  return runComponent(platform, { name, flags, start: (platform) => start(platform, command, argv) })
}

export function defineFlags(command: Command): Command {
  addApiAccessFlags(command)
    .option('--controllers <name,…>', 'controllers to run: * enables all, -name disables one', '*')
    .requiredOption('--root-ca-file <file>', 'CA to publish in every namespace as kube-root-ca.crt')
    .option(
      '--service-account-private-key-file <file>',
      'private key that signs ServiceAccount token Secrets',
    )
    .option('--cluster-name <name>', 'accepted for compatibility; no controller uses it')
    .option(
      '--allocate-node-cidrs [bool]',
      'assign pod ranges to nodes (default: true if --cluster-cidr is set)',
      parseBoolean,
    )
    .option(
      '--service-cluster-ip-range <cidr,…>',
      'Service address ranges, which --cluster-cidr must not overlap',
    )
    .option(
      '--node-monitor-period <duration>',
      'how often nodes are checked (default: 5s)',
      parseDurationFlag,
    )
    .option(
      '--node-monitor-grace-period <duration>',
      'how long a node may be silent; kubelets report every 10s (default: 50s)',
      parseDurationFlag,
    )
    .option('--cluster-cidr <cidr,…>', 'pod address ranges, one per IP family')
    .option(
      '--node-cidr-mask-size-ipv4 <bits>',
      "prefix length of a node's IPv4 pod range (default: 24)",
      Number,
    )
    .option(
      '--node-cidr-mask-size-ipv6 <bits>',
      "prefix length of a node's IPv6 pod range (default: 64)",
      Number,
    )
    .option(
      '--use-service-account-credentials [true|false]',
      'run each controller as its own ServiceAccount',
      parseBoolean,
      true,
    )
  addSigningFlags(addLeaderElectionFlags(command))
  addSecureServingFlags(command, securePort)
  return addComponentFlags(addFeatureFlags(addCloudFlags(command)))
}

async function start(
  platform: Platform,
  command: Command,
  args: readonly string[],
): Promise<RunningComponent> {
  const flags = command.opts<ControllerManagerFlags>()
  const { files } = platform
  const access = await readApiAccess(files, flags)
  const client = clientFromSettings(platform, access, userAgent)
  const accounts = flags.useServiceAccountCredentials
    ? createAccountClients(platform, {
        root: client,
        pool: client.pool,
        namespace: 'kube-system',
        servers: access.servers,
        certificateAuthority: access.context.tls?.certificateAuthority,
        userAgent,
      })
    : undefined
  const key = flags.serviceAccountPrivateKeyFile
  const server = await openSecurePort(platform, flags, {
    defaultPort: securePort,
    component: 'kube-controller-manager',
    features: featuresOfFlags(flags),
    args,
  })
  const manager = await startControllerManager(platform, {
    identity: flags.identity ?? defaultLeaderIdentity(platform.random),
    features: featuresOfFlags(flags),
    client,
    ...(accounts ? { clientOf: (account: string) => accounts.for(account) } : {}),
    controllers: flags.controllers.split(','),
    rootCa: readFlagFile(files, '--root-ca-file', flags.rootCaFile),
    ...(key === undefined
      ? {}
      : {
          serviceAccountPrivateKey: readFlagFile(files, '--service-account-private-key-file', key),
        }),
    nodeMonitor: { periodMs: flags.nodeMonitorPeriod, graceMs: flags.nodeMonitorGracePeriod },
    clusterCidr: podRangesOf(flags),
    isOnlyReplica: !flags.leaderElect,
    nodeCidrMaskSizes: { IPv4: flags.nodeCidrMaskSizeIpv4, IPv6: flags.nodeCidrMaskSizeIpv6 },
    ...signingFrom(files, flags),
    leaderElection: leaderElectionTimingsOf(command),
    cloudControllers: cloudControllersFrom(platform, flags),
  })
  return {
    isLeading: () => manager.isLeading(),
    stall: () => client.pool.outage ?? manager.stall(),
    problems: () => waitProblems(manager.waits()),
    detail: () => manager.status(),
    close: async () => {
      await manager.close()
      await server?.close()
      accounts?.close()
      client.close()
    },
  }
}

function waitProblems([first, ...more]: readonly string[]): readonly ReportedProblem[] {
  if (first === undefined) return []
  const message = more.length > 0 ? `${first} (and ${more.length} more)` : first
  const fixes = [{ command: 'kubectl get apiservices', why: 'repair or delete any that is not available' }]
  return [{ code: 'deletion-waiting', severity: 'warning', message, fixes }]
}

/** @throws if pods could be given the addresses of Services */
function podRangesOf({
  allocateNodeCidrs,
  clusterCidr,
  serviceClusterIpRange,
}: ControllerManagerFlags): string | undefined {
  if (allocateNodeCidrs === false) return undefined
  if (allocateNodeCidrs && !clusterCidr) throw new Error('--allocate-node-cidrs requires --cluster-cidr')
  const blocksOf = (list = '') =>
    list
      .split(',')
      .map((cidr) => parseIpBlock(cidr))
      .filter(isDefined)
  for (const a of blocksOf(clusterCidr))
    for (const b of blocksOf(serviceClusterIpRange))
      if (a.family === b.family && a.first < b.first + sizeOfBlock(b) && b.first < a.first + sizeOfBlock(a))
        throw new Error('--cluster-cidr overlaps --service-cluster-ip-range')
  return clusterCidr
}
