/**
 * `skedia kubelet`: one node agent, with the kubelet's flags. With `--fake-nodes N` one process is the agent
 * of N nodes whose pods only pretend to run; their credentials are `<kubeconfig>/fake-<i>.kubeconfig`.
 */
import { InvalidArgumentError, Option } from 'commander'
import {
  addNodeSettingsFlags,
  type NodeSettings,
  readRegistryAuthorities,
} from '../../cluster/node-settings.ts'
import { readIdentity } from '../../cluster/pki.ts'
import type { Shell } from '../../cluster/shell.ts'
import { kubernetesVersion } from '../../cluster/version.ts'
import {
  createCriNodeHost,
  createFakeNodeHost,
  createLinuxNodeHost,
  type KubeletConfig,
  type NodeHost,
  startKubelet,
} from '../../kubelet/index.ts'
import { sleep } from '../../platform/clock.ts'
import type { TlsIdentity } from '../../platform/network.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import type { Component, Platform } from '../../platform/platform.ts'
import { Semaphore } from '../../platform/semaphore.ts'
import type { Subcommand } from '../subcommand.ts'
import { type ApiAccessFlags, addApiAccessFlags, clientOf, readApiAccess } from './api-access.ts'
import { addComponentFlags, type ComponentFlags, parsePort } from './component-flags.ts'
import { addDnsFlags, type DnsFlags, dnsPort } from './dns-flags.ts'
import { runComponent, startError } from './run-component.ts'

/** The defaults of upstream's kubeAPIQPS and kubeAPIBurst. */
const rateLimit = { perSecond: 50, burst: 100 } as const
/** Hundreds of simultaneous TLS handshakes in one process would all time out. */
const fakeStartsMax = 32

interface KubeletFlags extends ComponentFlags, ApiAccessFlags, DnsFlags, NodeSettings {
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
  readonly podMaxPids?: number
  readonly runtimeRoot: string
  readonly cgroupRoot: string
  readonly podManifestPath?: string
  readonly hostProcessesFile?: string
  readonly cniBinDir?: string
  readonly hostGateway?: string
  readonly fakeNodes?: number
}

