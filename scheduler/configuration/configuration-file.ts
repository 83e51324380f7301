/**
 * Parses a KubeSchedulerConfiguration (kubescheduler.config.k8s.io/v1). An unknown field, plugin or value is
 * an error that includes the field's path.
 */
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import { type LeaderElectionTimings, type RateLimit } from '../../lib/client/index.ts'
import type { Files } from '../../lib/platform/files.ts'
import { type ExtensionPoint, extensionPoints } from '../framework/extension-points.ts'
import { readExtenders } from './extender-settings.ts'
import { readPluginArguments } from './plugin-arguments.ts'
import { type PluginChange, pluginsFor, selectPlugins } from './plugin-selection.ts'
import { Section } from './section.ts'
import {
  defaultSchedulerName,
  type ExtenderSettings,
  type PluginSelection,
  type Profile,
  type SchedulerSettings,
} from './settings.ts'

export interface SchedulerConfiguration {
  readonly settings: SchedulerSettings
  readonly leaderElection: Partial<LeaderElectionTimings> & {
    readonly isEnabled: boolean
    readonly leaseName: string | undefined
    readonly leaseNamespace: string | undefined
  }
  readonly kubeconfig: string | undefined
  readonly rateLimit: RateLimit | undefined
  /** The fields of the file that have no effect here. */
  readonly ignoredFields: readonly string[]
}

const apiVersion = 'kubescheduler.config.k8s.io/v1'
const kind = 'KubeSchedulerConfiguration'
const nestingMax = 20
/** These tune kube-scheduler's process and do not affect scheduling decisions. */
const tuningFields = [
  'parallelism',
  'enableProfiling',
  'enableContentionProfiling',
  'delayCacheUntilActive',
] as const
const encodingFields = ['contentType', 'acceptContentTypes'] as const
const profileFields = ['schedulerName', 'percentageOfNodesToScore', 'plugins', 'pluginConfig'] as const

/** `files` is used to read the extenders' certificates. @throws Error */
export function parseConfiguration(text: string, files: Pick<Files, 'readText'>): SchedulerConfiguration {
  const { value, duplicates } = parseYaml(text, nestingMax)
  if (duplicates.length > 0) throw new Error(duplicates.join('; '))
  const root = new Section(value, '', [
    'apiVersion',
    'kind',
    'leaderElection',
    'clientConnection',
    'percentageOfNodesToScore',
    'podInitialBackoffSeconds',
    'podMaxBackoffSeconds',
    'profiles',
    'extenders',
    ...tuningFields,
  ])
  if (root.text('apiVersion') !== apiVersion || root.text('kind') !== kind)
    throw new Error(`expected kind ${kind} of ${apiVersion}`)
  const extenders = readExtenders(root, files)
  const initialBackoffMs = 1000 * (root.integer('podInitialBackoffSeconds', { min: 1, max: 86_400 }) ?? 1)
  const maxBackoffMs = 1000 * (root.integer('podMaxBackoffSeconds', { min: 1, max: 86_400 }) ?? 10)
  if (maxBackoffMs < initialBackoffMs)
    root.refuse('podMaxBackoffSeconds', 'must not be below podInitialBackoffSeconds')
  const connection = root.section('clientConnection', ['kubeconfig', 'qps', 'burst', ...encodingFields])
  const rateLimit = { perSecond: connection.number('qps') ?? 0, burst: connection.integer('burst') || 100 }
  return {
    settings: {
      profiles: readProfiles(root, extenders),
      extenders,
      backoff: { initialBackoffMs, maxBackoffMs },
    },
    leaderElection: readLeaderElection(root),
    kubeconfig: connection.text('kubeconfig'),
    rateLimit: rateLimit.perSecond > 0 ? rateLimit : undefined,
    ignoredFields: [
      ...tuningFields.filter((field) => root.value(field)),
      ...encodingFields.filter((field) => connection.value(field)).map((field) => connection.pathOf(field)),
    ],
  }
}

function readLeaderElection(root: Section<'leaderElection'>): SchedulerConfiguration['leaderElection'] {
  const election = root.section('leaderElection', [
    'leaderElect',
    'leaseDuration',
    'renewDeadline',
    'retryPeriod',
    'resourceLock',
    'resourceName',
    'resourceNamespace',
  ])
  election.choice('resourceLock', ['leases'])
  return {
    isEnabled: election.flag('leaderElect') ?? true,
    leaseName: election.text('resourceName'),
    leaseNamespace: election.text('resourceNamespace'),
    leaseDurationMs: election.durationMs('leaseDuration'),
    renewDeadlineMs: election.durationMs('renewDeadline'),
    retryPeriodMs: election.durationMs('retryPeriod'),
  }
}

function readProfiles(
  root: Section<'profiles' | 'percentageOfNodesToScore'>,
  extenders: readonly ExtenderSettings[],
): readonly Profile[] {
  const percentage = root.integer('percentageOfNodesToScore', { max: 100 }) ?? 0
  const extenderResources = extenders
    .flatMap(({ managedResources }) => managedResources)
    .filter(({ isIgnoredByScheduler }) => isIgnoredByScheduler)
    .map(({ name }) => name)
  const listed = root.sections('profiles', profileFields)
  const profiles = (listed.length > 0 ? listed : [new Section({}, 'profiles[0]', profileFields)]).map(
    (profile) => ({
      schedulerName:
        listed.length > 1
          ? profile.requiredText('schedulerName')
          : (profile.text('schedulerName') ?? defaultSchedulerName),
      percentageOfNodesToScore: profile.integer('percentageOfNodesToScore', { max: 100 }) ?? percentage,
      plugins: readPlugins(profile),
      args: readPluginArguments(profile, extenderResources),
    }),
  )
  root.checkDistinct(
    'profiles',
    profiles.map(({ schedulerName }) => schedulerName),
  )
  return profiles
}

function readPlugins(profile: Section<'plugins'>): PluginSelection {
  const plugins = profile.section('plugins', ['multiPoint', 'preFilter', 'preScore', ...extensionPoints])
  const changeAt = (
    field: ExtensionPoint | 'multiPoint' | 'preFilter' | 'preScore',
    known: readonly string[],
  ) => readChange(plugins.section(field, ['enabled', 'disabled']), known)
  const selection = selectPlugins((point) => changeAt(point, pluginsFor(point)))
  // preFilter and preScore always run with filter and score, so these two lists are only validated.
  changeAt('preFilter', pluginsFor('filter'))
  changeAt('preScore', pluginsFor('score'))
  for (const point of ['queueSort', 'bind'] as const) {
    if (selection.get(point)?.length === 0)
      plugins.refuse(point, `needs a plugin; enable ${pluginsFor(point).join(' or ')}`)
  }
  return selection
}

/** As upstream, a file may disable a plugin that this release does not have. */
function readChange(change: Section<'enabled' | 'disabled'>, known: readonly string[]): PluginChange {
  const enabled = change.sections('enabled', ['name', 'weight']).map((plugin) => {
    const name = plugin.requiredText('name')
    if (!known.includes(name))
      plugin.refuse(
        'name',
        `"${name}" is not a plugin of this extension point, which has: ${known.join(', ') || 'none'}`,
      )
    return { name, weight: plugin.integer('weight') || 1 }
  })
  change.checkDistinct(
    'enabled',
    enabled.map(({ name }) => name),
  )
  return {
    enabled,
    disabled: change.sections('disabled', ['name', 'weight']).map((plugin) => plugin.requiredText('name')),
  }
}
