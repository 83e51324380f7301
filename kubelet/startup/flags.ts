/** The flags of `skedia kubelet`, and how they are merged with `--config`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { CliError } from '../../lib/component/cli-error.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import { addNodeSettingsFlags, type NodeSettings } from './node-settings.ts'
import type { KubeletConfig } from '../index.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { readDefaultAddress, readHostname } from '../../lib/platform/node/hostname.ts'
import { integer } from '../../lib/component/integer-flag.ts'
import { type ApiAccessFlags, addApiAccessFlags } from '../../lib/component/api-access.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseBoolean,
  parseDurationFlag,
  parseAddress,
  parsePort,
} from '../../lib/component/component-flags.ts'
import type { Address } from '../../lib/platform/network.ts'
import { addDnsFlags, type DnsFlags } from '../../addons/dns/startup/flags.ts'
import { addFeatureFlags, type FeatureFlags, featuresOfFlags } from '../../lib/component/feature-flags.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { ComponentPlatform } from '../../lib/component/entry-point.ts'

export interface KubeletFlags extends ComponentFlags, FeatureFlags, ApiAccessFlags, DnsFlags, NodeSettings {
  readonly hostnameOverride: string
  readonly nodeIp: string
  readonly port: number
  readonly podCidr: string
  readonly rootDir: string
  readonly imageDir?: string
  readonly clusterDns?: string
  readonly clientCaFile: string
  readonly tlsCertFile: string
  readonly tlsPrivateKeyFile: string
  readonly nodeLabels?: Readonly<Record<string, string>>
  readonly registerWithTaints?: KubeletConfig['registerWithTaints']
  readonly evictionHard?: string
  readonly maxPods?: number
  readonly containerRuntime: 'runc' | 'fake'
  readonly containerRuntimeEndpoint?: string
  readonly cpuCfsQuotaPeriod?: number
  readonly maxContainerRestartPeriod?: number
  readonly imageCredentialProviderConfig?: string
  readonly imageCredentialProviderBinDir?: string
  readonly imagePullCredentialsVerificationPolicy?: string
  readonly podMaxPids?: number
  readonly runtimeRoot: string
  readonly cgroupRoot: string
  readonly podManifestPath?: string
  readonly hostProcessesFile?: string
  readonly localNodeId?: string
  readonly networkPolicyAddress?: Address
  readonly cniBinDir?: string
  readonly hostGateway?: string
  readonly hostLoopback?: string
  readonly fakeNodes?: number
  readonly config?: string
  readonly bootstrapKubeconfig?: string
  readonly rotateCertificates?: boolean
  readonly resolvConf?: string
  /** Fields of `--config` that have no effect. */
  readonly ignoredFields: readonly string[]
}