/** The verb. */
export const kubelet: Subcommand = {
  define: (command, choose) => {
    addApiAccessFlags(command)
      .option('--hostname-override <name>', "the Node object's name", 'n1')
      .option('--node-ip <ip,…>', "the node's address; one per IP family", '127.0.0.1')
      .option('--port <port>', "the kubelet's server; 0 lets the system choose", parsePort, 10_250)
      .option(
        '--pod-cidr <cidr,…>',
        "the pods' addresses on this node; one range per IP family",
        '10.244.0.0/24',
      )
      .requiredOption('--root-dir <path>', "the node's own directory")
      .option('--image-dir <path>', 'images; nodes of one machine may share it (default: <root-dir>/images)')
      .option('--cluster-dns <ip,…>', "the pods' name servers")
      .option('--cluster-domain <domain>', "the cluster's DNS domain", 'cluster.local')
      .requiredOption('--client-ca-file <file>', 'who issues the certificates of those who may call it')
      .option('--tls-cert-file <file>', "certificate of the kubelet's server")
      .option('--tls-private-key-file <file>', 'its key')
      .option('--node-labels <key=value,…>', 'labels of the Node object', parseLabels)
      .option('--register-with-taints <key=value:effect,…>', 'taints of a new Node object', parseTaints)
      .option(
        '--eviction-hard <signal<amount,…>',
        "when pods are ended for want of memory, disk or process ids; Kubernetes' default",
      )
      .option('--max-pods <n>', 'pods that may run here', parseCount)
      .addOption(
        new Option('--container-runtime <kind>', 'fake: pods only pretend to run')
          .choices(['runc', 'fake'])
          .default('runc'),
      )
      .addOption(
        new Option(
          '--container-runtime-endpoint <unix:///path>',
          'run pods by this CRI runtime, such as containerd',
        )
          .argParser(parseEndpoint)
          .conflicts([
            'containerRuntime',
            'fakeNodes',
            'imageDir',
            'registryCaFile',
            'registryMirror',
            'runtimeHandler',
            'runtimeRoot',
          ]),
      )
      .option('--pod-max-pids <n>', 'processes that one pod may have', parseCount)
      .option('--cni-bin-dir <path,…>', 'directories with CNI plugins (default: the usual locations)')
      .option('--host-gateway <ip>', "the host's address; a registry there may use plain HTTP")
      .option('--runtime-root <path>', 'where runc keeps its state', '/run/runc')
      .option('--cgroup-root <path>', "control group above all of this node's pods", '/skedia/node')
      .option('--pod-manifest-path <path>', 'a folder of static pods, which run without an apiserver')
      .option('--host-processes-file <file>', 'processes to show as pods of kube-system; skedia up writes it')
      .option('--fake-nodes <n>', 'be the agent of so many pretended nodes', parseCount)
    addComponentFlags(addDnsFlags(addNodeSettingsFlags(command))).action(() =>
      choose((shell) => runKubelet(shell, command.opts<KubeletFlags>())),
    )
  },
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

function parseCount(text: string): number {
  const number = Number(text)
  if (/^\d+$/.test(text) && number > 0) return number
  throw new InvalidArgumentError('expected a whole number above 0.')
}

function parseEndpoint(text: string): string {
  const path = text.replace(/^unix:\/\//, '')
  if (path.startsWith('/')) return path
  throw new InvalidArgumentError('expected a socket, such as unix:///run/containerd/containerd.sock.')
}

function runKubelet(shell: Shell, given: KubeletFlags): Promise<number> {
  // Runtimes and plugins are told paths below it, and have working directories of their own.
  const flags = {
    ...given,
    rootDir: given.rootDir.startsWith('/') ? given.rootDir : `${shell.cwd}/${given.rootDir}`,
  }
  const isMany = flags.fakeNodes !== undefined
  return runComponent({
    shell,
    name: isMany ? 'fake' : flags.hostnameOverride,
    flags,
    start: (platform) => (isMany ? startFakes(platform, flags) : startOne(platform, flags, shell)),
  })
}

async function startOne(platform: Platform, flags: KubeletFlags, shell: Shell): Promise<Component> {
  const client = clientOf(platform, { ...(await readApiAccess(flags)), rateLimit }, 'skedia-kubelet')
  const host = await hostOf(platform, flags, shell)
  const running = await startKubelet(
    platform,
    {
      ...configOf(flags),
      client,
      serverTls: serverIdentity(flags, flags.tlsCertFile, flags.tlsPrivateKeyFile),
    },
    host,
  )
  const standby = await standbyDns(platform, flags)
  return {
    close: async () => {
      await standby?.close()
      await running.close()
      await host.runtime.close()
      client.close()
    },
  }
}

/** The node's name server is in another process; this one answers while that is gone. */
async function standbyDns(platform: Platform, flags: KubeletFlags): Promise<Component | undefined> {
  const [host] = flags.clusterDns?.split(',') ?? []
  if (host === undefined || flags.dnsStateFile === undefined) return undefined
  const { startDnsWith } = await import('./dns.ts')
  return startDnsWith(platform, flags, { host, port: dnsPort }, undefined)
}

function configOf(flags: KubeletFlags): Omit<KubeletConfig, 'client' | 'serverTls'> {
  return {
    nodeName: flags.hostnameOverride,
    rootDir: flags.rootDir,
    address: flags.nodeIp.replace(/,.*$/, ''),
    otherAddress: flags.nodeIp.split(',')[1],
    port: flags.port,
    podCidr: flags.podCidr,
    clusterDns: flags.clusterDns?.split(','),
    clusterDomain: flags.clusterDomain,
    nodeLabels: flags.nodeLabels,
    registerWithTaints: flags.registerWithTaints,
    evictionHard: flags.evictionHard,
    maxPods: flags.maxPods,
    podPidsLimit: flags.podMaxPids,
    podManifestPath: flags.podManifestPath,
    hostProcessesFile: flags.hostProcessesFile,
    version: kubernetesVersion,
  }
}

async function hostOf(platform: Platform, flags: KubeletFlags, shell: Shell): Promise<NodeHost> {
  if (flags.containerRuntime === 'fake') return createFakeNodeHost(platform, { podCidr: flags.podCidr })
  const {
    containerRuntimeEndpoint: endpoint,
    hostnameOverride: nodeName,
    rootDir,
    podCidr,
    cgroupRoot,
    dnsRelay,
  } = flags
  const machine = { rootDir, podCidr, cgroupRoot, dnsRelay }
  if (endpoint !== undefined) return createCriNodeHost(platform, { ...machine, endpoint, nodeName })
  const mirrors = new Map<string, readonly string[]>()
  for (const [registry, url] of flags.registryMirror ?? [])
    mirrors.set(registry, [...(mirrors.get(registry) ?? []), url])
  return createLinuxNodeHost(platform, {
    ...machine,
    environment: shell.env,
    hostGateway: flags.hostGateway,
    cniBinDirs: flags.cniBinDir?.split(','),
    imagesDir: flags.imageDir,
    runtimeRoot: flags.runtimeRoot,
    runtimeHandlers: Object.fromEntries(flags.runtimeHandler ?? []),
    registryMirrors: Object.fromEntries(mirrors),
    registryAuthority: readRegistryAuthorities(platform.files, flags),
  })
}

/** Runs many fake nodes in one process, each with its own identity and connection. */
async function startFakes(platform: Platform, flags: KubeletFlags): Promise<Component> {
  const starting = new Semaphore(fakeStartsMax)
  const started = await Promise.all(
    Array.from({ length: flags.fakeNodes ?? 0 }, (_, index) =>
      // With one random stream, all nodes would pick the same apiserver and retry in step.
      starting.run(() =>
        startFake({ ...platform, random: platform.random.fork(`node/${index}`) }, flags, index),
      ),
    ),
  )
  return {
    close: async () => {
      await Promise.all(started.map((node) => node.close()))
    },
  }
}

/** Resolves when the node has registered, or after two seconds. */
async function startFake(platform: Platform, flags: KubeletFlags, index: number): Promise<Component> {
  const nodeName = `fake-${index + 1}`
  const prefix = `${flags.kubeconfig}/${nodeName}`
  const access = await readApiAccess({ ...flags, kubeconfig: `${prefix}.kubeconfig` })
  // The Lease renewal every 10 s already shows whether the apiserver is alive.
  const client = clientOf(platform, access, 'skedia-kubelet', { inFlightMax: 1, probeAfterMs: 15_000 })
  const podCidr = `10.${200 + Math.floor(index / 256)}.${index % 256}.0/24`
  const running = await startKubelet(
    platform,
    {
      ...configOf(flags),
      nodeName,
      podCidr,
      rootDir: `${flags.rootDir}/${nodeName}`,
      port: 0,
      client,
      pendingStatusDelayMs: 3_000,
      serverTls: serverIdentity(flags, `${prefix}-server.crt`, `${prefix}-server.key`),
    },
    createFakeNodeHost(platform, { podCidr }),
  )
  for (let polls = 0; polls < 20 && !running.isRegistered(); polls += 1) await sleep(platform.clock, 100)
  return { close: () => running.close().then(() => client.close()) }
}

function serverIdentity(
  flags: KubeletFlags,
  certificate: string | undefined,
  key: string | undefined,
): TlsIdentity {
  try {
    return readIdentity(createNodeFiles(), {
      ca: flags.clientCaFile,
      certificate: certificate ?? `${flags.rootDir}/kubelet.crt`,
      key: key ?? `${flags.rootDir}/kubelet.key`,
    })
  } catch (error) {
    throw startError(flags.hostnameOverride, error)
  }
}
