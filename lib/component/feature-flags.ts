/** `--emulated-version` and `--feature-gates` of every component. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import {
  type Features,
  isKubernetesVersion,
  type SupportedVersion,
  kubernetesVersions,
  latestVersion,
  resolveFeatures,
  type Switches,
} from '../api/features.ts'
import { isDefined } from '../platform/narrowing.ts'
import { CliError } from './cli-error.ts'
import { parseBoolean } from './component-flags.ts'

export type { Switches }

export interface FeatureFlags {
  readonly emulatedVersion?: SupportedVersion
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
export function featuresOfFlags({ emulatedVersion, lenient, featureGates }: FeatureFlags): Features {
  try {
    return resolveFeatures({ version: emulatedVersion, isLenient: lenient, gates: featureGates })
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    throw new CliError({ code: 'E_USAGE', message: cause.message, cause })
  }
}

export function parseKubernetesVersion(text: string): SupportedVersion {
  const version = text.replace(/^(kube=|v)/, '').replace(/^(\d+\.\d+)\.\d+$/, '$1')
  if (isKubernetesVersion(version)) return version
  throw new InvalidArgumentError(`expected one of ${kubernetesVersions.join(', ')}.`)
}

/** Checks only the syntax. `featuresOfFlags` checks the names, which depend on the release. */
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
