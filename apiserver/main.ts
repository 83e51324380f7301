/** `skedia apiserver`: one API server, with kube-apiserver's flags. */
import { type Command, Option } from 'commander'
import {
  type AdmissionOptions,
  type Apiserver,
  type ApiserverConfig,
  type DescriptionTable,
  type EncryptionRule,
  parseEncryptionConfiguration,
  startApiserver,
} from './index.ts'
import { CliError } from '../lib/component/cli-error.ts'
import { readFlagFile } from '../lib/component/flag-file.ts'
import type { ReportedProblem } from '../lib/component/problem.ts'
import { openStore, readStoreTls, type StoreConnectionFlags } from './startup/store-connection.ts'
import type { Platform } from '../lib/platform/platform.ts'
import { type AccessFlags, type AccessOptions, addAccessFlags, readAccess } from './startup/access-flags.ts'
import { type AdmissionFlags, addAdmissionFlags, readAdmission } from './startup/admission-flags.ts'
import {
  addComponentFlags,
  type ComponentFlags,
  parseBoolean,
  parsePort,
  parseFlagValue,
} from '../lib/component/component-flags.ts'
import {
  addFeatureFlags,
  type FeatureFlags,
  featuresOfFlags,
  type Switches,
} from '../lib/component/feature-flags.ts'
import { parseRuntimeConfig, runtimeConfigOf, unservedVersionsOf } from '../lib/component/runtime-config.ts'
import { liveIdentity, readIdentity } from '../lib/component/live-identity.ts'
import { readAccountKeys, checkAccountKeyFlags, type AccountKeyFlags } from './startup/account-key-flags.ts'
import { addNetworkFlags, bindHostsOf, parseAlias, type NetworkFlags } from './startup/network-flags.ts'
import { defaultApiserverName } from '../lib/component/replica-names.ts'
import { addRevokedGroupsFlag, revokedGroupsOf } from './startup/revoked-groups.ts'
import { runComponent, componentStartError } from '../lib/component/run-component.ts'
import { addServingFlags, readServing, type ServingFlags } from './startup/serving-flags.ts'
import { createSideThread } from './startup/side-thread.ts'
import { addStoreFlags } from './startup/store-access.ts'
import { describeStore } from './startup/store-servers.ts'
import { type ComponentPlatform, parseFlags } from '../lib/component/entry-point.ts'
import type { Files } from '../lib/platform/files.ts'

export interface ApiserverFlags
  extends AccountKeyFlags,
    ComponentFlags,
    StoreConnectionFlags,
    AccessFlags,
    AdmissionFlags,
    FeatureFlags,
    NetworkFlags,
    ServingFlags {
  readonly name?: string
  readonly runtimeConfig?: Switches
  readonly securePort: number
  readonly clientCaFile: string
  readonly tlsCertFile?: string
  readonly tlsPrivateKeyFile?: string
  readonly allowPrivileged?: boolean
  readonly certDir?: string
  readonly kubeletCertificateAuthority?: string
  readonly kubeletClientCertificate?: string
  readonly kubeletClientKey?: string
  readonly proxyClientCertFile?: string
  readonly proxyClientKeyFile?: string
  readonly serviceAccountIssuer: string
  readonly serviceAccountExtendTokenExpiration: boolean
  readonly apiAudiences?: readonly string[]
  readonly serviceClusterIpRange: string
  readonly clusterDomain: string
  /** The parsed authentication and authorization configuration. */
  readonly access?: AccessOptions
  readonly admission?: AdmissionOptions
  /** Path of the field descriptions that the build generates. */
  readonly descriptionsFile?: string
  readonly encryptionProviderConfig?: string
  readonly revokedGroupsFile?: string
  /** Set by `skedia envtest --controllers`. */
  readonly envtestNodes?: number
  /** The parsed encryption configuration. */
  readonly encryption?: readonly EncryptionRule[] | undefined
}

/**
 * The I/O that an apiserver needs besides its platform. A simulation replaces it to observe the store client,
 * and omits the side thread.
 */
