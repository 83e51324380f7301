/** `skedia kubelet` runs one node. With `--fake-nodes N`, one process runs N simulated nodes. */
import type { PooledApiClient } from '../lib/client/index.ts'
import { readFlagFile } from '../lib/component/flag-file.ts'
import { readRegistryCas } from './startup/node-settings.ts'
import {
  CredentialProviders,
  createCriNodeHost,
  createFakeNodeHost,
  createLinuxNodeHost,
  type KubeletConfig,
  type NodeHost,
  parseCredentialProviders,
  startKubelet,
} from './index.ts'
import type { TlsIdentity } from '../lib/platform/network.ts'
import type { Component, Platform } from '../lib/platform/platform.ts'
import { clientFromSettings, readApiAccess } from '../lib/component/api-access.ts'
import { dnsPort } from '../addons/dns/startup/flags.ts'
import { startFakeNodes } from './startup/fake-nodes.ts'
import { featuresOfFlags } from '../lib/component/feature-flags.ts'
import { exposeExpiry } from './startup/certificate-metrics.ts'
import { defineFlags, type KubeletFlags, resolveKubeletFlags } from './startup/flags.ts'
import { runComponent, type RunningComponent, componentStartError } from '../lib/component/run-component.ts'
import { parseFlagValue } from '../lib/component/component-flags.ts'
import { readIdentity } from '../lib/component/live-identity.ts'
import { type ComponentPlatform, parseFlags } from '../lib/component/entry-point.ts'
import type { Files } from '../lib/platform/files.ts'
import type { LinuxKernel } from './host/linux-node-host.ts'

/** The defaults of upstream's kubeAPIQPS and kubeAPIBurst. */
const rateLimit = { perSecond: 50, burst: 100 } as const

export { defineFlags }

/** `kernel` replaces this machine's, for a simulation. */
export async function run(
  platform: ComponentPlatform,
  argv: readonly string[],
  kernel?: LinuxKernel,
): Promise<void> {
  const flags = await resolveKubeletFlags(parseFlags(defineFlags, argv), platform)
  const isMany = flags.fakeNodes !== undefined
  // Containers that are not root must be able to read their root directory and volumes.
  platform.setUmask(0o022)
  return runComponent(platform, {
    name: isMany ? 'fake' : flags.hostnameOverride,
    flags,
    start: (platform) =>
      isMany
        ? startFakeNodes(platform, flags, configOf(flags), (prefix) =>
            serverIdentity(platform.files, flags, `${prefix}.crt`, `${prefix}.key`),
          )
        : startOne(platform, flags, argv, kernel),
  })
}

async function startOne(
  platform: ComponentPlatform,
  flags: KubeletFlags,
  args: readonly string[],
  kernel?: LinuxKernel,
): Promise<RunningComponent> {
  const { ignoredFields, resolvConf } = flags
  if (ignoredFields.length > 0)
    platform.log.warn('ignoring unsupported fields of --config', { fields: ignoredFields.join(', ') })
  const credentialProviders = readCredentialProviders(platform, flags)
  const host = await hostOf(platform, flags, kernel)
  const { client, close: closeClient } = await openClient(platform, flags)
  const identity = await ownServerIdentity(platform, flags)
  exposeExpiry(platform, flags.rootDir, 'server', identity)
  const running = await startKubelet(
    platform,
    {
      ...configOf(flags),
      client,
      args,
      credentialProviders,
      serverTls: withLiveCa(platform, flags, identity),
    },
    resolvConf === undefined ? host : { ...host, resolvConf: () => platform.files.readText(resolvConf) },
  )
  const standby = await standbyDns(platform, flags)
  return {
    stall: () => client.pool.outage ?? running.diskFailure(),
    podFaults: host.podFaults,
    problems: () => running.problems(),
    detail: () => ({ hasStaleVolumes: running.hasStaleVolumes() }),
    close: async () => {
      await standby?.close()
      await running.close()
      await host.runtime.close()
      await closeClient()
    },
  }
}

/** @throws Error if the configuration is invalid, or a program is missing */
function readCredentialProviders(platform: Platform, flags: KubeletFlags): CredentialProviders | undefined {
  const { imageCredentialProviderConfig: path, imageCredentialProviderBinDir: directory = '' } = flags
  if (path === undefined) return undefined
  const flag = '--image-credential-provider-config'
  const text = readFlagFile(platform.files, flag, path)
  const providers = parseFlagValue(flag, () => parseCredentialProviders(text))
  for (const { name, token } of providers) {
    if (!directory || !platform.files.exists(`${directory}/${name}`))
      throw new Error(`--image-credential-provider-bin-dir has no program ${name}`)
    if (token && !featuresOfFlags(flags).gates.KubeletServiceAccountTokenForCredentialProviders)
      throw new Error(
        `${flag}: tokenAttributes need the gate KubeletServiceAccountTokenForCredentialProviders`,
      )
  }
  return new CredentialProviders(platform, providers, directory)
}

