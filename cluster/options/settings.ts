/** Combines the settings among the flags of `skedia up` with those that the cluster remembers. */
import {
  type SupportedVersion,
  kubernetesVersions,
  latestVersion,
  resolveFeatures,
  type Switches,
} from '../../lib/api/features.ts'
import type { Files } from '../../lib/platform/files.ts'
import { absolute } from '../state/directory/location.ts'
import type { Shell } from '../host/shell.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { defaultServiceCidr } from '../definition/address-ranges.ts'
import type { AddressRanges, ClusterFile, ClusterSettings, NodeIdentity } from '../definition/cluster-file.ts'
import { mapInputFiles } from '../definition/extra-args.ts'
import { assignIdentities } from '../definition/node-identity.ts'
import { type NodeSettings, type Pairs, resolveNodeSettings } from '../../kubelet/startup/node-settings.ts'
import { schedulerConfigurationAt } from '../../scheduler/startup/configuration-file.ts'

/** An undefined option keeps its previous value, or gets the default. */
export interface SettingOptions
  extends NodeSettings,
    Pick<ClusterSettings, 'extraArgs' | 'ranges' | 'configKeys'> {
  /** For this machine's nodes, in order. */
  readonly nodeIdentities?: readonly NodeIdentity[] | undefined
  readonly kubernetesVersion?: SupportedVersion | undefined
  readonly featureGates?: Switches | undefined
  readonly dnsUpstreams?: readonly string[] | undefined
  /** A path, possibly relative. '' restores the default configuration. */
  readonly schedulerConfig?: string | undefined
  readonly tlsSan?: readonly string[] | undefined
  /** In milliseconds; 0 restores the default. */
  readonly heartbeatInterval?: number | undefined
  readonly electionTimeout?: number | undefined
  readonly publishAddress?: string | undefined
  readonly hostAlias?: Pairs | undefined
}

/** What an option becomes when its key is deleted from the configuration file. */
const defaults: Readonly<Record<string, SettingOptions>> = {
  allowedUnsafeSysctls: { allowedUnsafeSysctls: [] },
  dnsUpstream: { dnsUpstreams: [] },
  electionTimeout: { electionTimeout: 0 },
  extraArgs: { extraArgs: {} },
  featureGates: { featureGates: {} },
  heartbeatInterval: { heartbeatInterval: 0 },
  hostAlias: { hostAlias: [] },
  publishAddress: { publishAddress: '127.0.0.1' },
  registryCaFile: { registryCaFile: '' },
  registryMirror: { registryMirror: [] },
  runtimeHandler: { runtimeHandler: [] },
  schedulerConfig: { schedulerConfig: '' },
  tlsSan: { tlsSan: [] },
  volumeType: { volumeType: 'directory' },
}

/** An election timeout must span this many heartbeats, as in etcd. The members enforce that too. */
const heartbeatsPerElectionMin = 5

/**
 * Reads the files that settings name, so that a mistake stops `up` before any process starts. @throws
 * CliError
 */
export async function resolveSettings(
  files: Files,
  shell: Shell,
  given: SettingOptions,
  before: ClusterSettings | undefined,
  existing?: ClusterFile,
): Promise<ClusterSettings> {
  const requested = withDefaults(given, before)
  const { kubernetesVersion: named } = requested
  if (before && named && named !== before.kubernetesVersion) {
    requireRaise(before, named)
    throw new CliError({
      code: 'E_USAGE',
      message: `up cannot raise the cluster from Kubernetes ${before.kubernetesVersion} to ${named}`,
      fixes: [
        { command: 'skedia up --detach', why: 'start it unchanged' },
        { command: `skedia upgrade --kubernetes-version ${named}`, why: 'then raise it, with a backup' },
      ],
    })
  }
  const path = requested.schedulerConfig ?? before?.schedulerConfig
  const schedulerConfig = path ? absolute(shell, path) : undefined
  if (schedulerConfig) await schedulerConfigurationAt(files, schedulerConfig)
  const extraArgs = requested.extraArgs ?? before?.extraArgs
  mapInputFiles(extraArgs ?? {}, (file) => requireInput(files, file))
  return checked({
    extraArgs,
    ranges: before ? keptRanges(before, existing, requested.ranges) : requested.ranges,
    nodeIdentities: requested.nodeIdentities
      ? assignIdentities(requested.nodeIdentities, existing)
      : before?.nodeIdentities,
    configKeys: requested.configKeys ?? before?.configKeys,
    kubernetesVersion: named ?? before?.kubernetesVersion ?? latestVersion,
    isVersionNamed: named !== undefined || before?.isVersionNamed,
    featureGates: requested.featureGates ?? before?.featureGates,
    dnsUpstreams: requested.dnsUpstreams ?? before?.dnsUpstreams,
    schedulerConfig,
    nodeSettings: resolveNodeSettings(files, { requested, before: before?.nodeSettings, cwd: shell.cwd }),
    tlsSans: requested.tlsSan ?? before?.tlsSans,
    heartbeatIntervalMs: (requested.heartbeatInterval ?? before?.heartbeatIntervalMs) || undefined,
    electionTimeoutMs: (requested.electionTimeout ?? before?.electionTimeoutMs) || undefined,
    publishAddress: requested.publishAddress ?? before?.publishAddress,
    hostAliases: requested.hostAlias ?? before?.hostAliases,
  })
}