interface ApiserverIo {
  readonly openStore: typeof openStore
  readonly createSideThread?: typeof createSideThread
  /** Replaces `startApiserver`, for a caller that runs further components in this process. */
  readonly start?: (platform: Platform, config: ApiserverConfig, flags: ApiserverFlags) => Promise<Apiserver>
}

export const processIo: ApiserverIo = { openStore, createSideThread }

export async function run(
  platform: ComponentPlatform,
  argv: readonly string[],
  io: ApiserverIo = processIo,
): Promise<void> {
  const { files } = platform
  const given = parseFlags(defineFlags, argv).opts<ApiserverFlags>()
  await ensureServingCertificate(files, given)
  const credentials = readCredentials(files, given)
  const { serving, ...policies } = await readPolicies(files, given)
  const flags = {
    ...given,
    ...policies,
    runtimeConfig: runtimeConfigOf(given),
    descriptionsFile: `${platform.root}/dist/descriptions.json`,
  }
  return runComponent(platform, {
    name: nameOf(flags),
    flags,
    start: async (platform) => {
      if (flags.kubeletCertificateAuthority === undefined)
        platform.log.warn("kubelets' certificates are not verified; set --kubelet-certificate-authority")
      for (const version of unservedVersionsOf(flags))
        platform.log.warn('--runtime-config turns on an API that Skedia does not serve', { version })
      const side = io.createSideThread?.(flags)
      const config: ApiserverConfig = {
        ...apiserverConfigOf(platform, flags, credentials, io),
        ...serving,
        ...(side && { side }),
        args: argv,
      }
      const running = await (io.start ?? startApiserver)(platform, config, flags)
      return {
        isReady: () => running.isReady(),
        stall: () => running.stall(),
        problems: () => (running.isOverloaded() ? [overloadProblem(nameOf(flags))] : []),
        detail: () => ({ store: describeStore(flags) }),
        close: async () => {
          await running.close()
          await side?.close()
          await config.store.close()
        },
      }
    },
  })
}

export function defineFlags(command: Command): Command {
  addStoreFlags(addAddressFlags(command))
    .requiredOption('--client-ca-file <file>', 'CA that verifies client certificates')
    .option('--tls-cert-file <file>', 'serving certificate (default: apiserver.crt in --cert-dir)')
    .option('--tls-private-key-file <file>', 'private key for --tls-cert-file')
    .option('--cert-dir <dir>', 'directory for a self-signed serving certificate, if none is given')
    .option(
      '--kubelet-certificate-authority <file>',
      "CA that verifies kubelets' serving certificates (default: not verified)",
    )
    .option(
      '--kubelet-client-certificate <file>',
      'client certificate for kubelets (default: the serving certificate)',
    )
    .option('--kubelet-client-key <file>', 'private key for --kubelet-client-certificate')
    .option('--allow-privileged [bool]', 'allow privileged containers (default: true)', parseBoolean)
    .option('--proxy-client-cert-file <file>', 'client certificate for aggregated API servers')
    .option('--proxy-client-key-file <file>', 'private key for --proxy-client-cert-file')
    .option(
      '--service-account-key-file <file>',
      'public key that verifies ServiceAccount tokens; repeatable',
      collect,
    )
    .option('--service-account-signing-key-file <file>', 'private key that signs ServiceAccount tokens')
    .option(
      '--service-account-signing-endpoint <path>',
      'Unix socket of a signer, in place of those two keys',
    )
    .option(
      '--service-account-issuer <url>',
      'issuer of ServiceAccount tokens',
      'https://kubernetes.default.svc.cluster.local',
    )
    .option(
      '--api-audiences <name,…>',
      'token audiences that identify this API (default: the issuer)',
      (text: string) => text.split(','),
    )
    .option(
      '--service-account-extend-token-expiration [true|false]',
      "keep pods' default tokens valid for a year",
      parseBoolean,
      true,
    )
    .option('--service-cluster-ip-range <cidr>', 'range of Service cluster IPs', '10.96.0.0/16')
    .option('--cluster-domain <domain>', "the cluster's DNS domain", 'cluster.local')
    .option(
      '--runtime-config <version=bool,…>',
      'alpha and beta API versions to enable or disable',
      parseRuntimeConfig,
    )
    .option('--encryption-provider-config <file>', 'EncryptionConfiguration file for encryption at rest')
    .addOption(new Option('--envtest-nodes <count>').argParser(Number).hideHelp())
  addServingFlags(addAdmissionFlags(addFeatureFlags(addAccessFlags(addNetworkFlags(command)))))
  return addComponentFlags(addRevokedGroupsFlag(command)).hook('preAction', checkAccountKeyFlags)
}

