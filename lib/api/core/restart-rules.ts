/**
 * Decides whether a container restarts, from its rules, its own policy and the pod's (KEP-5307, KEP-5532).
 */
import type { Features } from '../features.ts'
import { checkEach, checkEnum, collect, type FieldErrors } from '../meta/field-checks.ts'
import { forbiddenField, required, tooMany } from '../meta/field-error.ts'
import type { Container, PodSpec } from '../types.ts'

type Restartable = Pick<Container, 'restartPolicy' | 'restartPolicyRules'>

const policies = ['Always', 'Never', 'OnFailure']
const rulesMax = 20
const exitCodesMax = 255

/** The action of the first rule that matches: `Restart` or `RestartAllContainers`. */
export function restartActionOf({ restartPolicyRules }: Restartable, exitCode: number): string | undefined {
  return restartPolicyRules?.find(
    ({ exitCodes }) =>
      exitCodes && (exitCodes.values?.includes(exitCode) ?? false) === (exitCodes.operator === 'In'),
  )?.action
}

export function restartsAfter(
  container: Restartable,
  podPolicy: string | undefined,
  exitCode: number,
): boolean {
  const policy = container.restartPolicy ?? podPolicy ?? 'Always'
  return (
    policy === 'Always' ||
    (policy === 'OnFailure' && exitCode !== 0) ||
    restartActionOf(container, exitCode) !== undefined
  )
}

/** Whether a rule can restart even the containers that have finished. */
export function canRestartAll({ containers, initContainers = [] }: PodSpec): boolean {
  return [...containers, ...initContainers].some(({ restartPolicyRules }) =>
    restartPolicyRules?.some(({ action }) => action === 'RestartAllContainers'),
  )
}

export function restartProblems(
  at: string,
  container: Restartable,
  isInit: boolean,
  { gates }: Features,
): FieldErrors {
  const { restartPolicy, restartPolicyRules: rules = [] } = container
  if (!gates.ContainerRestartRules)
    return isInit
      ? checkEnum(`${at}.restartPolicy`, restartPolicy, ['Always'])
      : collect(
          restartPolicy !== undefined &&
            forbiddenField(`${at}.restartPolicy`, 'may not be set for non-init containers'),
        )
  const restartsAll = gates.RestartAllContainersOnContainerExits
  if (isInit && restartPolicy === 'Always' && rules.length > 0 && !restartsAll)
    return [
      forbiddenField(
        `${at}.restartPolicyRules`,
        'restartPolicyRules are not allowed for init containers with restart policy Always',
      ),
    ]
  return collect(
    restartPolicy === undefined &&
      rules.length > 0 &&
      required(`${at}.restartPolicy`, 'must specify restartPolicy when restart rules are used'),
    checkEnum(`${at}.restartPolicy`, restartPolicy, policies),
    rules.length > rulesMax && tooMany(`${at}.restartPolicyRules`, rules.length, rulesMax),
    checkEach(`${at}.restartPolicyRules`, rules, (field, { action, exitCodes }) => {
      const count = exitCodes?.values?.length ?? 0
      return collect(
        checkEnum(
          `${field}.action`,
          action ?? '',
          restartsAll ? ['Restart', 'RestartAllContainers'] : ['Restart'],
        ),
        exitCodes
          ? checkEnum(`${field}.exitCodes.operator`, exitCodes.operator ?? '', ['In', 'NotIn'])
          : required(`${field}.exitCodes`, 'must be specified'),
        count > exitCodesMax && tooMany(`${field}.exitCodes.values`, count, exitCodesMax),
      )
    }),
  )
}
