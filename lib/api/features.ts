/**
 * The Kubernetes release that a component acts as, and its feature gates (KEP-4330). A component resolves its
 * settings once and passes the result down. Nothing else may depend on a release.
 *
 * A component whose release was named behaves exactly like it. Otherwise it is lenient, so that programs
 * written for Skedia 0.3.0, which had no choice of release, keep working: it keeps the features that 0.3.0
 * had, stores the fields of disabled features, and only warns about what 0.3.0 accepted.
 */
import {
  type FeatureGate,
  gatesOf030,
  ignoredGates,
  implementedGates,
  isSwitchable,
  switchableGates,
} from './gates.ts'
import { gateStates, kindIntroductions, kubernetesVersions } from './generated/releases.ts'
import type { GroupVersionKind } from './meta/schema.ts'

export { kubernetesVersions }
export type SupportedVersion = (typeof kubernetesVersions)[number]

export const oldestVersion: SupportedVersion = kubernetesVersions[0]
export const latestVersion: SupportedVersion = kubernetesVersions.at(-1) ?? oldestVersion

export type Switches = Readonly<Record<string, boolean>>

export interface FeatureSettings {
  /** Default: `latestVersion`. */
  readonly version?: SupportedVersion | undefined
  /** Default: whether `version` is unset. */
  readonly isLenient?: boolean | undefined
  readonly gates?: Switches | undefined
}

/** Plain data, so that it can be sent to a worker thread. */
export interface Features {
  readonly version: SupportedVersion
  /** For changes that have no gate: 36 in Kubernetes 1.36. */
  readonly minor: number
  readonly isLenient: boolean
  readonly gates: Readonly<Record<FeatureGate, boolean>>
}

/** @throws RangeError if a gate cannot have its value in this release, or in Skedia */
export function resolveFeatures(settings: FeatureSettings = {}): Features {
  const { version = latestVersion, isLenient = settings.version === undefined, gates: given = {} } = settings
  for (const [name, isOn] of Object.entries(given)) {
    const refusal = refusalOf(name, isOn, version)
    if (refusal) throw new RangeError(`cannot set the feature gate ${name} to ${isOn}: ${refusal}`)
  }
  const isOn = (gate: FeatureGate): boolean =>
    given[gate] ?? (isOnByDefault(gate, version) || (isLenient && gatesOf030.includes(gate)))
  const gates = Object.fromEntries(switchableGates.map((gate) => [gate, isOn(gate)]))
  // unsafe: `switchableGates` defines the type Gate
  return { version, minor: minorOf(version), isLenient, gates: gates as Features['gates'] }
}

/** For a component without settings. */
export const defaultFeatures: Features = resolveFeatures()

export function isKubernetesVersion(text: unknown): text is SupportedVersion {
  return kubernetesVersions.some((version) => version === text)
}

/** What the apiserver reports as `gitVersion`, and a node as `kubeletVersion`. */
export function gitVersionOf(version: SupportedVersion): string {
  return `v${version}.0`
}

/** Whether the release has this version of the kind, and its feature gate is on. */
export function isKindServed(
  features: Features,
  kind: GroupVersionKind & { readonly gate?: FeatureGate },
): boolean {
  const introduced = kindIntroductions[`${kind.group}/${kind.version}/${kind.kind}`] ?? 0
  return introduced <= minorOf(features.version) && (kind.gate === undefined || features.gates[kind.gate])
}

function minorOf(version: SupportedVersion): number {
  return Number(version.slice(2))
}

function stateOf(name: string, version: SupportedVersion): string {
  const states: Readonly<Record<string, readonly string[]>> = gateStates
  return (Object.hasOwn(states, name) && states[name]?.[kubernetesVersions.indexOf(version)]) || 'absent'
}

export function isOnByDefault(name: string, version: SupportedVersion): boolean {
  return ['on', 'always'].includes(stateOf(name, version))
}

function refusalOf(name: string, isOn: boolean, version: SupportedVersion): string | undefined {
  const state = stateOf(name, version)
  if (state === 'absent') return `Kubernetes ${version} has no such gate`
  if (state === (isOn ? 'never' : 'always')) return `it is locked to ${!isOn} in Kubernetes ${version}`
  if (isSwitchable(name)) return undefined
  if (isOnByDefault(name, version) && ignoredGates.some((gate) => gate === name)) return undefined
  const isOnInSkedia = isOnByDefault(name, version) && implementedGates.some((gate) => gate === name)
  if (isOn === isOnInSkedia) return undefined
  return isOn ? 'Skedia does not implement it' : 'it is always on in Skedia'
}