function addAddressFlags(command: Command): Command {
  return command
    .option('--name <name>', 'unique name of this replica in logs and Leases (default: hostname and port)')
    .option(
      '--bind-address <ip,…>',
      'addresses to listen on (default: 127.0.0.1, or all if --advertise-address is not loopback)',
    )
    .option('--secure-port <port>', 'HTTPS port', parsePort, 6443)
    .option('--advertise-address <ip>', 'address advertised to the cluster (default: the first bind address)')
    .option(
      '--advertise-alias <ip:port>',
      'endpoint to publish instead, which NAT sends to this apiserver',
      parseAlias,
    )
}

function readEncryption(files: Files, path: string | undefined): readonly EncryptionRule[] | undefined {
  if (path === undefined) return undefined
  const flag = '--encryption-provider-config'
  const text = readFlagFile(files, flag, path)
  return parseFlagValue(flag, () => parseEncryptionConfiguration(text))
}

function collect(value: string, before: readonly string[] = []): readonly string[] {
  return [...before, value]
}

/** Reads the files that configure access, admission, encryption and auditing. @throws CliError */
export async function readPolicies(files: Files, given: ApiserverFlags) {
  return {
    access: await readAccess(files, given, given.serviceAccountIssuer),
    admission: {
      ...readAdmission(files, given),
      allowsPrivileged: given.allowPrivileged,
      notReadyTolerationSeconds: given.defaultNotReadyTolerationSeconds,
      unreachableTolerationSeconds: given.defaultUnreachableTolerationSeconds,
    },
    encryption: readEncryption(files, given.encryptionProviderConfig),
    serving: await readServing(files, given, featuresOfFlags(given).minor),
  }
}

function readDescriptions(files: Files, path: string): DescriptionTable {
  return JSON.parse(files.readText(path)) as DescriptionTable // unsafe: tools/descriptions.mjs writes it
}

/** Builds the configuration and opens a store client. */
export function apiserverConfigOf(
  platform: Platform,
  flags: ApiserverFlags,
  credentials = readCredentials(platform.files, flags),
  io: ApiserverIo = { openStore },
): ApiserverConfig {
  const bindAddresses = bindHostsOf(flags).map((host) => ({ host, port: flags.securePort }))
  const advertised = flags.advertiseAddress ?? bindAddresses[0]?.host ?? '127.0.0.1'
  const { descriptionsFile } = flags
  return {
    name: nameOf(flags),
    features: featuresOfFlags(flags),
    runtimeConfig: flags.runtimeConfig,
    bindAddresses,
    advertiseAddress: { host: advertised, port: flags.securePort },
    advertiseAlias: flags.advertiseAlias,
    tls: liveIdentity(platform, { ...servingFiles(flags), ca: flags.clientCaFile }),
    store: io.openStore(platform, flags, credentials.storeTls),
    serviceAccountKey: credentials.serviceAccountKey,
    serviceAccountIssuer: flags.serviceAccountIssuer,
    extendsTokenExpiration: flags.serviceAccountExtendTokenExpiration,
    apiAudiences: flags.apiAudiences,
    kubeletClientTls: credentials.kubeletTls,
    kubeletAddressTypes: flags.kubeletPreferredAddressTypes,
    nodePortRange: flags.serviceNodePortRange,
    proxyClientTls: credentials.proxyTls,
    serviceCidr: flags.serviceClusterIpRange,
    clusterDomain: flags.clusterDomain,
    ...(descriptionsFile === undefined
      ? {}
      : { descriptions: () => readDescriptions(platform.files, descriptionsFile) }),
    encryption: flags.encryption,
    ...flags.access,
    authentication: {
      ...flags.access?.authentication,
      isRevokedGroup: revokedGroupsOf(platform, flags.revokedGroupsFile),
    },
    admission: flags.admission,
  }
}

