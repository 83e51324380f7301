/**
 * Which Pod Security Standard holds in a namespace, from its labels.
 *
 *     pod-security.kubernetes.io/enforce: restricted          refuses pods
 *     pod-security.kubernetes.io/warn: baseline               warns, of workloads too
 *     pod-security.kubernetes.io/enforce-version: v1.33       or latest
 *
 * Source: k8s.io/pod-security-admission api/{constants,helpers}.go.
 */
import type { Labels } from '../../../api/meta/selector.ts'

export type Level = 'privileged' | 'baseline' | 'restricted'
export type Mode = 'enforce' | 'audit' | 'warn'

export interface LevelVersion {
  readonly level: Level
  /** `latest` or `v1.33`. */
  readonly version: string
}

export type Policy = Readonly<Record<Mode, LevelVersion>>

export const levels = ['privileged', 'baseline', 'restricted'] as const
const prefix = 'pod-security.kubernetes.io/'
const privileged: LevelVersion = { level: 'privileged', version: 'latest' }

/** What holds where a namespace says nothing. */
export const privilegedPolicy: Policy = { enforce: privileged, audit: privileged, warn: privileged }

export interface LabelProblem {
  readonly key: string
  readonly value: string
  readonly message: string
}

/** `restricted:latest`. */
export function policyText({ level, version }: LevelVersion): string {
  return `${level}:${version}`
}

/** The policy of a namespace. A label that cannot be read is a problem, and counts as the strictest. */
export function policyOf(
  labels: Labels,
  defaults: Policy = privilegedPolicy,
): { readonly policy: Policy; readonly problems: readonly LabelProblem[] } {
  const problems: LabelProblem[] = []
  const read = (mode: Mode): LevelVersion => {
    const [levelKey, versionKey] = [`${prefix}${mode}`, `${prefix}${mode}-version`]
    const [levelText, versionText] = [labels[levelKey], labels[versionKey]]
    const level = levels.find((each) => each === levelText)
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
  const [enforce, audit, warn] = [read('enforce'), read('audit'), read('warn')]
  // Unless the namespace says otherwise, a workload is warned of what its pods would be refused for.
  const followsEnforce =
    labels[`${prefix}enforce`] === enforce.level &&
    labels[`${prefix}warn`] === undefined &&
    levels.indexOf(enforce.level) > levels.indexOf(warn.level)
  const { version } = labels[`${prefix}warn-version`] === undefined ? enforce : warn
  return {
    policy: { enforce, audit, warn: followsEnforce ? { level: enforce.level, version } : warn },
    problems,
  }
}
