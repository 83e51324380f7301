/** The apiserver's `--runtime-config`. Unlike the other feature flags, it needs the catalog of all kinds. */
import { InvalidArgumentError } from 'commander'
import { commonKinds, prereleaseKinds, servedKinds } from '../api/catalog.ts'
import { invalidFlag } from './component-flags.ts'
import { type FeatureFlags, featuresOfFlags, parseFeatureGates, type Switches } from './feature-flags.ts'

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

/**
 * Returns the API versions that `--runtime-config` enables but Skedia does not serve. Many test suites enable
 * more versions than they use.
 */
export function unservedVersionsOf(
  flags: FeatureFlags & { readonly runtimeConfig?: Switches },
): readonly string[] {
  const { runtimeConfig = {} } = flags
  const served = servedKinds(featuresOfFlags(flags), runtimeConfig).map(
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
  const { gates, isLenient } = featuresOfFlags(flags)
  for (const { group, version, gate } of prereleaseKinds)
    if (gate && runtimeConfig[`${group}/${version}`] && !gates[gate])
      throw invalidFlag('--runtime-config', `${group}/${version} needs --feature-gates=${gate}=true`)
  // Skedia 0.3.0 served v1alpha1 whenever this gate was on, so a cluster that names no Kubernetes release
  // still does.
  const keepsAlpha = isLenient && featureGates['MutatingAdmissionPolicy'] === true
  return keepsAlpha ? { 'api/alpha': true, ...runtimeConfig } : runtimeConfig
}
