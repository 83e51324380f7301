/**
 * Parses a namespace's Pod Security labels.
 *
 *     pod-security.kubernetes.io/enforce: restricted          rejects pods
 *     pod-security.kubernetes.io/warn: baseline               warns about pods and workloads
 *     pod-security.kubernetes.io/enforce-version: v1.33       or latest
 *
 * Source: k8s.io/pod-security-admission lib/api/{constants,helpers}.go.
 */
import type { Labels } from '../../../lib/api/meta/selector.ts'

export type PodSecurityLevel = 'privileged' | 'baseline' | 'restricted'
export type PodSecurityMode = 'enforce' | 'audit' | 'warn'

export interface LevelVersion {
  readonly level: PodSecurityLevel
  /** `latest` or `v1.33`. */
  readonly version: string
}

export type Policy = Readonly<Record<PodSecurityMode, LevelVersion>>

export const podSecurityLevels = ['privileged', 'baseline', 'restricted'] as const
const prefix = 'pod-security.kubernetes.io/'
const privileged: LevelVersion = { level: 'privileged', version: 'latest' }

/** The default for unlabeled namespaces. */
export const privilegedPolicy: Policy = { enforce: privileged, audit: privileged, warn: privileged }

export interface LabelProblem {
  readonly key: string
  readonly value: string
  readonly message: string
}

/** Formats a policy as `restricted:latest`. */
export function policyText({ level, version }: LevelVersion): string {
  return `${level}:${version}`
}

/** Returns a namespace's policy and any label errors. An invalid level is treated as restricted. */
export function podSecurityPolicyOf(
  labels: Labels,
  defaults: Policy = privilegedPolicy,
): { readonly policy: Policy; readonly problems: readonly LabelProblem[] } {
  const problems: LabelProblem[] = []
  const read = (mode: PodSecurityMode): LevelVersion => {
    const levelKey = `${prefix}${mode}`
    const versionKey = `${prefix}${mode}-version`
    const levelText = labels[levelKey]
    const versionText = labels[versionKey]
    const level = podSecurityLevels.find((each) => each === levelText)
    if (levelText !== undefined && level === undefined) {
      const message = 'must be one of privileged, baseline, restricted'
      problems.push({ key: levelKey, value: levelText, message })
    }
    const isVersion = versionText === undefined || /^(latest|v1\.(0|[1-9]\d*))$/.test(versionText)
    if (!isVersion) {
      const message = 'must be "latest" or "v1.x"'
      problems.push({ key: versionKey, value: versionText, message })
    }
    const fallback =
      levelText === undefined ? defaults[mode] : { level: 'restricted' as const, version: 'latest' }
    return {
      level: level ?? fallback.level,
      version: isVersion ? (versionText ?? fallback.version) : 'latest',
    }
  }
  const enforce = read('enforce')
  const audit = read('audit')
  const warn = read('warn')
  // The warn level defaults to the enforce level, so a workload whose pods would be rejected gets a warning.
  const followsEnforce =
    labels[`${prefix}enforce`] === enforce.level &&
    labels[`${prefix}warn`] === undefined &&
    podSecurityLevels.indexOf(enforce.level) > podSecurityLevels.indexOf(warn.level)
  const { version } = labels[`${prefix}warn-version`] === undefined ? enforce : warn
  return {
    policy: { enforce, audit, warn: followsEnforce ? { level: enforce.level, version } : warn },
    problems,
  }
}
