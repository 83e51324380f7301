/** Applies defaults to the options of `startCluster()`, and validates them for JavaScript callers. */
import {
  type Features,
  isKubernetesVersion,
  type SupportedVersion,
  kubernetesVersions,
  resolveFeatures,
} from '../../lib/api/features.ts'
import { apiserversMax, nodesMax } from '../definition/cluster-plan.ts'
import type { DefaultAnnotations } from '../../kubelet/runtime/fake/pod-script.ts'
import { warn } from '../../lib/platform/node/warnings.ts'
import { requireCompatible, type LibrarySnapshot } from './snapshot.ts'
import type { ClusterOptions } from './types.ts'

export type LibrarySettings = Required<
  Omit<ClusterOptions, 'signal' | 'kubernetesVersion' | 'from' | 'machines'>
> & {
  readonly machines: ClusterOptions['machines']
  readonly from: LibrarySnapshot | undefined
  readonly kubernetesVersion: SupportedVersion | undefined
  readonly signal: AbortSignal | undefined
  /** As for `--controllers`. Internal, and only for in-memory clusters. */
  readonly controllers?: readonly string[]
  /** Internal, and only for in-memory clusters. */
  readonly defaultAnnotations?: DefaultAnnotations | undefined
}

const defaults: LibrarySettings = {
  from: undefined,
  kubernetesVersion: undefined,
  featureGates: {},
  isolation: 'process',
  machines: undefined,
  members: 3,
  apiservers: 1,
  nodes: 1,
  runtime: 'fake',
  volumeType: 'directory',
  images: [],
  extraArgs: {},
  seed: 1,
  manifests: [],
  timeoutMs: 60_000,
  signal: undefined,
}

/** @throws TypeError that names the option, its value and the valid values */
export function librarySettingsOf(
  options: Omit<ClusterOptions, 'from'> & Partial<Pick<LibrarySettings, 'from'>>,
): LibrarySettings {
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  for (const [name] of given) {
    if (!Object.hasOwn(defaults, name))
      throw new TypeError(
        `startCluster has no option ${name}; valid options are ${Object.keys(defaults).join(', ')}`,
      )
  }
  const { machines } = options
  const layout = machines && { members: machines, apiservers: machines, nodes: machines }
  const settings: LibrarySettings = {
    ...defaults,
    ...options.from?.origin,
    ...layout,
    ...Object.fromEntries(given),
  }
  const check = (name: keyof LibrarySettings, holds: boolean, expected: string): void => {
    if (!holds) throw new TypeError(`startCluster: ${name} must be ${expected}, found ${settings[name]}`)
  }
  const checkInteger = (
    name: 'apiservers' | 'nodes' | 'seed' | 'timeoutMs',
    min: number,
    max: number,
  ): void => {
    const value = settings[name]
    check(name, Number.isInteger(value) && value >= min && value <= max, `an integer from ${min} to ${max}`)
  }
  const { isolation, members, runtime, volumeType, manifests } = settings
  check('isolation', ['process', 'inproc', 'sim'].includes(isolation), 'process, inproc or sim')
  check('machines', [undefined, 3, 5].includes(machines), '3 or 5')
  for (const name of ['members', 'apiservers', 'nodes'] as const)
    check(name, !machines || settings[name] === machines, `${machines} or omitted, as each machine runs one`)
  check('members', [1, 3, 5].includes(members), '1, 3 or 5')
  check(
    'runtime',
    runtime === 'fake' || (runtime === 'runc' && isolation === 'process'),
    'fake, or runc with isolation process',
  )
  const volumeTypes = runtime === 'runc' ? ['directory', 'disk'] : ['directory']
  check('volumeType', volumeTypes.includes(volumeType), 'directory, or disk with runtime runc')
  check('seed', options.seed === undefined || isolation === 'sim', 'omitted unless isolation is sim')
  check('images', Array.isArray(settings.images), 'a list of paths')
  if (settings.images.length > 0 && runtime !== 'runc')
    warn("startCluster ignores images, because simulated pods need none; real ones need runtime: 'runc'")
  if (isolation !== 'process' && Object.keys(settings.extraArgs).length > 0)
    throw new TypeError(
      `startCluster: extraArgs needs isolation process, because in ${isolation} no component has flags`,
    )
  check('manifests', Array.isArray(manifests), 'a list of objects and paths')
  const { kubernetesVersion: version, featureGates } = settings
  check(
    'kubernetesVersion',
    version === undefined || isKubernetesVersion(version),
    `a string out of ${kubernetesVersions.join(', ')}`,
  )
  check(
    'featureGates',
    Object.values(featureGates).every((isOn) => typeof isOn === 'boolean'),
    'an object of booleans',
  )
  featuresOfSettings(settings)
  if (settings.from) requireCompatible(settings.from, settings)
  checkInteger('apiservers', 1, apiserversMax)
  checkInteger('nodes', 0, nodesMax)
  checkInteger('seed', Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER)
  checkInteger('timeoutMs', 1, 3_600_000)
  return settings
}

/** @throws RangeError if a gate cannot be set */
export function featuresOfSettings({ kubernetesVersion, featureGates }: LibrarySettings): Features {
  return resolveFeatures({ version: kubernetesVersion, gates: featureGates })
}
