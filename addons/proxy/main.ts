/**
 * `skedia proxy`: the Service proxy, with kube-proxy's flags. It programs its own network namespace. With
 * `--cluster-dns` it also serves cluster DNS from the same informers.
 */
import { type Command, Option } from 'commander'
import { createZPages } from '../../lib/api/z-pages.ts'
import { createInformers } from '../../lib/client/index.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import type { Address } from '../../lib/platform/network.ts'
import { listenForKubelet } from './policy-port.ts'
import { readHostname } from '../../lib/platform/node/hostname.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { TaskGroup } from '../../lib/platform/async/tasks.ts'
import { createKernelRules, startNetworkPolicies, startProxy } from './index.ts'
import { type ApiAccessFlags, addApiAccessFlags, apiClientFrom } from '../../lib/component/api-access.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseAddress,
  parsePort,
} from '../../lib/component/component-flags.ts'
import { startDnsWith } from '../dns/main.ts'
import { addDnsFlags, type DnsFlags, dnsPort } from '../dns/startup/flags.ts'
import { addFeatureFlags, type FeatureFlags, featuresOfFlags } from '../../lib/component/feature-flags.ts'
import { type RunningComponent, runComponent } from '../../lib/component/run-component.ts'
import { type ComponentPlatform, parseFlags } from '../../lib/component/entry-point.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'

interface ProxyFlags extends ComponentFlags, FeatureFlags, ApiAccessFlags, DnsFlags {
  readonly config?: string
  readonly hostnameOverride: string
  readonly proxyMode: 'nftables' | 'iptables' | 'ipvs' | 'none'
  readonly clusterCidr?: string
  readonly clusterDns?: string
  readonly apiBalancerPort?: number
  readonly networkPolicyAddress?: Address
  readonly statePrefix?: string
}

export async function run(platform: ComponentPlatform, argv: readonly string[]): Promise<void> {
  const command = parseFlags(defineFlags, argv)
  const ignoredFields = await applyConfiguration(platform, command, argv)
  const given = command.opts<ProxyFlags>()
  if (!given.kubeconfig) {
    const message = 'skedia proxy: --kubeconfig is required unless --config sets clientConnection.kubeconfig'
    throw new CliError({ code: 'E_USAGE', message, fixes: [{ command: 'skedia proxy --help' }] })
  }
  const flags = { ...given, hostnameOverride: given.hostnameOverride || readHostname() }
  const source = {
    component: 'kube-proxy',
    features: featuresOfFlags(flags),
    args: argv,
    clock: platform.clock,
  }
  const zPages = createZPages({ ...source, paths: ['/metrics', '/proxyMode'] })
  const mode = { status: 200, headers: { 'content-type': 'text/plain' }, body: flags.proxyMode }
  return runComponent(platform, {
    name: nameOf(flags),
    flags,
    pages: (path, accept) => (path === '/proxyMode' ? mode : zPages(path, accept)),
    start: (platform) => {
      for (const field of ignoredFields) platform.log.warn(`${flags.config}: ${field} has no effect`)
      return start(platform, flags)
    },
  })
}

export function defineFlags(command: Command): Command {
  addApiAccessFlags(command, { isRequired: false })
    .option('--config <file>', 'KubeProxyConfiguration file; flags override it')
    .option('--hostname-override <name>', 'name of the Node (default: the hostname)')
    .addOption(
      new Option('--proxy-mode <mode>', 'kernel backend for Services; none programs no rules')
        .choices(['nftables', 'iptables', 'ipvs', 'none'])
        .default('nftables'),
    )
    .option('--cluster-cidr <cidr>', 'pod address range; Service traffic from other sources is masqueraded')
    .option(
      '--api-balancer-port <port>',
      "send the kubernetes Service to this port of its endpoints' addresses",
      parsePort,
    )
    .option(
      '--network-policy-address <ip:port>',
      'address at which the kubelet asks whether a pod may start',
      parseAddress,
    )
    .option('--state-prefix <path>', 'prefix of the files that tell the next process what this one served')
    .option('--cluster-dns <ip>', 'local address on which to serve cluster DNS')
    .option('--cluster-domain <domain>', "the cluster's DNS domain", 'cluster.local')
  return addComponentFlags(addFeatureFlags(addDnsFlags(command)))
}

/** Sets the options from `--config`, with flags taking precedence. Returns the fields that it ignored. */
async function applyConfiguration(
  { files }: Platform,
  command: Command,
  argv: readonly string[],
): Promise<readonly string[]> {
  const { config } = command.opts<ProxyFlags>()
  if (config === undefined) return []
  const { parseProxyConfiguration } = await import('./startup/config-file.ts')
  try {
    const { args, ignoredFields } = parseProxyConfiguration(files.readText(config))
    command.parseOptions([...args, ...argv])
    return ignoredFields
  } catch (cause) {
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot use --config ${config}`,
      found: messageOf(cause),
      cause,
    })
  }
}

async function start(platform: Platform, flags: ProxyFlags): Promise<RunningComponent> {
  const { clusterDns, apiBalancerPort, networkPolicyAddress } = flags
  const client = await apiClientFrom(platform, flags, 'skedia-proxy')
  const tasks = new TaskGroup((error) => platform.fatal(error))
  const informers = createInformers(platform, client, tasks)
  const kernel = createKernelRules(platform.processes, { files: platform.files })
  const running = await startProxy(platform, {
    nodeName: flags.hostnameOverride,
    features: featuresOfFlags(flags),
    informers,
    mode: flags.proxyMode,
    clusterCidr: flags.clusterCidr ?? '',
    ownAddresses: clusterDns === undefined ? [] : [clusterDns],
    apiBalancerPort,
    kernel,
    statePrefix: flags.statePrefix,
  })
  const dns =
    clusterDns &&
    startDnsWith(
      platform,
      { ...flags, servesNodeNames: true },
      { host: clusterDns, port: dnsPort },
      informers,
    )
  const policies =
    flags.proxyMode === 'none'
      ? undefined
      : startNetworkPolicies(platform, {
          nodeName: flags.hostnameOverride,
          informers,
          kernel,
          dnsAddress: clusterDns,
          apiBalancerPort,
          onMissingTable: () => running.verifyNow(),
          isAwaited: networkPolicyAddress !== undefined,
          statePrefix: flags.statePrefix,
        })
  const policyPort =
    networkPolicyAddress && (await listenForKubelet(platform.network, networkPolicyAddress, policies))
  informers.start()
  return {
    stall: () => client.pool.outage ?? running.stall(),
    probe: (path) => running.probe(path),
    problems: () => policyProblems(nameOf(flags), policies?.failure()),
    detail: () => running.health(),
    close: async () => {
      if (dns) await dns.close()
      await policyPort?.close()
      await policies?.close()
      await running.close()
      await tasks.close()
      client.close()
    },
  }
}

function nameOf(flags: ProxyFlags): string {
  return flags.hostnameOverride.replace(/^n(\d+)$/, 'p$1')
}

/** The proxy stays ready, because Services also work on a kernel that cannot enforce policies. */
function policyProblems(name: string, failure: string | undefined): readonly ReportedProblem[] {
  if (failure === undefined) return []
  const message = `${name} cannot write the rules for NetworkPolicies (${failure})`
  const fixes = [{ command: `skedia logs ${name}`, why: 'see what it has tried' }]
  return [{ code: 'policies-not-enforced', severity: 'warning', message, fixes }]
}
