/**
 * kube-apiserver's `--feature-gates` and `--runtime-config`. A switch that would change nothing here is
 * refused.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { parseBoolean, wrong } from './component-flags.ts'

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
    .option('--feature-gates <name=bool,…>', `${gate}, which is off by default`, parseFeatureGates)
    .option(
      '--runtime-config <version=bool,…>',
      `${version}, which follows its gate unless it is turned off here`,
      switchesOf([version, 'api/alpha']),
    )
}

/** @throws CliError when the API is asked for without its gate: its objects would have no effect */
export function hasMutatingPolicies({ featureGates = {}, runtimeConfig = {} }: FeatureFlags): boolean {
  const isOn = featureGates[gate] === true
  if (runtimeConfig[version] && !isOn)
    throw wrong('--runtime-config', `${version} needs --feature-gates=${gate}=true`)
  return isOn && (runtimeConfig[version] ?? runtimeConfig['api/alpha'] ?? true)
}

function switchesOf(known: readonly string[]): (text: string, before?: Switches) => Switches {
  return (text, before) => {
    const switches = { ...before }
    for (const pair of text.split(',').filter((part) => part !== '')) {
      const [name = '', value = 'true'] = pair.trim().split('=')
      if (!known.includes(name))
        throw new InvalidArgumentError(
          `only ${known.join(' and ')} can be switched, found ${name}; the rest is as Kubernetes 1.33 has it by default.`,
        )
      switches[name] = parseBoolean(value)
    }
    return switches
  }
}