function withDefaults(given: SettingOptions, before: ClusterSettings | undefined): SettingOptions {
  const { configKeys } = given
  // Without a configuration file, no key counts as deleted.
  const deleted = configKeys ? (before?.configKeys ?? []).filter((key) => !configKeys.includes(key)) : []
  const set = Object.entries(given).filter(([, value]) => value !== undefined)
  return Object.fromEntries([...deleted.flatMap((key) => Object.entries(defaults[key] ?? {})), ...set])
}

/** @throws CliError */
function requireInput(files: Files, path: string): string {
  if (files.exists(path)) return path
  throw new CliError({
    code: 'E_USAGE',
    message: `cannot find ${path}`,
    found: "the extraArgs of the cluster's configuration name it",
    fixes: [{ command: 'skedia up --config FILE', why: 'put the file back, or give its new path' }],
  })
}

/** @throws CliError if a range would change */
function keptRanges(
  { ranges }: ClusterSettings,
  existing: ClusterFile | undefined,
  requested: AddressRanges = {},
): AddressRanges | undefined {
  const current = {
    podCidr: ranges?.podCidr ?? existing?.network?.podCidr ?? '10.244.0.0/16',
    serviceCidr: ranges?.serviceCidr ?? defaultServiceCidr,
  }
  for (const key of ['podCidr', 'serviceCidr'] as const)
    if ((requested[key] ?? current[key]) !== current[key])
      throw new CliError({
        code: 'E_USAGE',
        message: `cannot change ${key} from ${current[key]} to ${requested[key]}`,
        found: "the cluster's objects have addresses in it",
        fixes: [{ command: 'skedia down --purge', why: 'delete the cluster, and create it again' }],
      })
  return ranges
}

/** The settings that `skedia upgrade` changes. @throws CliError */
export function raisedSettings(
  before: ClusterSettings,
  { kubernetesVersion: named, featureGates = before.featureGates }: SettingOptions,
): Pick<ClusterSettings, 'kubernetesVersion' | 'isVersionNamed' | 'featureGates'> {
  if (named) requireRaise(before, named)
  return checked({
    kubernetesVersion: named ?? before.kubernetesVersion,
    isVersionNamed: named !== undefined || before.isVersionNamed,
    featureGates,
  })
}

function requireRaise({ kubernetesVersion: current }: ClusterSettings, named: SupportedVersion): void {
  if (kubernetesVersions.indexOf(named) < kubernetesVersions.indexOf(current))
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot lower the cluster from Kubernetes ${current} to ${named}`,
      found: 'its objects may use newer features',
      fixes: [
        { command: `skedia up --name other --kubernetes-version ${named}`, why: 'create another cluster' },
      ],
    })
}

function checked(settings: ClusterSettings): ClusterSettings {
  const { heartbeatIntervalMs = 0, electionTimeoutMs = Number.POSITIVE_INFINITY } = settings
  if (electionTimeoutMs < heartbeatsPerElectionMin * heartbeatIntervalMs)
    throw new CliError({
      code: 'E_USAGE',
      message: `--election-timeout must be at least ${heartbeatsPerElectionMin} times --heartbeat-interval`,
      found: `they are ${electionTimeoutMs} ms and ${heartbeatIntervalMs} ms`,
    })
  try {
    const { kubernetesVersion: version, isVersionNamed, featureGates: gates } = settings
    resolveFeatures({ version, isLenient: !isVersionNamed, gates })
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    const fixes = [{ command: "… --feature-gates ''", why: 'forget the gates of earlier starts' }]
    throw new CliError({ code: 'E_USAGE', message: cause.message, fixes, cause })
  }
  return settings
}