export function defineFlags(command: Command): Command {
  addApiAccessFlags(command)
    .option('--config <file>', 'KubeletConfiguration file; flags override it')
    .option(
      '--bootstrap-kubeconfig <file>',
      'credentials for requesting a certificate if --kubeconfig is missing',
    )
    .option('--rotate-certificates [bool]', 'renew the client certificate before it expires', parseBoolean)
    .option('--hostname-override <name>', 'node name; with --config, defaults to the hostname', 'n1')
    .option('--node-ip <ip,…>', 'node IP, one per family; with --config, it is detected', '127.0.0.1')
    .option('--port <port>', 'HTTPS port; 0 picks a free one', parsePort, 10_250)
    .option('--pod-cidr <cidr,…>', 'pod CIDR, one per family; no default with --config', '10.244.0.0/24')
    .option('--root-dir <path>', 'state directory (required; with --config, defaults to /var/lib/kubelet)')
    .option('--image-dir <path>', 'image store, which nodes may share (default: <root-dir>/images)')
    .option('--cluster-dns <ip,…>', 'DNS servers for pods')
    .option('--cluster-domain <domain>', 'cluster DNS domain', 'cluster.local')
    .option('--resolv-conf <file>', 'base resolver configuration for pods (default: detected)')
    .option('--client-ca-file <file>', 'CA that verifies client certificates (required)')
    .option('--tls-cert-file <file>', 'serving certificate (default: <root-dir>/kubelet.crt, or self-signed)')
    .option('--tls-private-key-file <file>', 'private key for --tls-cert-file')
    .option('--node-labels <key=value,…>', 'labels to add to the Node', parseLabels)
    .option('--register-with-taints <key=value:effect,…>', 'taints to register the Node with', parseTaints)
    .option('--eviction-hard <signal<amount,…>', "hard eviction thresholds (default: Kubernetes')")
    .option('--max-pods <n>', 'maximum number of pods', integer(1))
    .addOption(
      new Option('--container-runtime <kind>', 'fake simulates containers')
        .choices(['runc', 'fake'])
        .default('runc'),
    )
    .addOption(
      new Option('--container-runtime-endpoint <unix:///path>', 'use a CRI runtime, such as containerd')
        .argParser(parseEndpoint)
        .conflicts([
          'cniBinDir',
          'containerRuntime',
          'fakeNodes',
          'imageDir',
          'registryCaFile',
          'registryMirror',
          'runtimeHandler',
          'runtimeRoot',
        ]),
    )
  return addComponentFlags(addFeatureFlags(addDnsFlags(addNodeSettingsFlags(addPodFlags(command)))))
}

function addPodFlags(command: Command): Command {
  return command
    .option('--pod-infra-container-image <image>', 'ignored; a CRI runtime chooses its own sandbox image')
    .option('--pod-max-pids <n>', 'maximum number of processes per pod', integer(1))
    .option(
      '--cpu-cfs-quota-period <duration>',
      'period of CPU limits (default: 100ms)',
      durationBetween(1, 1000),
    )
    .option(
      '--max-container-restart-period <duration>',
      'longest CrashLoopBackOff (default: 5m)',
      durationBetween(1000, 300_000),
    )
    .addOption(
      new Option(
        '--image-pull-credentials-verification-policy <policy>',
        "whether a pod may use an image that was pulled with another pod's credentials",
      ).choices(['NeverVerifyPreloadedImages', 'NeverVerify']),
    )
    .addOption(
      new Option(
        '--image-credential-provider-config <file>',
        'programs that supply the credentials of registries',
      ).conflicts('fakeNodes'),
    )
    .option('--image-credential-provider-bin-dir <path>', 'the directory of those programs')
    .option('--cni-bin-dir <path,…>', 'directories with CNI plugins (default: the usual locations)')
    .option('--host-gateway <ip>', "the host's address; a registry there may use plain HTTP")
    .option('--host-loopback <ip>', "the address of the host's loopback, for pulls from localhost")
    .option('--runtime-root <path>', "runc's state directory", '/run/runc')
    .option('--cgroup-root <path>', "parent cgroup of the node's pods", '/skedia/node')
    .option('--pod-manifest-path <path>', 'static pod manifest, or a directory of them')
    .option(
      '--network-policy-address <ip:port>',
      "the same as skedia proxy's; pods then wait for their NetworkPolicies",
      parseAddress,
    )
    .option('--host-processes-file <file>', 'host processes to publish as mirror pods; written by skedia up')
    .option('--local-node-id <id>', 'keep its ids, /run and /var/log apart from the host; set by skedia up')
    .option('--fake-nodes <n>', 'run this many simulated nodes in one process', integer(1))
}