/** Paths of the serving certificate and key. @throws CliError if no flag specifies them */
function servingFiles(flags: ApiserverFlags): { readonly certificate: string; readonly key: string } {
  const { tlsCertFile, tlsPrivateKeyFile, certDir } = flags
  if (tlsCertFile !== undefined && tlsPrivateKeyFile !== undefined)
    return { certificate: tlsCertFile, key: tlsPrivateKeyFile }
  if (certDir !== undefined)
    return { certificate: `${certDir}/apiserver.crt`, key: `${certDir}/apiserver.key` }
  throw new CliError({
    code: 'E_USAGE',
    message: 'an API server needs a certificate: --tls-cert-file with --tls-private-key-file, or --cert-dir',
    fixes: [{ command: 'skedia apiserver --help' }],
  })
}

/** Creates a self-signed certificate in `--cert-dir` unless one exists. */
async function ensureServingCertificate(files: Files, flags: ApiserverFlags): Promise<void> {
  const { certificate, key } = servingFiles(flags)
  if (flags.certDir === undefined || (files.exists(certificate) && files.exists(key))) return
  const { createSelfSigned } = await import('../lib/platform/node/certificates.ts')
  const pair = await createSelfSigned({
    commonName: 'kube-apiserver',
    dnsNames: ['localhost', 'kubernetes', 'kubernetes.default', 'kubernetes.default.svc'],
    ipAddresses: [
      ...new Set(['127.0.0.1', ...bindHostsOf(flags), ...(flags.advertiseAddress?.split(',') ?? [])]),
    ],
    days: 365,
  })
  files.makeDirectory(flags.certDir, { mode: 0o700 })
  files.write(key, pair.privateKey, { mode: 0o600 })
  files.write(certificate, pair.certificate)
}

function readCredentials(files: Files, flags: ApiserverFlags) {
  try {
    const serving = servingFiles(flags)
    return {
      tls: readIdentity(files, { ca: flags.clientCaFile, ...serving }),
      storeTls: readStoreTls(files, flags),
      kubeletTls: {
        ...readIdentity(files, {
          ca: flags.kubeletCertificateAuthority ?? flags.clientCaFile,
          certificate: flags.kubeletClientCertificate ?? serving.certificate,
          key: flags.kubeletClientKey ?? serving.key,
        }),
        isUnverified: flags.kubeletCertificateAuthority === undefined,
      },
      proxyTls:
        flags.proxyClientCertFile === undefined || flags.proxyClientKeyFile === undefined
          ? undefined
          : {
              certificate: readFlagFile(files, '--proxy-client-cert-file', flags.proxyClientCertFile),
              privateKey: readFlagFile(files, '--proxy-client-key-file', flags.proxyClientKeyFile),
            },
      serviceAccountKey: readAccountKeys(files, flags),
    }
  } catch (error) {
    throw componentStartError(nameOf(flags), error)
  }
}

function nameOf(flags: ApiserverFlags): string {
  return flags.name ?? defaultApiserverName(flags.securePort)
}

function overloadProblem(name: string): ReportedProblem {
  return {
    code: 'apiserver-overloaded',
    severity: 'warning',
    message: `${name} is overloaded: requests are queued, and events and excess requests get 429`,
    fixes: [
      {
        command: 'kubectl get --raw /metrics | grep flowcontrol_dispatched',
        why: 'shows which clients cause the load',
      },
    ],
  }
}
