/** `--emulated-version` and `--feature-gates` of every component, and the apiserver's `--runtime-config`. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import { commonKinds, prereleaseKinds, servedKinds } from '../api/catalog.ts'
import {
  type Features,
  isKubernetesVersion,
  type KubernetesVersion,
  kubernetesVersions,
  latestVersion,
  resolveFeatures,
  type Switches,
} from '../api/features.ts'
import { isDefined } from '../platform/narrowing.ts'
import { CliError } from './cli-error.ts'
import { invalidFlag, parseBoolean } from './component-flags.ts'

export type { Switches }

export interface FeatureFlags {
  readonly emulatedVersion?: KubernetesVersion
  readonly lenient?: boolean
  readonly featureGates?: Switches
}

export function addFeatureFlags(command: Command): Command {
  return addVersionFlags(command, '--emulated-version').addOption(
    new Option('--lenient', 'treat --emulated-version as not named by the user').hideHelp(),
  )
}

/** `flag` defaults to the spelling of the commands that start a whole cluster. */
export function addVersionFlags(command: Command, flag = '--kubernetes-version'): Command {
  return command
    .option(
      `${flag} <version>`,
      `behave exactly like Kubernetes ${kubernetesVersions.join(', ')} (default: ${latestVersion}, with warnings in place of some refusals)`,
      parseKubernetesVersion,
    )
    .option('--feature-gates <name=bool,…>', 'feature gates to set', parseFeatureGates)
}

/** @throws CliError if a gate cannot be set in this release, or in Skedia */
export function featuresOf({ emulatedVersion, lenient, featureGates }: FeatureFlags): Features {
  try {
    return resolveFeatures({ version: emulatedVersion, isLenient: lenient, gates: featureGates })
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    throw new CliError({ code: 'E_USAGE', message: cause.message, cause })
  }
}

export function parseKubernetesVersion(text: string): KubernetesVersion {
  const version = text.replace(/^(kube=|v)/, '').replace(/^(\d+\.\d+)\.\d+$/, '$1')
  if (isKubernetesVersion(version)) return version
  throw new InvalidArgumentError(`expected one of ${kubernetesVersions.join(', ')}.`)
}

/** Checks only the syntax. `featuresOf` checks the names, which depend on the release. */
export function parseFeatureGates(text: string, before?: Switches): Switches {
  const pairs = text
    .split(',')
    .map((pair) => {
      const [name = '', value = 'true'] = pair
        .trim()
        .replace(/^kube:/, '')
        .split('=')
      return name === '' ? undefined : ([name, parseBoolean(value)] as const)
    })
    .filter(isDefined)
  return { ...before, ...Object.fromEntries(pairs) }
}

export function parseRuntimeConfig(text: string, before?: Switches): Switches {
  const { 'api/all': all, ...named } = parseFeatureGates(text, before)
  if (all === false)
    throw new InvalidArgumentError('api/all=false is not supported: stable APIs are always served.')
  const switches = all ? { 'api/alpha': true, 'api/beta': true, ...named } : named
  const stable = new Set(commonKinds.map(({ group, version }) => `${group || 'api'}/${version}`))
  for (const [name, isOn] of Object.entries(switches)) {
    if (!/^(api\/(alpha|beta|ga)|([a-z0-9.-]+\/)?v\d\w*(\/[a-z]+)?)$/.test(name))
      throw new InvalidArgumentError(`expected group/version, api/alpha or api/beta, found ${name}.`)
    if (!isOn && (/^(v1|api\/ga)\b/.test(name) || stable.has(name.split('/', 2).join('/'))))
      throw new InvalidArgumentError(`${name}=false is not supported: stable APIs are always served.`)
  }
  return switches
}

/** The versions that are turned on and not served. Many test suites turn on more than they use. */
export function unservedVersionsOf(
  flags: FeatureFlags & { readonly runtimeConfig?: Switches },
): readonly string[] {
  const { runtimeConfig = {} } = flags
  const served = servedKinds(featuresOf(flags), runtimeConfig).map(
    ({ group, version, resource }) => `${group}/${version}/${resource}/`,
  )
  return Object.keys(runtimeConfig).filter(
    (name) =>
      runtimeConfig[name] && !/^(api\/|v1\b)/.test(name) && !served.some((one) => one.startsWith(`${name}/`)),
  )
}

/** @throws CliError if an API is enabled without its feature gate, since its objects would have no effect */
export function runtimeConfigOf(flags: FeatureFlags & { readonly runtimeConfig?: Switches }): Switches {
  const { runtimeConfig = {}, featureGates = {} } = flags
  const { gates, isLenient } = featuresOf(flags)
  for (const { group, version, gate } of prereleaseKinds)
    if (gate && runtimeConfig[`${group}/${version}`] && !gates[gate])
      throw invalidFlag('--runtime-config', `${group}/${version} needs --feature-gates=${gate}=true`)
  // In Skedia 0.3.0, the gate alone served v1alpha1.
  const keepsAlpha = isLenient && featureGates['MutatingAdmissionPolicy'] === true
  return keepsAlpha ? { 'api/alpha': true, ...runtimeConfig } : runtimeConfig
}