/** @throws CliError E_USAGE */
export async function resolveKubeletFlags(
  command: Command,
  { files, cwd }: ComponentPlatform,
): Promise<KubeletFlags> {
  const absolute = (path: string): string => (path.startsWith('/') ? path : `${cwd}/${path}`)
  const { config } = command.opts<KubeletFlags>()
  const ignoredFields = config === undefined ? [] : await applyConfigFile(files, command, absolute(config))
  const flags = command.opts<KubeletFlags>()
  const required = {
    '--root-dir': flags.rootDir,
    '--client-ca-file': flags.clientCaFile,
    '--node-ip': flags.nodeIp,
    // A CRI runtime assigns pod IPs itself.
    '--pod-cidr': flags.podCidr || flags.containerRuntimeEndpoint,
  }
  const missing = Object.entries(required)
    .filter(([, value]) => !value)
    .map(([flag]) => flag)
  if (missing.length > 0)
    throw usageError('skedia kubelet: required option not specified', missing.join(', '))
  const { gates } = featuresOfFlags(flags)
  if ((flags.cpuCfsQuotaPeriod ?? 100) !== 100 && !gates.CustomCPUCFSQuotaPeriod)
    throw usageError('cannot set the CPU quota period', 'the feature gate CustomCPUCFSQuotaPeriod is off')
  if (flags.maxContainerRestartPeriod !== undefined && !gates.KubeletCrashLoopBackOffMax)
    throw usageError(
      'cannot set the longest restart period',
      'the feature gate KubeletCrashLoopBackOffMax is off',
    )
  // Runtimes and plugins receive paths under the root, and have their own working directories.
  return { ...flags, ignoredFields, rootDir: absolute(flags.rootDir) }
}

/** Sets the options that are not on the command line from the file, or to upstream's defaults. */
async function applyConfigFile(files: Files, command: Command, path: string): Promise<readonly string[]> {
  const { parseKubeletConfigFile } = await import('./config-file.ts')
  const text = readFlagFile(files, '--config', path)
  let context = ''
  try {
    const { flags, ignoredFields } = parseKubeletConfigFile(text, path.slice(0, path.lastIndexOf('/')))
    const values = new Map([
      ['--root-dir', '/var/lib/kubelet'],
      ['--hostname-override', readHostname()],
      ['--node-ip', readDefaultAddress() ?? ''],
      ['--pod-cidr', ''],
      ...flags,
    ])
    for (const option of command.options) {
      const value = values.get(option.long ?? '')
      if (value === undefined || command.getOptionValueSource(option.attributeName()) === 'cli') continue
      context = `"${value}" (for ${option.long}): `
      command.setOptionValue(option.attributeName(), option.parseArg?.<unknown>(value, undefined) ?? value)
    }
    return ignoredFields
  } catch (error) {
    throw usageError(`cannot use --config ${path}`, context + messageOf(error))
  }
}

function usageError(message: string, found: string): CliError {
  return new CliError({ code: 'E_USAGE', message, found, fixes: [{ command: 'skedia kubelet --help' }] })
}

function durationBetween(minMs: number, maxMs: number): (text: string) => number {
  return (text) => {
    const durationMs = parseDurationFlag(text)
    if (durationMs >= minMs && durationMs <= maxMs) return durationMs
    throw new InvalidArgumentError(`expected ${minMs}ms to ${maxMs / 1000}s, found ${text}.`)
  }
}

function parseLabels(text: string): Readonly<Record<string, string>> {
  return Object.fromEntries(
    text.split(',').map((entry) => {
      const at = entry.indexOf('=')
      if (at < 1) throw new InvalidArgumentError(`expected <key>=<value>, found ${entry}.`)
      return [entry.slice(0, at), entry.slice(at + 1)]
    }),
  )
}

function parseTaints(text: string): KubeletConfig['registerWithTaints'] {
  return text.split(',').map((entry) => {
    const match = /^([^=:]+)(?:=([^:]*))?:(NoSchedule|PreferNoSchedule|NoExecute)$/.exec(entry)
    const [, key, value, effect] = match ?? []
    if (key === undefined || effect === undefined) {
      throw new InvalidArgumentError(`expected <key>=<value>:<effect>, found ${entry}.`)
    }
    return { key, effect, ...(value === undefined ? {} : { value }) }
  })
}

function parseEndpoint(text: string): string {
  const path = text.replace(/^unix:\/\//, '')
  if (path.startsWith('/')) return path
  throw new InvalidArgumentError('expected a socket, such as unix:///run/containerd/containerd.sock.')
}
