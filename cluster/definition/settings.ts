/** Combines the settings among the flags of `skedia up` with those that the cluster remembers. */
import {
  type KubernetesVersion,
  kubernetesVersions,
  latestVersion,
  resolveFeatures,
  type Switches,
} from '../../api/features.ts'
import type { Files } from '../../platform/files.ts'
import { absolute } from '../directory/location.ts'
import type { Shell } from '../host/shell.ts'
import { CliError } from '../messages/cli-error.ts'
import type { ClusterSettings } from './cluster-file.ts'
import { type NodeSettings, type Pairs, resolveNodeSettings } from './node-settings.ts'
import { schedulerConfigurationAt } from './scheduler-configuration.ts'

/** An undefined option keeps its previous value, or gets the default. */
export interface SettingOptions extends NodeSettings {
  readonly kubernetesVersion?: KubernetesVersion | undefined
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

/** etcd's rule, which the members enforce too. */
const heartbeatsPerElectionMin = 5

/**
 * Reads the files that settings name, so that a mistake stops `up` before any process starts. @throws
 * CliError
 */
export async function resolveSettings(
  files: Files,
  shell: Shell,
  requested: SettingOptions,
  before: ClusterSettings | undefined,
): Promise<ClusterSettings> {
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
  if (schedulerConfig) await schedulerConfigurationAt(schedulerConfig)
  return checked({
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

function requireRaise({ kubernetesVersion: current }: ClusterSettings, named: KubernetesVersion): void {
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
