/** kube-apiserver's `--feature-gates` and `--runtime-config`. Unsupported keys are rejected. */
import { type Command, InvalidArgumentError } from 'commander'
import { parseBoolean, invalidFlag } from './component-flags.ts'

export type Switches = Readonly<Record<string, boolean>>

export interface FeatureFlags {
  readonly featureGates?: Switches
  readonly runtimeConfig?: Switches
}

const gate = 'MutatingAdmissionPolicy'
const version = 'admissionregistration.k8s.io/v1alpha1'

export const parseFeatureGates = switchesOf([gate])

export function addFeatureFlags(command: Command): Command {
  return command
    .option(
      '--feature-gates <name=bool,…>',
      `feature gates to set; only ${gate} is supported (default: off)`,
      parseFeatureGates,
    )
    .option(
      '--runtime-config <version=bool,…>',
      `API versions to enable or disable; only ${version} is supported (default: follows its feature gate)`,
      switchesOf([version, 'api/alpha']),
    )
}

/** @throws CliError if the API is enabled without its feature gate, since its objects would have no effect */
export function hasMutatingPolicies({ featureGates = {}, runtimeConfig = {} }: FeatureFlags): boolean {
  const isOn = featureGates[gate] === true
  if (runtimeConfig[version] && !isOn)
    throw invalidFlag('--runtime-config', `${version} needs --feature-gates=${gate}=true`)
  return isOn && (runtimeConfig[version] ?? runtimeConfig['api/alpha'] ?? true)
}

function switchesOf(known: readonly string[]): (text: string, before?: Switches) => Switches {
  return (text, before) => {
    const switches = { ...before }
    for (const pair of text.split(',').filter((part) => part !== '')) {
      const [name = '', value = 'true'] = pair.trim().split('=')
      if (!known.includes(name))
        throw new InvalidArgumentError(
          `only ${known.join(' and ')} can be set, found ${name}; all others have their Kubernetes 1.33 defaults.`,
        )
      switches[name] = parseBoolean(value)
    }
    return switches
  }
}
