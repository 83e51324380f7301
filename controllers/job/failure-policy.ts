/**
 * Evaluates a Job's podFailurePolicy against exit codes and conditions. The first matching rule applies; by
 * default a failure is counted. Pure.
 * Source: KEP-3329; Kubernetes pkg/controller/job/pod_failure_policy.go.
 */
import type { Job, Pod } from '../../lib/api/persisted.ts'
import type {
  ContainerStatus,
  PodFailurePolicyOnExitCodesRequirement,
  PodFailurePolicyRule,
} from '../../lib/api/types.ts'

export interface FailureAction {
  /** Counts towards the back-off limits. */
  readonly isCounted: boolean
  /** FailIndex: the index is not retried. */
  readonly isIndexLost: boolean
  /** FailJob: the message with which the Job fails. */
  readonly jobFailure?: string
}

const counted: FailureAction = { isCounted: true, isIndexLost: false }

export function failureActionOf(job: Job, pod: Pod): FailureAction {
  for (const [index, rule] of (job.spec.podFailurePolicy?.rules ?? []).entries()) {
    const match = matchRule(rule, pod)
    if (match === undefined) continue
    switch (rule.action) {
      case 'Ignore':
        return { isCounted: false, isIndexLost: false }
      case 'FailIndex':
        return { isCounted: true, isIndexLost: true }
      case 'FailJob':
        return { ...counted, jobFailure: `${match} matching FailJob rule at index ${index}` }
      default:
        return counted
    }
  }
  return counted
}

/** Returns upstream's description of the match, if the rule matches. */
function matchRule({ onExitCodes, onPodConditions }: PodFailurePolicyRule, pod: Pod): string | undefined {
  const { namespace, name } = pod.metadata
  const { status } = pod
  if (onExitCodes) {
    const all = [...(status.containerStatuses ?? []), ...(status.initContainerStatuses ?? [])]
    const found = all.find((container) => isMatchingExit(container, onExitCodes))
    const code = found?.state?.terminated?.exitCode
    return found && `Container ${found.name} for pod ${namespace}/${name} failed with exit code ${code}`
  }
  const condition = status.conditions?.find((each) =>
    onPodConditions?.some(
      (pattern) => pattern.type === each.type && (pattern.status ?? 'True') === each.status,
    ),
  )
  return condition && `Pod ${namespace}/${name} has condition ${condition.type}`
}

function isMatchingExit(
  { name, state }: ContainerStatus,
  { containerName, operator, values }: PodFailurePolicyOnExitCodesRequirement,
): boolean {
  const code = state?.terminated?.exitCode ?? 0
  if (code === 0 || (containerName !== undefined && containerName !== name)) return false
  return values.includes(code) === (operator === 'In')
}