async function openClient(
  platform: Platform,
  flags: KubeletFlags,
): Promise<{ readonly client: PooledApiClient; readonly close: () => Promise<void> }> {
  // The X.509 library is slow to load, and the nodes of a managed cluster do not need it.
  const load = () => import('./startup/credentials.ts')
  if (flags.bootstrapKubeconfig !== undefined)
    await (await load()).bootstrapKubeconfig(platform, flags, flags.bootstrapKubeconfig)
  const access = { ...(await readApiAccess(platform.files, flags)), rateLimit }
  if (flags.rotateCertificates) return (await load()).openRotatingClient(platform, flags, access)
  exposeExpiry(platform, flags.rootDir, 'client', access.context.tls)
  const client = clientFromSettings(platform, access, 'skedia-kubelet')
  return { client, close: async () => client.close() }
}

/** Without a serving certificate the kubelet uses a self-signed one, as upstream does. */
async function ownServerIdentity({ files }: Platform, flags: KubeletFlags): Promise<TlsIdentity> {
  const { tlsCertFile, tlsPrivateKeyFile, hostnameOverride: name } = flags
  if (tlsCertFile || tlsPrivateKeyFile || files.exists(`${flags.rootDir}/kubelet.crt`))
    return serverIdentity(files, flags, tlsCertFile, tlsPrivateKeyFile)
  const { createSelfSigned } = await import('../lib/platform/node/certificates.ts')
  const pair = await createSelfSigned({
    commonName: name,
    dnsNames: [name],
    ipAddresses: flags.nodeIp.split(','),
    days: 365,
  })
  return { ...pair, certificateAuthority: readFlagFile(files, '--client-ca-file', flags.clientCaFile) }
}

/**
 * Returns an identity that rereads the client CA file for each new connection. While the file is missing or
 * empty, the last CA stays in use.
 */
function withLiveCa({ files }: Platform, flags: KubeletFlags, identity: TlsIdentity): TlsIdentity {
  if (!featuresOfFlags(flags).gates.ReloadKubeletClientCAFile) return identity
  let ca = identity.certificateAuthority
  return {
    ...identity,
    get certificateAuthority() {
      ca = (files.exists(flags.clientCaFile) && files.readText(flags.clientCaFile)) || ca
      return ca
    },
  }
}

/** Serves cluster DNS while the node's proxy, which normally does, is down. */
async function standbyDns(platform: Platform, flags: KubeletFlags): Promise<Component | undefined> {
  const [host] = flags.clusterDns?.split(',') ?? []
  if (host === undefined || flags.dnsStateFile === undefined) return undefined
  const { startDnsWith } = await import('../addons/dns/main.ts')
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
    networkPolicyAddress: flags.networkPolicyAddress,
    nodeLabels: flags.nodeLabels,
    registerWithTaints: flags.registerWithTaints,
    evictionHard: flags.evictionHard,
    allowedUnsafeSysctls: flags.allowedUnsafeSysctls,
    maxPods: flags.maxPods,
    podPidsLimit: flags.podMaxPids,
    cpuPeriodUs: flags.cpuCfsQuotaPeriod && Math.round(1000 * flags.cpuCfsQuotaPeriod),
    restartDelayMsMax: flags.maxContainerRestartPeriod,
    sharesPrivateImages: flags.imagePullCredentialsVerificationPolicy === 'NeverVerify',
    podManifestPath: flags.podManifestPath,
    hostProcessesFile: flags.hostProcessesFile,
    features: featuresOfFlags(flags),
  }
}

async function hostOf(
  platform: ComponentPlatform,
  flags: KubeletFlags,
  kernel?: LinuxKernel,
): Promise<NodeHost & Pick<RunningComponent, 'podFaults'>> {
  if (flags.containerRuntime === 'fake') return createFakeNodeHost(platform, { podCidr: flags.podCidr })
  const {
    containerRuntimeEndpoint: endpoint,
    hostnameOverride: nodeName,
    rootDir,
    podCidr,
    cgroupRoot,
    dnsRelay,
  } = flags
  const machine = {
    rootDir,
    podCidr,
    cgroupRoot,
    dnsRelay,
    localNodeId: flags.localNodeId,
    createsDisks: flags.volumeType === 'disk',
  }
  if (endpoint !== undefined) return createCriNodeHost(platform, { ...machine, endpoint, nodeName })
  const mirrors = new Map<string, readonly string[]>()
  for (const [registry, url] of flags.registryMirror ?? [])
    mirrors.set(registry, [...(mirrors.get(registry) ?? []), url])
  const options = {
    ...machine,
    environment: platform.env,
    hostGateway: flags.hostGateway,
    hostLoopback: flags.hostLoopback,
    cniBinDirs: flags.cniBinDir?.split(','),
    imagesDir: flags.imageDir,
    runtimeRoot: flags.runtimeRoot,
    runtimeHandlers: Object.fromEntries(flags.runtimeHandler ?? []),
    registryMirrors: Object.fromEntries(mirrors),
    registryCa: readRegistryCas(platform.files, flags),
  }
  return createLinuxNodeHost(platform, options, kernel)
}

function serverIdentity(
  files: Files,
  flags: KubeletFlags,
  certificate: string | undefined,
  key: string | undefined,
): TlsIdentity {
  try {
    return readIdentity(files, {
      ca: flags.clientCaFile,
      certificate: certificate ?? `${flags.rootDir}/kubelet.crt`,
      key: key ?? `${flags.rootDir}/kubelet.key`,
    })
  } catch (error) {
    throw componentStartError(flags.hostnameOverride, error)
  }
}
